//! Chooses whose progress a heartbeat relays, so that traffic is linear in the number of replicas.
//!
//! Every node gets the progress of all writers. It gets a replica's progress by relay only while it
//! asks for that.
//!
//! **Invariants.** A wait can learn a node's progress over any chain of writers.
//!
//! **Must not know:** when heartbeats are sent.

use std::collections::BTreeSet;

use crate::{Effect, NodeId, Replication};

/// How long a replica follows the other replicas' progress after a survey.
const SURVEY_MS: u64 = 2_000;

impl<P> Replication<P> {
    /// Asks the writers for the progress of all members, for a status report at a replica.
    pub fn survey(&mut self, now_ms: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        self.survey_until_ms = now_ms.saturating_add(SURVEY_MS);
        self.want_fleet();
        self.probe();
        self.take()
    }

    /// Whether every connected writer has answered a survey that began at `since_ms` or later.
    pub fn is_surveyed(&self, since_ms: u64) -> bool {
        let mut streams = self.origins.iter().filter_map(|writer| self.streams.get(writer));
        self.survey_until_ms >= since_ms.saturating_add(SURVEY_MS)
            && streams.all(|stream| {
                let asked_ms = since_ms.max(self.fleet.listed_ms);
                self.knows_fleet() && stream.echo_ms >= asked_ms
            })
    }

    /// Whether this node follows the progress of `node` at all times.
    pub(crate) fn tracks(&self, node: NodeId) -> bool {
        node == self.me || self.roster.is_origin(self.me) || self.roster.is_origin(node)
    }

    /// Returns the members that this node [tracks](Self::tracks). Only they read its log.
    pub(crate) fn tracked(&self) -> Vec<NodeId> {
        if self.roster.is_origin(self.me) {
            return self.roster.present().map(|(node, _)| node).collect();
        }
        let nodes = self.origins.iter().copied().chain([self.me]);
        nodes.filter(|node| self.roster.has(*node)).collect()
    }

    /// Returns the nodes whose progress `peer` should relay to this node.
    pub(crate) fn wanted_from(&self, peer: NodeId) -> BTreeSet<NodeId> {
        let follows_all = self.roster.is_origin(self.me)
            || !self.waits.is_empty()
            || self.now_ms < self.survey_until_ms;
        if !follows_all || !self.roster.is_origin(peer) {
            return BTreeSet::new();
        }
        let members = self.roster.present().map(|(node, _)| node);
        members.filter(|node| *node != self.me && !self.is_open(*node)).collect()
    }

    /// Returns the nodes whose progress this node relays to `peer`.
    pub(crate) fn relayed_to(&self, peer: NodeId) -> BTreeSet<NodeId> {
        if self.is_replica(self.me) {
            return BTreeSet::new();
        }
        let wanted = self.streams.get(&peer).into_iter().flat_map(|stream| &stream.wanted);
        self.origins.iter().chain(wanted).copied().collect()
    }
}
