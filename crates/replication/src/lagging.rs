//! Tells a node that lags from one that only lacks the newest transactions.
//!
//! **Invariants.** A node that lags lacks a transaction that has been durable here for a while.

use crdt::{VersionVector, dominates};

use crate::{NodeId, Progress, Replication};

const LAGS_AFTER_MS: u64 = 5_000;

/// This node's durable vector at two earlier times.
#[derive(Debug, Default)]
pub(crate) struct Marks {
    older: VersionVector,
    newer: VersionVector,
    newer_ms: u64,
}

impl<P> Replication<P> {
    /// Whether a node is not known to have the transactions that were durable here 5 to 10 seconds
    /// ago.
    pub fn lags(&self, node: NodeId) -> bool {
        let nothing = VersionVector::new();
        let visible = self.progress.get(&node).map_or(&nothing, |progress| &progress.visible);
        node != self.me && !dominates(visible, &self.marks.older)
    }

    /// Like [`Self::lags`], but only a connected writer's transactions count. A peer may lack a
    /// lost writer's last one for the whole outage.
    pub(crate) fn has_backlog(&self, peer: &Progress) -> bool {
        let lacks = |origin: &NodeId| peer.durable.get(origin) < self.marks.older.get(origin);
        self.origins.iter().any(|origin| lacks(origin) && self.is_open(*origin))
    }

    pub(crate) fn renew_marks(&mut self) {
        if self.now_ms.abs_diff(self.marks.newer_ms) >= LAGS_AFTER_MS {
            self.marks.older = std::mem::replace(&mut self.marks.newer, self.log.durable().clone());
            self.marks.newer_ms = self.now_ms;
        }
    }
}
