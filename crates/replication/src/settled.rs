//! Up to where nothing concurrent can come to a node any more, of all that is stable.
//!
//! That is so once the node has all that a barrier's cut covers. Barriers follow each other while
//! changes are made, and a node may always lack some of the newest one's: the one that it is seen
//! to reach is another, which stays until it is reached.
//!
//! **Invariants.** A node is held to what it said to have, at some moment.
//!
//! **Must not know:** who waits for it.

use std::collections::BTreeMap;

use crdt::{Barrier, NodeId, VersionVector, dominates};

#[derive(Debug, Default)]
pub(crate) struct Settled(BTreeMap<NodeId, Settling>);

#[derive(Debug, Default)]
struct Settling {
    /// The last barrier that was reached.
    reached: Barrier,
    /// The next that is to be.
    next: Barrier,
}

impl Settled {
    /// A node has so much, and this is the newest barrier.
    pub(crate) fn see(&mut self, node: NodeId, has: &VersionVector, newest: &Barrier) {
        let Settling { reached, next } = self.0.entry(node).or_default();
        if reached.number == newest.number {
            return;
        }
        // An earlier one may cover what only a node had that was removed since.
        if dominates(has, &newest.cut) {
            reached.clone_from(newest);
        } else if next.number > reached.number && dominates(has, &next.cut) {
            *reached = std::mem::take(next);
        }
        if next.number <= reached.number || !dominates(&newest.cut, &next.cut) {
            next.clone_from(newest);
        }
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// What nothing concurrent can come to at a node.
    pub(crate) fn at(&self, node: NodeId) -> Option<&VersionVector> {
        self.0.get(&node).map(|settling| &settling.reached.stable)
    }

    /// What a node must have for the next barrier.
    pub(crate) fn next_cut(&self, node: NodeId) -> Option<&VersionVector> {
        self.0.get(&node).map(|settling| &settling.next.cut)
    }
}
