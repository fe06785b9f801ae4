//! Creates, extends, ends and lists grants.

pub(crate) mod removal;

use std::{fmt::Display, str::FromStr};

use identity::{
    Command, Page, Reply,
    iam::{
        attachment::Edge,
        group::Membership,
        timed::{self, Grant, GrantDuration, Reason, Subject},
    },
};
use serde_json::{Value, json};
use wire::v1::{
    self,
    grant_subject::{Access, Holder},
};

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    error::Kind,
};

/// The most grants of one page.
const PAGE_ITEMS_MAX: usize = 1_000;

pub(crate) async fn create(call: Call, request: v1::GrantRequest) -> Result<v1::GrantReply, Error> {
    let (grant, parameters) = grant(request)?;
    change(call, Command::CreateGrant(grant), parameters).await
}

pub(crate) async fn extend(call: Call, request: v1::GrantRequest) -> Result<v1::GrantReply, Error> {
    let (grant, parameters) = grant(request)?;
    change(call, Command::ExtendGrant(grant), parameters).await
}

pub(crate) async fn end(call: Call, request: v1::EndGrantRequest) -> Result<v1::GrantReply, Error> {
    let (subject, parameters) = subject(request.subject)?;
    change(call, Command::EndGrant(subject), parameters).await
}

pub(crate) async fn list(
    call: Call,
    v1::ListGrantsRequest { marker }: v1::ListGrantsRequest,
) -> Result<v1::ListGrantsReply, Error> {
    let operation = Operation::new(WRIT, "ListGrants", Permission::InBody, Value::Null);
    let page = Page { marker, max_items: PAGE_ITEMS_MAX };
    let read = call.query(|node, ctx| timed::list(node.identity(), ctx, &page));
    let (listing, _token) = call.read(operation, read).await?;
    Ok(v1::ListGrantsReply { grants: listing.items, marker: listing.next })
}

async fn change(call: Call, command: Command, parameters: Value) -> Result<v1::GrantReply, Error> {
    let seconds = parameters["durationSeconds"].as_u64().unwrap_or(0);
    let operation = Operation::new(WRIT, command.action(), Permission::InBody, parameters);
    let written = call.command(operation, command).await.map_err(|mut error| {
        if error.kind == Kind::Denied {
            error.api.message += &format!(" (writ:GrantDurationSeconds is {seconds})");
        }
        error
    });
    let (Reply::Grant(grant), consistency_token) = written? else {
        return Err(Error::internal("the grant has an unexpected reply"));
    };
    Ok(v1::GrantReply { grant: Some(*grant), consistency_token })
}

/// Also returns the parameters of the audit record.
fn grant(request: v1::GrantRequest) -> Result<(Box<Grant>, Value), Error> {
    let v1::GrantRequest { subject: given, duration_seconds, reason: text } = request;
    let (subject, mut parameters) = subject(given)?;
    let duration = GrantDuration::new(duration_seconds).map_err(Error::invalid)?;
    let reason = Reason::parse_as("a grant's reason", &text).map_err(Error::invalid)?;
    parameters["durationSeconds"] = duration_seconds.into();
    parameters["reason"] = text.into();
    Ok((Box::new(Grant { subject, duration, reason }), parameters))
}

fn subject(given: Option<v1::GrantSubject>) -> Result<(Subject, Value), Error> {
    let Some(v1::GrantSubject { holder: Some(holder), access: Some(access) }) = given else {
        return Err(Error::invalid("a grant needs a user, role or group, and a group or policy"));
    };
    Ok(match (holder, access) {
        (Holder::User(user), Access::MemberOf(group)) => {
            let edge = Membership { group: parse("group", &group)?, user: parse("user", &user)? };
            (Subject::Membership(edge), json!({ "userName": user, "groupName": group }))
        }
        (Holder::Role(_) | Holder::Group(_), Access::MemberOf(_)) => {
            return Err(Error::invalid("only a user can be a member of a group"));
        }
        (Holder::User(name), Access::PolicyArn(arn)) => {
            attachment(Subject::UserPolicy, "user", &name, &arn)?
        }
        (Holder::Group(name), Access::PolicyArn(arn)) => {
            attachment(Subject::GroupPolicy, "group", &name, &arn)?
        }
        (Holder::Role(name), Access::PolicyArn(arn)) => {
            attachment(Subject::RolePolicy, "role", &name, &arn)?
        }
    })
}

fn attachment<N: FromStr<Err: Display>>(
    subject: fn(Edge<N>) -> Subject,
    kind: &str,
    name: &str,
    arn: &str,
) -> Result<(Subject, Value), Error> {
    let edge = Edge { owner: parse(kind, name)?, policy: parse("policy ARN", arn)? };
    Ok((subject(edge), json!({ format!("{kind}Name"): name, "policyArn": arn })))
}

pub(super) fn parse<T: FromStr<Err: Display>>(noun: &str, text: &str) -> Result<T, Error> {
    text.parse().map_err(|cause| Error::invalid(format!("the {noun} is not valid: {cause}")))
}
