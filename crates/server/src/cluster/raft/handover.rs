//! Passes the lead to another voter, for which openraft 0.9 has no call.
//!
//! The leader asks its followers to stand for election, by ascending id. A follower rejects a
//! candidate while it still hears the leader. As a candidate itself it does not, and in one term it
//! gives way to a higher id. So each follower that is asked gets the votes of the earlier ones.
//!
//! **Invariants.** Only ordinary elections change the leader. A node that declines the lead can
//! still be elected after a timeout, so a cluster of drained nodes keeps a leader.

use std::sync::atomic::Ordering;

use openraft::ServerState;
use tokio::time::timeout;
use tonic::Status;
use wire::v1::TakeLeadRequest;

use super::{
    ControlMachine, ControlPlane, Local,
    types::{RaftId, RaftNode},
};

type Metrics = openraft::RaftMetrics<RaftId, RaftNode>;

impl<M: ControlMachine> ControlPlane<M> {
    /// Sets whether this node refuses the lead when another node offers it.
    pub(crate) fn decline_lead(&self, declines: bool) {
        self.local.declines_lead.store(declines, Ordering::Relaxed);
    }

    /// Returns true if this node does not lead afterwards.
    pub(crate) async fn hand_over(&self) -> bool {
        let _turn = self.handover_turn.lock().await;
        let (mut metrics, round_trip) = (self.local.raft.metrics(), self.call_timeout() / 4);
        let is_alone = |now: &Metrics| now.membership_config.membership().voter_ids().count() < 2;
        let is_settled = |now: &Metrics| {
            now.state != ServerState::Leader || is_alone(now) || !successors(now).is_empty()
        };
        drop(timeout(round_trip, metrics.wait_for(is_settled)).await);
        let (term, successors) = {
            let now = metrics.borrow();
            (now.current_term, successors(&now))
        };
        for (voter, fallback) in successors {
            let address = (self.network.addresses)(voter).unwrap_or(fallback);
            let Ok(mut client) = self.network.client(voter, address) else { continue };
            match timeout(2 * round_trip, client.take_lead(TakeLeadRequest { term })).await {
                Ok(Ok(_)) => {
                    tracing::info!(leader = voter, "handed over the lead");
                    return true;
                }
                Ok(Err(status)) => tracing::debug!(voter, %status, "a voter declines the lead"),
                Err(_) => tracing::debug!(voter, "a voter has not won the election yet"),
            }
        }
        !self.local.leads()
    }
}

impl Local {
    /// Stands for election if `leader` leads in `term`, and waits until a later term has a leader.
    pub(super) async fn take_lead(&self, leader: RaftId, term: u64) -> Result<(), Status> {
        let mut metrics = self.raft.metrics();
        let (known_term, known_leader) = {
            let now = metrics.borrow();
            (now.current_term, now.current_leader)
        };
        if known_term == term && known_leader == Some(leader) {
            if self.declines_lead.load(Ordering::Relaxed) {
                return Err(Status::failed_precondition("this node is out of rotation too"));
            }
            let started = self.raft.trigger().elect().await;
            started.map_err(|error| Status::unavailable(error.to_string()))?;
        } else if known_term <= term {
            return Err(Status::failed_precondition("the caller is not this node's leader"));
        }
        let elected =
            metrics.wait_for(|now| now.current_term > term && now.current_leader.is_some());
        elected.await.map(drop).map_err(|_| Status::unavailable("raft does not run here"))
    }
}

/// Returns the other voters that have the leader's whole log, with their addresses.
fn successors(now: &Metrics) -> Vec<(RaftId, String)> {
    let (membership, Some(matched)) = (now.membership_config.membership(), &now.replication) else {
        return Vec::new();
    };
    let index = |voter: &RaftId| matched.get(voter).copied().flatten().map(|log_id| log_id.index);
    // A leader with a stalled disk may have entries that it never sent.
    let applied = now.last_applied.map(|log_id| log_id.index);
    let others = || membership.voter_ids().filter(|voter| *voter != now.id);
    let newest = others().filter_map(|voter| index(&voter)).max().max(applied);
    let level = others().filter(|voter| index(voter) >= newest);
    level.filter_map(|voter| Some((voter, membership.get_node(&voter)?.address.clone()))).collect()
}
