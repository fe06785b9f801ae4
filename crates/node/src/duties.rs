//! The commands that a node proposes to Raft by itself: activations, lease terms, stops and
//! barriers. The server and the simulator only choose when to ask, and deliver the commands.
//!
//! **Invariants.** Only the leader activates nodes, records stops and proposes barriers. Every node
//! times the leases of removed nodes, so that a new leader need not start again. Below the floor,
//! no node is activated and no barrier is proposed.
//!
//! **Must not know:** how the leader is elected, how a command reaches it.

use std::collections::BTreeMap;

use crdt::{NodeId, VersionVector};
use model::Timestamp;
use wire::v1;

use crate::{Joining, Node, Role};

/// The memory behind a node's proposals. It starts empty with each process. Each kind of command
/// has its own part, so separate tasks can use separate values.
#[derive(Debug, Default)]
pub struct Duties {
    joining: Joining,
    /// The transactions that would be stable if names did not hold them back.
    waiting: VersionVector,
    /// The monotonic times at which the leases of removed nodes end.
    lease_ends_ms: BTreeMap<NodeId, u64>,
    accepted_lease: Option<v1::Lease>,
}

impl Duties {
    /// Returns the joining nodes that have caught up. It returns at most one writer, because Raft
    /// may refuse a second change of the writers until they have caught up with the first.
    pub fn activations(
        &mut self,
        now: Timestamp,
        node: &Node,
        leader: Option<NodeId>,
    ) -> Vec<v1::ActivateNode> {
        if leader != Some(node.id()) || node.control().check_floor().is_err() {
            // A target from an earlier term as the leader would be too easy to reach.
            self.joining = Joining::default();
            return Vec::new();
        }
        let control = node.control();
        let mut admits_writer = control.can_change_writers();
        let ready = self.joining.caught_up(now, node).into_iter().filter(|id| {
            let is_writer = control.node(*id).is_some_and(|entry| entry.role == Role::Writer);
            !is_writer || std::mem::take(&mut admits_writer)
        });
        ready.map(|id| v1::ActivateNode { node: id.0 }).collect()
    }

    /// Returns the node's next lease terms, unless Raft has already accepted them.
    pub fn lease(&self, node: &Node) -> Option<v1::Lease> {
        node.lease_to_propose().filter(|lease| Some(*lease) != self.accepted_lease)
    }

    /// Records that Raft has accepted these terms. The node may apply them much later.
    pub fn lease_accepted(&mut self, lease: v1::Lease) {
        self.accepted_lease = Some(lease);
    }

    /// Returns the removed nodes whose last lease has expired. The caller reads the clock after it
    /// has got `node`, or a lease could seem to end early.
    pub fn stops(
        &mut self,
        monotonic_ms: u64,
        node: &Node,
        leader: Option<NodeId>,
    ) -> Vec<v1::NoteStopped> {
        let known = std::mem::take(&mut self.lease_ends_ms);
        for (id, left_ms) in node.ending_leases() {
            let end_ms = known.get(&id).copied().unwrap_or(monotonic_ms.saturating_add(left_ms));
            self.lease_ends_ms.insert(id, end_ms);
        }
        let ends = self.lease_ends_ms.iter().filter(|_| leader == Some(node.id()));
        let ended = ends.filter(|(_, end_ms)| **end_ms <= monotonic_ms);
        ended.map(|(id, _)| v1::NoteStopped { node: id.0 }).collect()
    }

    /// Returns the next garbage-collection barrier.
    pub fn barrier(&mut self, node: &Node, leader: Option<NodeId>) -> Option<v1::AdvanceBarrier> {
        leader.filter(|leader| *leader == node.id())?;
        node.control().check_floor().ok()?;
        node.barrier_to_propose(&mut self.waiting)
    }
}
