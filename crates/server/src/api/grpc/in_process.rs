//! The gRPC services for callers inside this process, such as the console. A call passes the same
//! authorization, limits and audit as a call from the network.

use std::sync::Arc;

use identity::{Caller, RequestContext};
use node::NodeState;
use tonic::{Request, Status};
use wire::v1;

use super::{
    AccessQuestions, Authorizations, Clusters, Concern, ConflictInbox, Guard, authorize,
    propagation::WAIT, stopping, who,
};
use crate::authz::checks::Checks;

/// The request extension that names an authenticated caller. The network cannot set it.
#[derive(Clone)]
pub(crate) struct OnBehalfOf(pub(crate) Caller, pub(crate) RequestContext);

pub(crate) struct InProcess {
    guard: Arc<Guard>,
    pub(crate) access: AccessQuestions,
    pub(crate) authorization: Authorizations,
    pub(crate) cluster: Clusters,
    pub(crate) conflicts: ConflictInbox,
}

impl InProcess {
    pub(crate) fn new(guard: &Arc<Guard>, checks: Arc<Checks>) -> Self {
        let guard = || guard.clone();
        Self {
            guard: guard(),
            access: AccessQuestions::new(guard()),
            authorization: Authorizations::new(guard(), checks),
            cluster: Clusters::new(guard(), None),
            conflicts: ConflictInbox::new(guard()),
        }
    }

    /// Returns each member's progress towards a consistency token, without waiting. The result is
    /// empty if the token is invalid.
    pub(crate) async fn progress(
        &self,
        token: Request<String>,
    ) -> Result<Vec<v1::NodeWait>, Status> {
        authorize(&self.guard, &who(&self.guard, &token)?, WAIT, Concern::Account).await?;
        self.guard.cluster.survey().await.map_err(stopping)?;
        let core = &self.guard.cluster.core;
        let read = core.read(|node| {
            let Ok(written) = node.open_token(token.get_ref()) else { return Vec::new() };
            let members = node.status(core.now()).into_iter();
            members
                .filter(|member| member.entry.state != NodeState::Removed)
                .map(|member| {
                    let lag = crdt::lag(&written, &member.visible);
                    let why = format!("last heard {} s ago", member.heard_ms / 1000);
                    v1::NodeWait { node: member.entry.node.0, reached: lag == 0, lag, why }
                })
                .collect()
        });
        Ok(read.await.map_err(stopping)?.0)
    }
}
