//! The records of calls to IAM and STS: who made them, in whose trail they are.
//!
//! **Invariants.** A call that nobody can be held to, for lack of an account of this cluster, is in
//! nobody's trail.
//!
//! **Must not know:** how records are kept, what an action does.

use aws_api::{
    ApiError, Call, Service,
    audit::event::{Asked, Event, Who},
    protocol::form::Form,
};
use identity::{
    Caller, RequestContext,
    reports::user_identity::{UserIdentity, account_of_key},
};
use model::{AccountId, instance::SessionRequest};

use super::{Audit, CannotRecord, Recording};
use crate::{
    engine::handle::{Core, Stopping},
    runtime::{clock, random},
};

/// The parts of a request that its audit record needs.
pub struct Request<'a> {
    /// The signer; `None` for an unsigned call.
    pub caller: Option<&'a Caller>,
    /// The source address, transport and user agent.
    pub context: &'a RequestContext,
    /// The request id.
    pub request_id: &'a str,
    /// The action and its parameters.
    pub form: &'a Form,
}

/// The result of a call.
#[derive(Clone, Copy)]
pub enum Outcome<'a> {
    /// It was carried out; the answer.
    Done(&'a str),
    /// It was not.
    Refused(&'a ApiError),
}

/// Takes note of a call that will be carried out; `None` if it is in nobody's trail.
///
/// # Errors
/// When it cannot be recorded: it must be refused.
pub async fn begin(
    audit: Option<&Audit>,
    core: &Core,
    request: &Request<'_>,
    call: Option<&Call>,
) -> Result<Option<Recording>, CannotRecord> {
    let Some(audit) = audit else { return Ok(None) };
    let known = core.peek(|node| match (&request.caller, call) {
        (Some(caller), _) => {
            let identity = UserIdentity::of(node.identity(), caller);
            Some((caller.account, Who::Caller(Box::new(identity)), node.applied_lsn()))
        }
        (None, Some(Call::Federated(call))) => {
            let account: AccountId = call.role_arn().account().parse().ok()?;
            let is_here = node.accounts().0.contains_key(&account);
            is_here.then(|| (account, Who::Federated, node.applied_lsn()))
        }
        (None, Some(Call::Command(_) | Call::Query(_) | Call::Instance(_)) | None) => None,
    });
    let Some((account, who, lsn)) = known.map_err(|Stopping| CannotRecord)? else {
        return Ok(None);
    };
    let service = request.form.service().unwrap_or(Service::Iam);
    let asked = (account, &who, request.context, request.request_id);
    let event = event(audit, asked, service, request.form);
    let writes_after = matches!(call, Some(Call::Command(_))).then_some(lsn);
    audit.begin(event, account, writes_after).await.map(Some)
}

/// Like [`begin`], for an instance's request. Only an authenticated enrolment syncs the journal.
pub(crate) async fn begin_instance(
    audit: Option<&Audit>,
    core: &Core,
    request: &Request<'_>,
    signed: &SessionRequest,
    who: Who,
) -> Result<Option<Recording>, CannotRecord> {
    let account = signed.account;
    let lsn =
        core.peek(|node| node.accounts().0.contains_key(&account).then(|| node.applied_lsn()));
    let (Some(audit), Some(lsn)) = (audit, lsn.map_err(|Stopping| CannotRecord)?) else {
        return Ok(None);
    };
    let asked = (account, &who, request.context, request.request_id);
    let event = event(audit, asked, Service::Sts, request.form);
    let writes = matches!(who, Who::Instance(_)) && signed.enrolment_secret.is_some();
    audit.begin(event, account, writes.then_some(lsn)).await.map(Some)
}

fn event(
    audit: &Audit,
    (account, who, request, request_id): (AccountId, &Who, &RequestContext, &str),
    service: Service,
    form: &Form,
) -> Event {
    let (event_id, region) = (random::uuid(), audit.names.region.as_str());
    let (event_id, at) = (event_id.as_str(), clock::wall());
    let asked = Asked { event_id, request_id, account, region, who, request, at };
    let mut event = Event::of_form(&asked, service, form);
    event.add("node", audit.names.node);
    event
}

/// Records a call with what it came to, and the token of the state that it was answered from.
pub async fn end(
    audit: Option<&Audit>,
    mut recording: Recording,
    outcome: Outcome<'_>,
    token: &str,
) {
    let Some(audit) = audit else { return };
    let (at, event) = (clock::wall(), &mut recording.event);
    event.add("consistencyToken", token);
    let owners = match outcome {
        Outcome::Done(body) => {
            event.answered(at, body);
            event.for_owner(&random::uuid(), &random::uuid())
        }
        Outcome::Refused(error) => {
            event.refused(at, error);
            None
        }
    };
    audit.end(recording, at).await;
    if let Some((account, event)) = owners {
        audit.end(Recording { event, account, call: 0 }, at).await;
    }
}

/// Records a call whose signature is not good, in the trail of the account whose key it names.
pub async fn unproven(
    audit: Option<&Audit>,
    core: &Core,
    key_id: &str,
    request: &RequestContext,
    request_id: &str,
    form: &Form,
    error: &ApiError,
) {
    let Some(audit) = audit else { return };
    let account = core.peek(|node| {
        let account = account_of_key(node.identity(), key_id)?;
        node.accounts().0.contains_key(&account).then_some(account)
    });
    let Ok(Some(account)) = account else { return };
    let who = Who::Claimed(key_id.to_owned());
    let service = form.service().unwrap_or(Service::Iam);
    let mut event = event(audit, (account, &who, request, request_id), service, form);
    let at = clock::wall();
    event.refused(at, error);
    audit.end(Recording { event, account, call: 0 }, at).await;
}
