//! `writ access compare`: the access that each principal would gain and lose by a change.

use rpc::v1::access_client::AccessClient;
use serde_json::{Value, json};
use wire::v1::{
    self, AccessDifference, CompareAccessRequest, Statement, Verdict,
    compare_access_request::Change, policy_owner::Owner, version_change::To,
};

use super::arguments::Compare;
use crate::{
    Environment, Error, Exit, Output,
    check::{group, place},
    names,
    options::Format,
    policy,
    session::{Connection, Prefer, Session},
    table::{line, plain},
};

/// All pages of a comparison.
#[derive(Default)]
pub(crate) struct Compared {
    pub(crate) differences: Vec<AccessDifference>,
    own: Vec<AccessDifference>,
    principals: u32,
    assumptions: String,
}

pub(super) async fn run(
    question: Compare,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let mut change = change(&question)?;
    let Compare { context, max, exit_code, output: format, common, .. } = question;
    let connection = Session::new(environment)?.connect_any(&common, Prefer::Replicas).await?;
    names::policies(&connection, policies_of(&mut change)).await?;
    let (change, context) = (Some(change), group(context));
    let question =
        CompareAccessRequest { change, context, max_differences: max, ..Default::default() };
    let Compared { differences, own, principals, assumptions } =
        ask(AccessClient::new(connection), question).await?;
    let gains = || differences.iter().filter(|one| one.after() == Verdict::Allow);
    let exit = if exit_code && gains().any(|one| one.undecided.is_empty()) {
        Exit::Denied
    } else if gains().any(|one| !one.undecided.is_empty()) {
        Exit::Undecided
    } else {
        Exit::Ok
    };
    if format == Format::Json {
        let [differences, own] =
            [&differences, &own].map(|all| Value::from_iter(all.iter().map(to_json)));
        let report = json!({
            "differences": differences, "own_differences": own, "compared": principals,
            "assumptions": assumptions,
        });
        return output.result(&format!("{report:#}\n")).map(|()| exit);
    }
    // The entity's own differences add little to those of its principals.
    let shown = if differences.is_empty() { &own } else { &differences };
    output.result(&plain(&shown.iter().map(describe).collect::<String>()))?;
    output.progress(&match principals {
        _ if !differences.is_empty() => String::new(),
        0 => "the change applies to no principal that can act\n".to_owned(),
        1 => "proved: no request changes its result for the one principal\n".to_owned(),
        count => {
            format!("proved: no request changes its result for the {count} principals\n")
        }
    })?;
    if !assumptions.is_empty() {
        output.progress(&plain(&format!("assumes: {assumptions}\n")))?;
    }
    Ok(exit)
}

pub(crate) async fn ask(
    mut client: AccessClient<Connection>,
    mut question: CompareAccessRequest,
) -> Result<Compared, Error> {
    let mut all = Compared::default();
    loop {
        let reply =
            client.compare_access(super::search(question.clone())).await.map_err(Error::Refused)?;
        let reply = reply.into_inner();
        all.differences.extend(reply.differences);
        all.assumptions = reply.assumptions;
        all.own.extend(reply.own_differences);
        all.principals += reply.compared.unwrap_or_default();
        if reply.marker.is_empty() {
            return Ok(all);
        }
        (question.marker, question.consistency_token) = (reply.marker, reply.consistency_token);
    }
}

pub(crate) fn describe(one: &AccessDifference) -> String {
    describe_as(one, &format!("{} -> {}", word(one.before()), word(one.after())))
}

/// Describes a difference with these words for its change of verdict.
pub(crate) fn describe_as(one: &AccessDifference, change: &str) -> String {
    let AccessDifference { principal, action, resource, action_pattern, resource_pattern, .. } =
        one;
    let direction = if one.after() == Verdict::Allow { "gain" } else { "lose" };
    if !one.undecided.is_empty() {
        return format!("{principal}: undecided, and may {direction} access: {}\n", one.undecided);
    }
    let mut text = String::new();
    line(&mut text, format_args!("{principal}: {action} on {resource}: {change}"));
    if !one.caller.is_empty() {
        line(&mut text, format_args!("  for {}", one.caller));
    }
    if !one.conditions.is_empty() {
        line(&mut text, format_args!("  when {}", one.conditions.join(" and ")));
    }
    if !action_pattern.is_empty() && (action_pattern, resource_pattern) != (action, resource) {
        line(&mut text, format_args!("  an example of {action_pattern} on {resource_pattern}"));
    }
    match &one.statement {
        Some(statement) => line(&mut text, format_args!("  allowed by {}", place(statement, None))),
        None if action_pattern.is_empty() => {}
        None => line(&mut text, format_args!("  if another policy allows it")),
    }
    for denial in &one.denials {
        line(&mut text, format_args!("  denied by {}", place(denial, None)));
    }
    if one.has_more {
        line(&mut text, format_args!("{principal}: it would {direction} more; see --max"));
    }
    text
}

