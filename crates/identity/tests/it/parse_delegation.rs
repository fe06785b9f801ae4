//! Calls about delegation requests as words. A request is `keyN`, as the Nth thing that was made.
//!
//! `CreateDelegationRequest WORKFLOW POLICY word…`: the policy is of the account 123456789012 unless
//! it is an ARN; `to:ACCOUNT` asks an account, `secs:N` is how long sessions last, `owner` lets only
//! the owner send the token, `NAME=a,b` is a parameter.

use identity::{
    Command, Query,
    sts::delegation::{
        AnswerDelegationRequest, CreateDelegationRequest, GetDelegatedAccessToken,
        GetDelegationRequest, GetSummary, ListDelegationRequests, OneDelegationRequest, Parameter,
        Permissions,
    },
};
use model::Secret;

use crate::{
    history::ACCOUNT,
    parse::{made_id, page},
};

fn create(a: &[&str]) -> CreateDelegationRequest {
    let template = match a[1].contains(':') {
        true => a[1].to_owned(),
        false => format!("arn:aws:iam::{ACCOUNT}:policy/{}", a[1]),
    };
    let mut request = CreateDelegationRequest {
        owner_account: None,
        description: "backups".to_owned(),
        permissions: Permissions { template: Some(template), parameters: Vec::new() },
        message: None,
        workflow_id: a[0].to_owned(),
        redirect_url: None,
        notification_channel: "none".to_owned(),
        session_secs: 3600,
        only_send_by_owner: false,
    };
    for word in &a[2..] {
        match (word.split_once(':'), word.split_once('=')) {
            (Some(("to", account)), _) => request.owner_account = account.parse().ok(),
            (Some(("secs", secs)), _) => request.session_secs = secs.parse().unwrap(),
            (_, Some((name, values))) => request.permissions.parameters.push(Parameter {
                name: name.to_owned(),
                values: values.split(',').map(str::to_owned).collect(),
                kind: None,
            }),
            _ => request.only_send_by_owner = *word == "owner",
        }
    }
    request
}

pub(crate) fn command(action: &str, a: &[&str], made: &[String]) -> Option<Command> {
    use Command as C;
    let one = || OneDelegationRequest { id: made_id(a[0], made) };
    let answer = || AnswerDelegationRequest {
        id: made_id(a[0], made),
        notes: a.get(1).map(|text| (*text).to_owned()),
    };
    Some(match action {
        "CreateDelegationRequest" => C::CreateDelegationRequest(Box::new(create(a))),
        "AssociateDelegationRequest" => C::AssociateDelegationRequest(one()),
        "UpdateDelegationRequest" => C::UpdateDelegationRequest(answer()),
        "AcceptDelegationRequest" => C::AcceptDelegationRequest(one()),
        "RejectDelegationRequest" => C::RejectDelegationRequest(answer()),
        "SendDelegationToken" => C::SendDelegationToken(one()),
        _ => return None,
    })
}

pub(crate) fn query(action: &str, a: &[&str], made: &[String]) -> Option<Query> {
    use Query as Q;
    let id = || made_id(a[0], made);
    Some(match action {
        "GetDelegationRequest" => {
            Q::GetDelegationRequest(GetDelegationRequest { id: id(), check: a.len() > 1 })
        }
        "ListDelegationRequests" => Q::ListDelegationRequests(ListDelegationRequests {
            owner: a.first().map(|arn| (*arn).to_owned()),
            page: page(),
        }),
        "GetHumanReadableSummary" => Q::GetHumanReadableSummary(GetSummary {
            entity: format!("arn:aws:iam::{ACCOUNT}:delegation-request/{}", id()),
            locale: a.get(1).map(|locale| (*locale).to_owned()),
        }),
        "GetDelegatedAccessToken" => {
            Q::GetDelegatedAccessToken(GetDelegatedAccessToken { token: Secret::new(id()) })
        }
        _ => return None,
    })
}
