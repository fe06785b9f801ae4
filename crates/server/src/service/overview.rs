//! The reads that only the console makes: its lists, and a current credential report.
//!
//! **Invariants.** The audit trail records each as the IAM call whose permission it needs. The
//! reads that only decorate a page leave no record.

use identity::{
    Page,
    console::Limits,
    iam::overview::{
        self, Overview, Question, Standing,
        probe::{self, Target},
        user_state::{self, UserState},
    },
    usage::{api_key_use, credential_report},
};
use model::{Timestamp, UniqueId, UserName};
use serde_json::{Value, json};

use super::{
    Call, Error,
    call::{Operation, Permission, with_ctx},
};

/// The users whose lines one read lock covers.
const REPORT_PART: usize = 1_000;
/// The `writ:` actions that `identity` authorizes. The others have the cluster as their resource.
const OF_ACCOUNT: [&str; 4] =
    ["writ:AcceptAccessFinding", "writ:GetOwnAccess", "writ:ListGrants", "writ:RequestAccess"];
/// The console's actions that only the first account's callers may be given.
const OF_CLUSTER: [&str; 2] = ["writ:CreateAccount", "writ:GetClusterStatus"];

/// Returns the refusal that a call would get. It counts as no use of the permission.
pub(crate) fn probe(
    call: &Call,
    asked @ (action, _): (&str, Target<'_>),
    keys: &[(&str, &str)],
) -> Result<(), Error> {
    let ((caller, request), cluster) = (call.caller()?, &call.guard.cluster);
    cluster.core.peek(with_ctx(caller, request, |node, ctx| {
        if let Some(action) = OF_CLUSTER.into_iter().find(|it| *it == action) {
            call.permits(node, &Permission::Cluster(action))
        } else if action.starts_with("writ:") && !OF_ACCOUNT.contains(&action) {
            call.permits(node, &Permission::Resource(action.to_owned(), cluster.cluster_arn()))
        } else {
            Ok(probe::check(node.identity(), ctx, asked, keys)?)
        }
    }))?
}

pub(crate) fn user_states(
    call: &Call,
    limits: &Limits,
    users: &[(&str, Option<UniqueId>)],
) -> Result<Vec<Option<UserState>>, Error> {
    let (caller, request) = call.caller()?;
    let read =
        with_ctx(caller, request, |node, ctx| user_state::of(node.identity(), ctx, limits, users));
    Ok(call.guard.cluster.core.peek(read)?)
}

pub(crate) async fn list(call: Call, question: &Question<'_>) -> Result<Overview, Error> {
    let read = call.query(|node, ctx| overview::list(node.identity(), ctx, question));
    let operation = operation(&call, overview::listing(question.kind), Value::Null)?;
    Ok(call.read(operation, read).await?.0)
}

/// Tells whether an id still belongs to a name. It needs no permission and leaves no record.
pub(crate) async fn identify(
    call: Call,
    name: &str,
    id: UniqueId,
) -> Result<Option<Standing>, Error> {
    let read = call
        .query(|node, ctx| Ok(overview::identify(node.identity(), ctx.caller.account, name, id)));
    Ok(read.await?.0)
}

/// The page also makes IAM's listing, which leaves the record.
pub(crate) async fn attached_rivals(
    call: Call,
    owner: UniqueId,
) -> Result<Vec<(String, UniqueId)>, Error> {
    Ok(call.query(|node, ctx| overview::attached_rivals(node.identity(), ctx, owner)).await?.0)
}

/// Returns a consistency token for all that this node has now.
pub(crate) async fn token_of_now(call: &Call) -> Result<String, Error> {
    Ok(call.query(|_, _| Ok(())).await?.1)
}

pub(crate) async fn api_key_uses(
    call: Call,
    user: Option<UserName>,
) -> Result<Vec<(Box<str>, Timestamp)>, Error> {
    let parameters = json!({ "userName": user.as_ref().map(UserName::as_str) });
    let read = call.query(|node, ctx| api_key_use::list(node.identity(), ctx, user.as_ref()));
    Ok(call.read(operation(&call, "GetAccessKeyLastUsed", parameters)?, read).await?.0)
}

/// Returns a page of the report as CSV, and the next page's marker.
pub(crate) async fn report(
    call: Call,
    limits: &Limits,
    search: &str,
    Page { mut marker, max_items: mut wanted }: Page,
) -> Result<(String, Option<String>), Error> {
    let read = async {
        let mut text = String::new();
        loop {
            let page = Page { marker, max_items: wanted.min(REPORT_PART) };
            let read = call.query(|node, ctx| {
                credential_report::part_with_states(node.identity(), ctx, limits, search, &page)
            });
            let ((part, next), _) = read.await?;
            let lines = part.split_once('\n').filter(|_| !text.is_empty());
            text += lines.map_or(part.as_str(), |(_header, lines)| lines);
            (marker, wanted) = (next, wanted - page.max_items);
            if marker.is_none() || wanted == 0 {
                return Ok((text, marker));
            }
            tokio::task::yield_now().await;
        }
    };
    call.read(operation(&call, "GetCredentialReport", Value::Null)?, read).await
}

fn operation(call: &Call, name: &str, parameters: Value) -> Result<Operation, Error> {
    let (caller, request) = call.caller()?;
    call.guard.service_uses.called(caller, &format!("iam:{name}"), &request.region);
    Ok(Operation::new("iam", name, Permission::InBody, parameters))
}
