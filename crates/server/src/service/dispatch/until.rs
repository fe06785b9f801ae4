//! What an endpoint's prefix asks to be so before a call is answered: that it has propagated, that
//! its name is confirmed.
//!
//! **Invariants.** What was written and is not so in time is told as exactly that, with its token.
//!
//! **Must not know:** what the call was.

use std::time::{Duration, Instant};

use aws_api::{ApiError, Fault};
use crdt::NodeId;
use identity::{Caller, NameVerdict, NamesOf};
use node::{Scope, Stage, WaitOutcome};

use super::{Done, Refused};
use crate::{
    cluster::{Cluster, name_claims},
    engine::handle::{Stopping, WaitRequest},
    service::waits,
};

/// How long an answer waits until all that it was read from has propagated, where the endpoint's
/// prefix asks for it.
const READ_PROPAGATES_WITHIN: Duration = Duration::from_secs(5);
const NOT_EVERYWHERE: &str = "not every serving node has the state of this answer";

/// Lets an answer leave, refusals included, once every serving node has the state that it was read
/// from: what is there is there everywhere then, and what is gone is gone everywhere.
///
/// If that takes too long the answer is that it is not known, and who is missing, with one
/// exception: an entity whose name some of them are not known to have heard of is not there yet.
/// Clients' waiters ask again on that answer alone.
pub(super) async fn everywhere(
    cluster: &Cluster,
    caller: &Caller,
    answered: Result<Done, Refused>,
) -> Result<Done, Refused> {
    let (Ok(Done { token, .. }) | Err(Refused { token: Some(token), .. })) = &answered else {
        return answered;
    };
    let (why, nodes) = match wait(cluster, Scope::Serving, token, READ_PROPAGATES_WITHIN).await? {
        Ok(fenced) => return answered.map(|done| Done { fenced, ..done }),
        Err(Missing { why, nodes }) => (why, nodes),
    };
    let entity = answered.as_ref().ok().and_then(|done| done.reply.entity());
    let is_new = cluster.core.peek(|node| {
        entity.is_some_and(|id| nodes.iter().any(|at| node.is_new_at(*at, caller.account, id)))
    })?;
    let message = format!("{NOT_EVERYWHERE}: {why}");
    let error = if is_new {
        ApiError::no_such_entity(format!("It exists at this node, but {message}"))
    } else {
        ApiError::service_unavailable(message)
    };
    Err(Refused { error, token: Some(token.clone()) })
}

/// As [`everywhere`], for an answer that shows no entity.
pub(in crate::service) async fn read_everywhere(
    cluster: &Cluster,
    token: &str,
) -> Result<(), ApiError> {
    serving(cluster, token).await.map(drop).map_err(|refused| refused.error)
}

/// Waits until every serving node has the state of an answer, and returns the fenced replicas.
pub(super) async fn serving(cluster: &Cluster, token: &str) -> Result<Vec<NodeId>, Refused> {
    let waited = wait(cluster, Scope::Serving, token, READ_PROPAGATES_WITHIN).await?;
    waited.map_err(|Missing { why, .. }| {
        ApiError::service_unavailable(format!("{NOT_EVERYWHERE}: {why}")).into()
    })
}

/// Refuses a write, before it is made, that could never be where it should be.
pub(super) fn can_propagate(cluster: &Cluster, scope: &Scope) -> Result<(), Refused> {
    let Some(why) = cluster.core.peek(|node| node.nobody_in(scope))? else { return Ok(()) };
    let message = format!("The change was not made: of the scope in the endpoint's path, {why}");
    Err(ApiError::invalid_input(message).into())
}

/// Waits until a write is visible in a scope, and returns the fenced replicas.
pub(super) async fn propagated(
    cluster: &Cluster,
    scope: Scope,
    token: &str,
) -> Result<Vec<NodeId>, Refused> {
    let done = "The change was made and is durable at this node, but has";
    visible(cluster, scope, token, done).await
}

/// Waits until the state behind a write's refusal is visible in a scope.
pub(super) async fn refusal_propagated(
    cluster: &Cluster,
    scope: Scope,
    token: &str,
    refusal: &ApiError,
) -> Result<(), Refused> {
    // The text omits the refusal's code, because scripts search messages for it.
    let said = refusal.message.trim_end_matches('.');
    let done = format!("This node needs no change ({said}), but its state has");
    visible(cluster, scope, token, &done).await.map(drop)
}

