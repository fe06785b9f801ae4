//! Previews a form's change with the operation behind `Access.CompareAccess`.

use std::{fmt::Display, str::FromStr};

use identity::{
    Command, NewVersion, PRINCIPALS_PER_PAGE_MAX, Page,
    analysis::{Edit, Owner},
    iam::{
        attachment::Edge,
        group::Membership,
        policy::PolicyArn,
        timed::{self, GrantDuration, Subject},
    },
};
use serde_json::Value;
use web_console::{Change, Failure, Grant, GrantStep, PlannedCall};
use wire::v1;

use super::views;
use crate::service::{
    Call, Error,
    access::{self, Comparison},
    conflicts,
};

/// The most gains, and the most losses, that a page lists for one principal.
const DIFFERENCES_MAX: usize = 100;

pub(super) async fn effects(call: Call, change: Change<'_>) -> Result<Value, Failure> {
    let page = Page { marker: None, max_items: PRINCIPALS_PER_PAGE_MAX };
    let (edit, context) = (edit(&call, change).await?, Vec::new());
    let question = Comparison { edit, context, page, differences_max: DIFFERENCES_MAX };
    Ok(views::effects(access::compare(call, question, "").await?.0))
}

async fn edit(call: &Call, change: Change<'_>) -> Result<Edit, Failure> {
    Ok(match change {
        Change::Calls(calls) => {
            let calls: Vec<_> = calls.iter().map(planned).collect();
            access::calls::edit(call, &calls, "").await?
        }
        Change::Grant(given) => Edit::Commands(vec![grant(given)?]),
        Change::Document { policy, document } => Edit::Version {
            policy: arn(policy)?,
            from: None,
            to: NewVersion::Text(document.into()),
        },
        Change::Attach { owner: own, policy } => {
            Edit::Attachments { owner: owner(own), attach: vec![arn(policy)?], detach: Vec::new() }
        }
        Change::Detach { owner: own, policy } => {
            Edit::Attachments { owner: owner(own), attach: Vec::new(), detach: vec![arn(policy)?] }
        }
        Change::Inline { owner: own, name, document } => Edit::Inline {
            owner: owner(own),
            name: name.into(),
            document: document.map(Into::into),
        },
        Change::Membership { user, group, is_member } => {
            Edit::Membership { user: user.into(), group: group.into(), is_member }
        }
        Change::Boundary { owner: own, policy } => {
            Edit::Boundary { owner: owner(own), policy: policy.map(arn).transpose()? }
        }
        Change::Trust { role, document } => {
            Edit::Trust { role: role.into(), document: document.into() }
        }
        Change::Resolution { id, choice } => Edit::Resolution(conflicts::resolution(id, choice)?),
    })
}

fn planned(PlannedCall { action, parameters, .. }: &PlannedCall) -> v1::PlannedCall {
    v1::PlannedCall { action: action.clone(), parameters: parameters.clone() }
}

fn grant(Grant { step, holder, access, seconds, reason }: Grant<'_>) -> Result<Command, Error> {
    let subject = match (holder, access) {
        (("UserName", user), ("GroupName", group)) => {
            Subject::Membership(Membership { group: parse(group)?, user: parse(user)? })
        }
        (("UserName", name), (_, policy)) => Subject::UserPolicy(edge(name, policy)?),
        (("GroupName", name), (_, policy)) => Subject::GroupPolicy(edge(name, policy)?),
        ((_, name), (_, policy)) => Subject::RolePolicy(edge(name, policy)?),
    };
    let command = match step {
        GrantStep::Create => Command::CreateGrant,
        GrantStep::Extend => Command::ExtendGrant,
        GrantStep::End => return Ok(Command::EndGrant(subject)),
    };
    let duration = GrantDuration::new(seconds).map_err(Error::invalid)?;
    Ok(command(Box::new(timed::Grant { subject, duration, reason: parse(reason)? })))
}

fn edge<N: FromStr<Err: Display>>(owner: &str, policy: &str) -> Result<Edge<N>, Error> {
    Ok(Edge { owner: parse(owner)?, policy: parse(policy)? })
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, Error> {
    text.parse().map_err(|cause| Error::invalid(format!("the grant is not valid: {cause}")))
}

fn owner((parameter, name): (&str, &str)) -> Owner {
    match parameter {
        "UserName" => Owner::User(name.into()),
        "GroupName" => Owner::Group(name.into()),
        _ => Owner::Role(name.into()),
    }
}

fn arn(text: &str) -> Result<PolicyArn, Failure> {
    text.parse().map_err(|_| Failure::new(400, "The policy's ARN is not valid."))
}