pub(crate) fn to_json(one: &AccessDifference) -> Value {
    let context = one.context.iter().map(|entry| (entry.key.clone(), entry.values.clone().into()));
    json!({
        "principal": one.principal, "gains": one.after() == Verdict::Allow,
        "before": word(one.before()), "after": word(one.after()),
        "action": one.action, "resource": one.resource, "caller": one.caller,
        "action_pattern": one.action_pattern, "resource_pattern": one.resource_pattern,
        "conditions": one.conditions, "context": serde_json::Map::from_iter(context),
        "statement": one.statement.as_ref().map(statement_json),
        "denials": Value::from_iter(one.denials.iter().map(statement_json)),
        "undecided": Some(&one.undecided).filter(|cause| !cause.is_empty()),
        "has_more": one.has_more,
    })
}

pub(super) fn statement_json(Statement { policy, sid, index, allows: _ }: &Statement) -> Value {
    json!({ "policy": policy, "sid": sid, "index": index })
}

fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Allow => "allow",
        Verdict::ExplicitDeny => "deny (explicit)",
        Verdict::ImplicitDeny | Verdict::Unspecified => "deny (implicit)",
    }
}

/// Returns the managed policies that a change names.
fn policies_of(change: &mut Change) -> Vec<&mut String> {
    match change {
        Change::Version(v1::VersionChange { policy, .. }) => vec![policy],
        Change::Boundary(v1::BoundaryChange { policy, .. }) => policy.iter_mut().collect(),
        Change::Group(v1::GroupChange { attach, detach, .. })
        | Change::Attachments(v1::AttachmentChange { attach, detach, .. }) => {
            attach.iter_mut().chain(detach).collect()
        }
        Change::Calls(_)
        | Change::Resolution(_)
        | Change::Trust(_)
        | Change::Membership(_)
        | Change::Inline(_) => Vec::new(),
    }
}

/// Reads the words of `--call`. A word without `=` is the action of the next call.
fn calls(words: &[String]) -> Result<v1::CallsChange, Error> {
    let mut calls = Vec::<v1::PlannedCall>::new();
    for word in words {
        match (word.split_once('='), calls.last_mut()) {
            (None, _) => {
                calls.push(v1::PlannedCall { action: word.clone(), parameters: Vec::new() })
            }
            (Some((name, value)), Some(call)) => {
                let text = value.strip_prefix("file://").map(|path| policy::read(path.as_ref()));
                call.parameters
                    .push(format!("{name}={}", text.transpose()?.as_deref().unwrap_or(value)));
            }
            (Some(_), None) => return Err(Error::Usage("--call begins with an action".to_owned())),
        }
    }
    Ok(v1::CallsChange { calls })
}

fn change(question: &Compare) -> Result<Change, Error> {
    let Compare { policy: arn, from, to, user, group, role, attach, detach, .. } = question.clone();
    let Compare { inline, delete_inline, join, leave, boundary, remove_boundary, .. } =
        question.clone();
    let needs = |flag: &str, value: Option<String>, other: &str| {
        value.ok_or_else(|| Error::Usage(format!("{flag} needs {other}")))
    };
    let document = question.document.as_deref().map(policy::read).transpose()?;
    if document.is_some() && arn.is_none() && inline.is_none() {
        return Err(Error::Usage("--document needs --policy or --inline".to_owned()));
    }
    let kinds = [
        user.clone().map(Owner::User),
        group.clone().map(Owner::Group),
        role.clone().map(Owner::Role),
    ];
    let owner = Some(v1::PolicyOwner { owner: kinds.into_iter().flatten().next() });
    Ok(if !question.call.is_empty() {
        Change::Calls(calls(&question.call)?)
    } else if let Some(choice) = question.keep.clone() {
        let id = needs("--keep", question.conflict.clone(), "--conflict")?;
        Change::Resolution(v1::ConflictResolution { id, choice })
    } else if let Some(file) = &question.trust {
        let role = needs("--trust", role, "--role")?;
        Change::Trust(v1::TrustChange { role, document: policy::read(file)? })
    } else if let Some(group) = join.or(leave) {
        let (user, remove) = (needs("a membership", user, "--user")?, question.leave.is_some());
        Change::Membership(v1::MembershipChange { user, group, remove })
    } else if let Some(name) = inline.or(delete_inline) {
        Change::Inline(v1::InlineChange { owner, name, document })
    } else if boundary.is_some() || remove_boundary {
        Change::Boundary(v1::BoundaryChange { owner, policy: boundary })
    } else if let Some(policy) = arn {
        let to = to.map(To::Version).or(document.map(To::Document));
        Change::Version(v1::VersionChange { policy, from: from.unwrap_or_default(), to })
    } else if let Some(group) = group {
        Change::Group(v1::GroupChange { group, attach, detach })
    } else if attach.is_empty() && detach.is_empty() {
        return Err(Error::Usage("name a change, such as --attach, --inline or --join".to_owned()));
    } else {
        Change::Attachments(v1::AttachmentChange { owner, attach, detach })
    })
}
