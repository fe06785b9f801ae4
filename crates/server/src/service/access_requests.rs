//! A caller's own access, and requests for a group.

use identity::{
    Command, Reply,
    iam::{
        access_request::{self, Decision, RequestAccess},
        own_access,
        timed::{GrantDuration, Reason},
    },
};
use serde_json::{Value, json};
use wire::v1;

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    grants::parse,
};

/// The length of a request's ARN, with room to spare.
const ID_BYTES_MAX: usize = 128;

pub(crate) async fn own_access(call: Call) -> Result<v1::OwnAccess, Error> {
    let operation = Operation::new(WRIT, "GetOwnAccess", Permission::InBody, Value::Null);
    let read = call.query(|node, ctx| own_access::get(node.identity(), ctx));
    Ok(call.read(operation, read).await?.0)
}

pub(crate) async fn list(
    call: Call,
    filter: v1::ListAccessRequestsRequest,
) -> Result<v1::ListAccessRequestsReply, Error> {
    let operation = Operation::new(WRIT, "ListAccessRequests", Permission::InBody, Value::Null);
    let operation = Operation { token: filter.consistency_token.clone(), ..operation };
    let read = call.query(|node, ctx| {
        let requests = access_request::list(node.identity(), ctx, &filter)?;
        let details =
            filter.with_details.then(|| access_request::details(node.identity(), ctx, &filter));
        let denial = Some(&filter.denial).filter(|text| !text.is_empty());
        let next_step = denial.map(|text| own_access::next_step(node.identity(), ctx, text));
        let details = details.transpose()?.flatten();
        Ok(v1::ListAccessRequestsReply { requests, details, next_step })
    });
    Ok(call.read(operation, read).await?.0)
}

pub(crate) async fn create(
    call: Call,
    v1::RequestAccessRequest { group, duration_seconds, reason }: v1::RequestAccessRequest,
) -> Result<v1::AccessRequestReply, Error> {
    let duration = GrantDuration::new(duration_seconds).map_err(Error::invalid)?;
    let request = RequestAccess::new(parse("group", &group)?, duration, line("reason", &reason)?);
    let parameters =
        json!({ "groupName": group, "durationSeconds": duration_seconds, "reason": reason });
    change(call, Command::RequestAccess(request), parameters).await
}

/// Approves, denies or cancels a request.
pub(crate) async fn decide(
    call: Call,
    command: fn(Decision) -> Command,
    v1::DecideAccessRequest { id, comment, duration_seconds }: v1::DecideAccessRequest,
) -> Result<v1::AccessRequestReply, Error> {
    if !(1..=ID_BYTES_MAX).contains(&id.len()) {
        return Err(Error::invalid(format!("a request's id or ARN has 1 to {ID_BYTES_MAX} bytes")));
    }
    let mut decision = Decision::new(id.clone());
    decision.comment = line("comment", &comment)?;
    decision.duration =
        duration_seconds.map(GrantDuration::new).transpose().map_err(Error::invalid)?;
    let mut parameters = json!({ "id": id, "comment": comment });
    // With these names, the histories of the user and of the group show the decision.
    let filter = v1::ListAccessRequestsRequest { id, ..Default::default() };
    let found = call.query(|node, ctx| access_request::list(node.identity(), ctx, &filter)).await;
    if let Some(request) = found.ok().and_then(|(mut found, _)| found.pop()) {
        parameters["userName"] = request.user.rsplit('/').next().into();
        parameters["groupName"] = request.group.rsplit('/').next().into();
        parameters["durationSeconds"] = duration_seconds.unwrap_or(request.duration_seconds).into();
        parameters["reason"] = request.reason.into();
    }
    change(call, command(decision), parameters).await
}

async fn change(
    call: Call,
    command: Command,
    parameters: Value,
) -> Result<v1::AccessRequestReply, Error> {
    let operation = Operation::new(WRIT, command.action(), Permission::InBody, parameters);
    let (Reply::AccessRequest(request), consistency_token) =
        call.command(operation, command).await?
    else {
        return Err(Error::internal("the request has an unexpected reply"));
    };
    Ok(v1::AccessRequestReply { request: Some(*request), consistency_token })
}

fn line(noun: &str, text: &str) -> Result<Reason, Error> {
    Reason::parse_as(&format!("the {noun}"), text).map_err(Error::invalid)
}
