//! Changes that are asked for by Writ's own API, and the record that each leaves in the audit
//! trail.
//!
//! **Invariants.** Such a change is on the disk, as it was asked for, before anybody looks whether
//! it is allowed. It is carried out to its end, also if who asked goes away.
//!
//! **Must not know:** what a change does.

use std::sync::Arc;

use aws_api::{ApiError, Fault, audit::event};
use identity::{RequestContext, reports::user_identity::UserIdentity};
use serde_json::Value;
use tonic::Status;
use tracing::Instrument as _;

use super::{Guard, Requester, code_name, stopping};
use crate::{
    audit::Recording,
    engine::handle::Stopping,
    runtime::{clock, random},
};

/// Records a change and carries it out; it is given the id of the call.
pub(super) async fn recorded<T, F>(
    guard: &Arc<Guard>,
    who: Requester,
    action: &str,
    parameters: Value,
    change: impl FnOnce(Arc<Guard>, Requester, String) -> F,
) -> Result<T, Status>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Status>> + Send + 'static,
{
    let request_id = random::uuid();
    let recording = begin(guard, &who, action, parameters, &request_id).await?;
    let (guard, change) = (Arc::clone(guard), change(Arc::clone(guard), who, request_id));
    let carried_out = async move {
        let result = change.await;
        if let (Some(audit), Some(mut recording)) = (&guard.audit, recording) {
            let at = clock::wall();
            match &result {
                Ok(_) => recording.event().done(at),
                Err(status) => recording.event().refused(at, &error(status)),
            }
            audit.end(recording, at).await;
        }
        result
    };
    let ended = tokio::spawn(carried_out.in_current_span()).await;
    ended.map_err(|_| stopping(Stopping))?
}

/// The record is in the trail of the caller's account; an operator's in that of the cluster's
/// first.
async fn begin(
    guard: &Guard,
    who: &Requester,
    action: &str,
    parameters: Value,
    request_id: &str,
) -> Result<Option<Recording>, Status> {
    let Some(audit) = &guard.audit else { return Ok(None) };
    let known = guard.cluster.core.peek(|node| {
        let (account, told) = match who {
            Requester::Caller(caller, _) => {
                let identity = UserIdentity::of(node.identity(), caller);
                (caller.account, event::Who::Caller(Box::new(identity)))
            }
            Requester::Own => (node.control().first_account()?, event::Who::Operator),
        };
        Some((account, told, node.applied_lsn()))
    });
    // A cluster begins with an account: without one nothing is there that a change could concern.
    let Some((account, told, lsn)) = known.map_err(stopping)? else { return Ok(None) };
    let unknown = RequestContext::default();
    let request = match who {
        Requester::Caller(_, request) => request,
        Requester::Own => &unknown,
    };
    let (event_id, region, at) = (random::uuid(), audit.names.region.as_str(), clock::wall());
    let (event_id, who) = (event_id.as_str(), &told);
    let asked = event::Asked { event_id, request_id, account, region, who, request, at };
    let mut event = event::Event::new(&asked, "writ", action, parameters);
    event.add("node", audit.names.node);
    let begun = audit.begin(event, account, Some(lsn)).await;
    begun.map(Some).map_err(|error| Status::unavailable(error.to_string()))
}

fn error(status: &Status) -> ApiError {
    let message = status.message().to_owned();
    let (code, fault) = (code_name(status.code()), Fault::Sender);
    ApiError { code, status: 400, fault, message, encoded_message: None }
}
