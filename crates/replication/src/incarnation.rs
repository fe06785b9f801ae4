//! Tells the processes apart that have the identity of one node, as copies of its data do.
//!
//! **Invariants.** A wait for every node counts only the report of the recorded incarnation. A
//! superseded incarnation has no stream, so it renews no lease.
//!
//! **Must not know:** how a process gets its incarnation, how the cluster records one.

use std::collections::BTreeMap;

use crate::{NodeId, Progress, Replication};

const RANDOM_BITS: u32 = 40;

/// The name of a node's processes in one data directory, during one boot of one machine. The lock
/// on that directory lets only one of them run at a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Incarnation(pub u64);

impl Incarnation {
    /// Returns an incarnation of the next generation.
    #[must_use]
    pub fn successor(self, random: u64) -> Self {
        Self((self.generation() + 1) << RANDOM_BITS | random >> (u64::BITS - RANDOM_BITS))
    }

    /// Whether this incarnation can neither be nor succeed the recorded one.
    pub fn is_superseded_by(self, recorded: Self) -> bool {
        self != recorded && self.generation() <= recorded.generation()
    }

    fn generation(self) -> u64 {
        self.0 >> RANDOM_BITS
    }
}

/// The incarnations that belong to a roster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Incarnations {
    /// This process's own.
    pub own: Incarnation,
    /// The recorded incarnations other than the first; `None` while the cluster records none.
    pub recorded: Option<BTreeMap<NodeId, Incarnation>>,
    /// For each departing entry that stands for an earlier incarnation, the node that it was.
    pub earlier: BTreeMap<NodeId, NodeId>,
}

impl Incarnations {
    fn recorded_for(&self, node: NodeId) -> Option<Incarnation> {
        Some(self.recorded.as_ref()?.get(&node).copied().unwrap_or_default())
    }

    /// Returns the incarnation in this node's reports. An earlier release would not relay it.
    pub(crate) fn reported(&self) -> Incarnation {
        if self.recorded.is_some() { self.own } else { Incarnation::default() }
    }

    /// Whether a report speaks for the process that serves as `node`.
    pub(crate) fn vouches(&self, node: NodeId, report: &Progress) -> bool {
        self.recorded_for(node).is_none_or(|recorded| recorded == report.incarnation)
    }

    pub(crate) fn is_superseded(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.recorded_for(node).is_some_and(|recorded| incarnation.is_superseded_by(recorded))
    }
}

impl<P> Replication<P> {
    /// Sets the incarnations of the roster that the next call of [`Self::set_roster`] brings.
    pub fn set_incarnations(&mut self, incarnations: Incarnations) {
        self.incarnations = incarnations;
    }

    /// Returns the time of the last frame on an open stream of `node`, if the process at its other
    /// end is not `incarnation`.
    pub fn rival_heard_ms(&self, node: NodeId, incarnation: Incarnation) -> Option<u64> {
        let stream = self.streams.get(&node).filter(|stream| stream.epoch.is_some())?;
        (stream.incarnation != incarnation).then_some(stream.heard_ms)
    }

    pub(crate) fn close_superseded_streams(&mut self) {
        let superseded = self.streams.iter().filter(|(peer, stream)| {
            stream.epoch.is_some() && self.incarnations.is_superseded(**peer, stream.incarnation)
        });
        for peer in superseded.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.close(peer, "another process has taken the peer's place");
        }
    }
}
