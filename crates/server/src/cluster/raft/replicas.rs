//! Limits the commands that read replicas propose.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// The proposals that a replica may make at once. A start needs at most four.
const BURST_MAX: u32 = 20;
/// The time in which a replica regains one proposal.
const REFILL: Duration = Duration::from_secs(5);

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
    use super::*;

    #[test]
    fn each_replica_has_its_own_budget_of_proposals() {
        let (budgets, now) = (ProposalBudgets::default(), Instant::now());
        assert!((0..BURST_MAX).all(|_| budgets.take(4, now)));
        assert!(!budgets.take(4, now) && budgets.take(5, now));
        assert!(budgets.take(4, now + REFILL) && !budgets.take(4, now + REFILL));
    }
}
