//! Limits the influence of read replicas, which are Raft learners, on the leader.
//!
//! **Invariants.** openraft trusts every reply: it adopts a higher vote, and panics at an
//! impossible conflict. The network treats such a reply from a replica as lost, which Raft always
//! tolerates. A deposed leader learns the newer term from the writers.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use openraft::{Vote, raft::AppendEntriesResponse};

use super::{
    network::SnapshotAnswer,
    types::{LogId, RaftId},
};

/// The proposals that a replica may make at once. A start needs at most four.
const BURST_MAX: u32 = 20;
/// The time in which a replica regains one proposal.
const REFILL: Duration = Duration::from_secs(5);

/// Whether the leader accepts a replica's reply to the entries after `previous`.
pub(super) fn accepts_append(
    previous: Option<LogId>,
    reply: &AppendEntriesResponse<RaftId>,
) -> bool {
    match reply {
        AppendEntriesResponse::Success => true,
        AppendEntriesResponse::Conflict => previous.is_some(),
        AppendEntriesResponse::PartialSuccess(_) | AppendEntriesResponse::HigherVote(_) => false,
    }
}

/// Whether the leader with `vote` accepts a replica's reply to the snapshot chunk at `offset`.
pub(super) fn accepts_snapshot(vote: Vote<RaftId>, offset: u64, reply: &SnapshotAnswer) -> bool {
    match reply {
        SnapshotAnswer::Taken(reply) => reply.vote <= vote,
        SnapshotAnswer::Mismatch(_) => offset > 0,
    }
}

/// For each replica, the time at which its budget of proposals is full again. A proposal can
/// advance the roster epoch, so a flood would starve waits, removals and garbage collection.
#[derive(Default)]
pub(super) struct ProposalBudgets(Mutex<BTreeMap<u32, Instant>>);

impl ProposalBudgets {
    /// Takes one proposal from the budget. Returns false if the budget is empty.
    pub(super) fn take(&self, replica: u32, now: Instant) -> bool {
        let mut budgets = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        budgets.retain(|_, full_at| *full_at > now);
        let full_at = budgets.entry(replica).or_insert(now);
        let has_room = *full_at + REFILL <= now + REFILL * BURST_MAX;
        if has_room {
            *full_at += REFILL;
        }
        has_room
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::InstallSnapshotResponse;

    use super::*;

    #[test]
    fn each_replica_has_its_own_budget_of_proposals() {
        let (budgets, now) = (ProposalBudgets::default(), Instant::now());
        assert!((0..BURST_MAX).all(|_| budgets.take(4, now)));
        assert!(!budgets.take(4, now) && budgets.take(5, now));
        assert!(budgets.take(4, now + REFILL) && !budgets.take(4, now + REFILL));
    }

    #[test]
    fn a_snapshot_reply_cannot_raise_the_term() {
        let vote = |term| Vote::new_committed(term, 1);
        for term in 1..=3 {
            let reply = SnapshotAnswer::Taken(InstallSnapshotResponse { vote: vote(term) });
            assert_eq!(accepts_snapshot(vote(2), 0, &reply), term <= 2);
        }
    }
}
