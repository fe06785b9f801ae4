//! The transactions that every writer has, for the control plane to agree on.
//!
//! **Invariants.** A report counts only if its node knew this node's writers: a node that has not
//! heard of a removal may still accept the removed writer's transactions. Replicas count only while
//! they may be of a release that cannot return after a barrier.
//!
//! **Must not know:** what is done with what is stable.

use crdt::VersionVector;

use crate::{Replication, join};

/// What can be agreed to be stable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stability {
    /// The roster whose members were asked.
    pub epoch: u64,
    /// What each of them has on its disk: none of them makes anything again without having seen it.
    pub stable: VersionVector,
    /// The transactions that any writer had in memory. All others depend on everything stable.
    pub cut: VersionVector,
}

impl<P> Replication<P> {
    /// Returns `None` while the report of a node that counts is from before the last change of the
    /// writers.
    pub fn stability(&self) -> Option<Stability> {
        let epoch = self.roster.epoch;
        let (mut durable, mut cut) = (Vec::new(), VersionVector::new());
        for (node, _) in self.roster.present().filter(|(node, _)| !self.is_replica(*node)) {
            let progress = self.progress_of(node);
            if progress.epoch < self.shared_epoch() {
                return None;
            }
            // A replica could name transactions that never arrive, and so block every collection.
            if self.roster.is_origin(node) {
                join(&mut cut, &progress.received);
                join(&mut cut, &progress.durable);
            }
            durable.push(progress.durable);
        }
        let stable = crdt::meet(&durable);
        Some(Stability { epoch, stable, cut })
    }
}
