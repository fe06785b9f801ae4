//! Chooses a voter that will take the lead, and has openraft transfer the lead to it.
//!
//! The leader asks first, because it takes no commands while a transfer is open.
//!
//! **Invariants.** A node that declines the lead can still be elected after a timeout, so a cluster
//! of drained nodes keeps a leader.

use std::sync::atomic::Ordering;

use futures_util::future::select_ok;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::timeout;
use tonic::Status;
use wire::v1::OfferLeadRequest;

use super::{
    ControlMachine, ControlPlane, Local, keeper::configuration, network::Network, types::RaftId,
};

impl<M: ControlMachine> ControlPlane<M> {
    /// Sets whether this node refuses the lead when another node offers it.
    pub(crate) fn decline_lead(&self, declines: bool) {
        self.local.declines_lead.store(declines, Ordering::Relaxed);
    }

    /// Returns true if this node does not lead afterwards.
    pub(crate) async fn hand_over(&self) -> bool {
        self.local.hand_over(&self.network).await
    }
}

impl<M: ControlMachine> Local<M> {
    pub(super) async fn hand_over(&self, network: &Network) -> bool {
        let _turn = self.handover_turn.lock().await;
        let transfer = async {
            let successor = self.successor(network).await?;
            self.raft.trigger().transfer_leader(successor).await.ok()?;
            let mut metrics = self.raft.metrics();
            let moved = metrics.wait_until(|now| now.current_leader.is_some_and(|it| it != now.id));
            moved.await.ok()?.current_leader
        };
        if let Ok(Some(leader)) = timeout(network.timeout, transfer).await {
            tracing::info!(leader, "handed over the lead");
        }
        !self.leads()
    }

    /// Offers the lead to the members that vote and have the log, and returns the first to accept.
    async fn successor(&self, network: &Network) -> Option<RaftId> {
        let mut metrics = self.raft.metrics();
        // A new leader does not know its followers' logs yet.
        let is_known = metrics.wait_until(|now| {
            configuration(now).is_none_or(|it| it.voters.iter().all(|id| it.is_ready(*id)))
        });
        drop(timeout(network.timeout / 4, is_known).await);
        let now = configuration(&metrics.borrow_watched())?;
        let offer = async |voter: RaftId| {
            let address = (network.addresses)(voter).ok_or(())?;
            let mut client = network.client(voter, address).map_err(drop)?;
            let declined = |status| tracing::debug!(voter, %status, "a voter declines the lead");
            client.offer_lead(OfferLeadRequest {}).await.map(|_| voter).map_err(declined)
        };
        let voters = now.voters.iter().filter(|id| **id != network.me && now.is_ready(**id));
        let offers: Vec<_> = voters.map(|voter| Box::pin(offer(*voter))).collect();
        if offers.is_empty() {
            return None;
        }
        select_ok(offers).await.ok().map(|(voter, _slower)| voter)
    }

    /// Answers a leader's offer.
    pub(super) async fn accept_lead(&self) -> Result<(), Status> {
        self.floor.until_known().await;
        if self.declines_lead.load(Ordering::Relaxed) {
            return Err(Status::failed_precondition("this node is out of rotation too"));
        }
        Ok(())
    }
}
