//! Serves `writ agent`.
//!
//! **Invariants.** [`issue`] receives only proofs that [`admit`] returned. A node that has not
//! received a registration never reports the instance as revoked.

use aws_api::{ApiError, Call, InstanceProof, audit::event::Who};
use identity::{
    Caller, Command, Principal, Reply,
    credentials::instance::{Instance, InstanceRefusal},
    sts,
};
use model::Credential;

use super::{Dispatcher, Done, REACH_WITHIN, Refused, Request, no_session, not_reached, write};
use crate::{
    audit::{self, CannotRecord, Recording},
    authn::{self, federation},
    engine::handle::NotReached,
    runtime::clock,
};

/// Authenticates the instance, then begins an audit record that names it.
pub(super) async fn admit(
    dispatcher: &Dispatcher,
    request: &audit::call::Request<'_>,
    proof: Box<InstanceProof>,
) -> (Result<Option<Recording>, CannotRecord>, Result<Call, ApiError>) {
    let (who, admitted) = match authenticate(dispatcher, &proof).await {
        Ok(instance) => (Who::Instance(Box::new(instance)), Ok(())),
        Err(refused) => (Who::ClaimedInstance, Err(refused.error)),
    };
    let (audit, core) = (dispatcher.audit.as_deref(), &dispatcher.cluster.core);
    let begun = audit::call::begin_instance(audit, core, request, &proof.request, who).await;
    (begun, admitted.map(|()| Call::Instance(proof)))
}

/// Returns a session. An enrolment also stores the key.
pub(super) async fn issue(
    dispatcher: &Dispatcher,
    request: Request,
    proof: InstanceProof,
) -> Result<Done, Refused> {
    let (cluster, signed) = (&dispatcher.cluster, proof.request);
    if signed.enrolment_secret.is_some() {
        let (account, credential) = (signed.account, Credential::Node(cluster.local.node));
        let node = Caller { account, principal: Principal::Root, credential, session: None };
        let enrolled = write(dispatcher, request, node, Command::EnrolInstance(signed)).await;
        return enrolled.map(Done::from);
    }
    let session = federation::decide(&cluster.core, &request.context, |identity, unsigned| {
        sts::instance::assume(identity, unsigned, &signed).map(Box::new).map(Reply::InstanceSession)
    });
    session.await.map(Done::from).map_err(no_session)
}

async fn authenticate(dispatcher: &Dispatcher, proof: &InstanceProof) -> Result<Instance, Refused> {
    let (core, now) = (&dispatcher.cluster.core, clock::wall());
    authn::instance::verify(proof, now)?;
    let find =
        |node: &node::Node| sts::instance::authenticate(node.identity(), &proof.request, now);
    let (mut found, _) = core.answer(find).await?;
    if let (Err(InstanceRefusal::Unknown), Some(token)) = (&found, &proof.registered) {
        match core.reached(token, REACH_WITHIN).await {
            Ok(()) => (found, _) = core.answer(find).await?,
            // The token of another cluster cannot explain the missing instance.
            Err(NotReached::Token(_)) => {}
            Err(error) => return Err(not_reached(error).into()),
        }
    }
    let instance = found.map_err(|refusal| aws_api::error_of(&refusal.into()))?;
    dispatcher.used_proofs.insert(proof)?;
    Ok(instance)
}