async fn visible(
    cluster: &Cluster,
    scope: Scope,
    token: &str,
    done: &str,
) -> Result<Vec<NodeId>, Refused> {
    let why = match wait(cluster, scope, token, waits::TIMEOUT).await {
        Ok(Ok(fenced)) => return Ok(fenced),
        Ok(Err(missing)) => missing.why,
        // INVARIANT: a write that was made never gets a 5xx, because SDKs would repeat it.
        Err(refused) => refused.error.message,
    };
    let message = format!("{done} not reached every node that was asked for: {why}");
    let (code, fault) = ("PropagationTimeout", Fault::Sender);
    let error = ApiError { code, status: 409, fault, message, encoded_message: None };
    Err(Refused { error, token: Some(token.to_owned()) })
}

/// Who is not known to have something.
struct Missing {
    why: String,
    /// None if it cannot be waited for.
    nodes: Vec<NodeId>,
}

/// Waits until a state is visible in a scope, and returns the fenced replicas.
async fn wait(
    cluster: &Cluster,
    scope: Scope,
    token: &str,
    timeout: Duration,
) -> Result<Result<Vec<NodeId>, Missing>, Refused> {
    let started = Instant::now();
    let vector = cluster.core.peek(|node| node.open_token(token))?;
    let vector = vector.map_err(|error| ApiError::service_unavailable(error.to_string()))?;
    let timeout = waits::outlasting_lease(cluster, timeout);
    let stage = Stage::Visible;
    let wait = cluster.core.wait(WaitRequest { token: vector, scope, stage, timeout }).await?;
    let outcome = cluster.core.unless_closing(wait.outcome).await?.map_err(|_| Stopping)?;
    waits::count(&cluster.core, &outcome, started);
    Ok(match outcome {
        WaitOutcome::Propagated | WaitOutcome::PropagatedWithFenced { .. } => {
            Ok(outcome.fenced().iter().map(|node| node.node).collect())
        }
        WaitOutcome::TimedOut { missing } => {
            let why = missing.iter().map(|node| format!("node {}: {}", node.node, node.why));
            let why = why.collect::<Vec<_>>().join("; ");
            Err(Missing { why, nodes: missing.iter().map(|node| node.node).collect() })
        }
        WaitOutcome::Unsatisfiable { reason } => Err(Missing { why: reason, nodes: Vec::new() }),
    })
}

/// Waits until the name that a call gave is confirmed; one that wrote nothing gave none.
pub(super) async fn confirmed(cluster: &Cluster, token: &str) -> Result<(), Refused> {
    let verdict = async {
        let writes = cluster.core.peek(|node| node.writes_of(token)).ok()?.ok()?;
        let Some(&write) = writes.first() else { return Some(NameVerdict::Confirmed) };
        name_claims::decided(cluster, &NamesOf::Write(write), waits::TIMEOUT).await.ok()
    };
    let verdict = cluster.core.unless_closing(verdict).await.ok().flatten();
    let verdict = verdict.unwrap_or(NameVerdict::Provisional);
    let Some(error) = unconfirmed(verdict) else { return Ok(()) };
    Err(Refused { error, token: Some(token.to_owned()) })
}

/// What a call is told whose name is not confirmed.
fn unconfirmed(verdict: NameVerdict) -> Option<ApiError> {
    let (code, what) = match verdict {
        NameVerdict::Confirmed => return None,
        NameVerdict::Provisional => {
            ("NameNotConfirmed", "its name is not confirmed yet: it stays provisional".to_owned())
        }
        NameVerdict::Lost(lost) => {
            let lost: Vec<String> = lost.iter().map(ToString::to_string).collect();
            let lost = lost.join("; ");
            ("NameLost", format!("{lost}: until it is renamed or deleted it is quarantined"))
        }
    };
    let message = format!("The change was made and is durable at this node, but {what}");
    Some(ApiError { code, status: 409, fault: Fault::Sender, message, encoded_message: None })
}

#[cfg(test)]
mod tests {
    use identity::{LostName, NameKey};
    use model::{Entropy, UniqueId, UniqueIdKind};

    use super::*;

    #[test]
    fn a_name_that_is_not_confirmed_is_an_error_that_says_why() {
        assert!(unconfirmed(NameVerdict::Confirmed).is_none());
        assert_eq!(unconfirmed(NameVerdict::Provisional).unwrap().code, "NameNotConfirmed");
        let kind = UniqueIdKind::User;
        let [id, holder] = [1, 2].map(|n| UniqueId::generate(kind, &Entropy::new([n; 32]), ""));
        let name = NameKey::new("123456789012".parse().unwrap(), kind, "ada");
        let lost = NameVerdict::Lost(vec![LostName { name, id, holder: Some(holder) }]);
        let error = unconfirmed(lost).unwrap();
        assert_eq!((error.code, error.status), ("NameLost", 409));
        assert!(error.message.contains(&format!("`ada` of {id} is that of {holder}")));
    }
}
