//! Passes the lead to another voter, for which openraft 0.9 has no call.
//!
//! The leader asks its followers to stand for election, by ascending id. A follower rejects a
//! candidate while it still hears the leader. As a candidate itself it does not, and in one term it
//! gives way to a higher id. So each follower that is asked gets the votes of the earlier ones.
//! The leader does not wait for the election of a follower that has too few of them.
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
        let is_settled = |now: &Metrics| now.state != ServerState::Leader || has_successors(now);
        drop(timeout(round_trip, metrics.wait_for(is_settled)).await);
        let (term, majority, successors) = {
            let now = metrics.borrow();
            (now.current_term, majority(&now), successors(&now))
        };
        let mut successors = successors.into_iter().peekable();
        // The voters that the next candidate can count on: this node and the earlier candidates.
        let mut backers = 1;
        while let Some((voter, fallback)) = successors.next() {
            let address = (self.network.addresses)(voter).unwrap_or(fallback);
            let Ok(mut client) = self.network.client(voter, address) else { continue };
            let cannot_win = backers + 1 < majority && successors.peek().is_some();
            let stands = |now: &Metrics| {
                now.current_term > term && now.vote.leader_id().voted_for() == Some(voter)
            };
            let asked = timeout(2 * round_trip, client.take_lead(TakeLeadRequest { term }));
            let answer = tokio::select! {
                answer = asked => answer.ok(),
                () = async { drop(metrics.wait_for(stands).await) }, if cannot_win => None,
            };
            match answer {
                Some(Ok(_)) => {
                    tracing::info!(leader = voter, "handed over the lead");
                    return true;
                }
                Some(Err(status)) => tracing::debug!(voter, %status, "a voter declines the lead"),
                None => {
                    tracing::debug!(voter, "a voter has not won the election yet");
                    backers += 1;
                }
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

fn voters(now: &Metrics) -> usize {
    now.membership_config.membership().voter_ids().count()
}

fn majority(now: &Metrics) -> usize {
    voters(now) / 2 + 1
}

/// Returns true if the successors can elect one of themselves, or if every follower is one. The
/// leader's vote does not count, because a leader withholds it for a while after its own election.
fn has_successors(now: &Metrics) -> bool {
    successors(now).len() >= majority(now).min(voters(now).saturating_sub(1))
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

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, sync::Arc};

    use openraft::{CommittedLeaderId, LogId, Membership, StoredMembership};

    use super::*;

    /// The metrics of leader 1, which has applied entry 8. Its followers have these last entries.
    fn leading(followers: &[u64]) -> Metrics {
        let entry = |index| Some(LogId::new(CommittedLeaderId::new(1, 1), index));
        let ids = 1..=followers.len() as RaftId + 1;
        let nodes: BTreeMap<_, _> = ids.clone().map(|id| (id, RaftNode::default())).collect();
        let membership = Membership::new(vec![ids.collect()], nodes);
        Metrics {
            membership_config: Arc::new(StoredMembership::new(None, membership)),
            replication: Some((2..).zip(followers.iter().copied().map(entry)).collect()),
            last_applied: entry(8),
            ..Metrics::new_initial(1)
        }
    }

    #[test]
    fn a_leader_waits_for_enough_followers_to_elect_one_of_them() {
        for followers in [&[9, 8, 8, 8][..], &[9, 8, 9, 8], &[8, 9], &[7]] {
            assert!(!has_successors(&leading(followers)), "{followers:?}");
        }
        for followers in [&[9, 8, 9, 9][..], &[9, 9], &[9], &[]] {
            assert!(has_successors(&leading(followers)), "{followers:?}");
        }
    }
}
