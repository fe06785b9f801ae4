//! Whether this process may act as its node, although copies of the node's data may exist.
//!
//! **Invariants.** A process serves only as the recorded incarnation, or on [`Claim::Presumed`].
//! It takes no stream while its claim is pending, so it gets no proof of freshness.
//!
//! **Must not know:** how a process tells a reboot from a copy.

use crdt::NodeId;
use replication::Incarnation;

use crate::{Effect, Fence, Node, roster};

/// The first feature level at which Raft records incarnations.
pub const INCARNATION_LEVEL: u32 = 6;

/// The standing of a process whose incarnation is not yet in its own control state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Claim {
    /// The cluster has not answered.
    #[default]
    Pending,
    /// Raft has accepted the incarnation.
    Accepted,
    /// The process serves meanwhile: Raft cannot answer, or has answered an earlier process.
    Presumed,
}

impl Node {
    /// Sets this process's incarnation, at start-up.
    pub fn set_incarnation(&mut self, incarnation: Incarnation, claim: Claim) {
        (self.incarnation, self.claim) = (incarnation, claim);
        self.replication.set_incarnations(roster::incarnations(&self.control, incarnation));
    }

    /// Whether this node's control state has this process's incarnation.
    pub fn is_recorded(&self) -> bool {
        self.control.incarnation_of(self.me) == self.incarnation
    }

    /// Whether this process may answer and write as its node.
    pub fn acts_as_node(&self) -> bool {
        self.is_recorded() || self.claim == Claim::Presumed
    }

    /// Whether this process may open streams, and tell the cluster of its addresses.
    pub fn may_connect(&self) -> bool {
        self.is_recorded() || self.claim != Claim::Pending
    }

    /// Whether another incarnation has taken the place of this one of `node`.
    pub fn is_superseded(&self, node: NodeId, incarnation: Incarnation) -> bool {
        incarnation.is_superseded_by(self.control.incarnation_of(node))
    }

    /// Returns the time of the last frame from another process that has a stream as `node`.
    pub fn rival_heard_ms(&self, node: NodeId, incarnation: Incarnation) -> Option<u64> {
        self.replication.rival_heard_ms(node, incarnation)
    }

    /// Whether a process may open a stream as `node`. Only the recorded one displaces a rival.
    pub fn admits(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let is_recorded =
            self.control.records_incarnations() && self.control.incarnation_of(node) == incarnation;
        let is_alone = self.rival_heard_ms(node, incarnation).is_none();
        self.may_connect() && (is_recorded || is_alone && !self.is_superseded(node, incarnation))
    }

    pub(crate) fn claimed(&mut self, claim: Claim) -> Vec<Effect> {
        if self.claim != Claim::Presumed {
            self.claim = claim;
        }
        Vec::new()
    }

    pub(crate) fn superseded(&mut self, by: NodeId) -> Vec<Effect> {
        if self.is_writer(by) { self.fence(Fence::Superseded) } else { Vec::new() }
    }
}
