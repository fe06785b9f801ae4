//! The other nodes that may answer from an old state, as far as this node can tell.

use crdt::NodeId;

use crate::{Node, NodeState, Role, RosterEntry, control::lease::limit_ms};

impl Node {
    /// Returns the removed nodes that no wait can outlast: those without a lease, and the replicas
    /// that may have theirs from a removed writer.
    pub fn may_still_serve(&self) -> impl Iterator<Item = &RosterEntry> {
        let removed = |entry: &&RosterEntry| entry.state == NodeState::Removed;
        // Most clusters have no departing node, and then the leases need no scan.
        let followers = self.control.departing().take(1).flat_map(|_| self.followers());
        self.control.may_still_serve().chain(followers.filter(removed))
    }

    /// Returns the current and removed replicas that may hold a lease from a removed writer.
    pub fn followers(&self) -> impl Iterator<Item = &RosterEntry> {
        self.replication.followers().filter_map(|node| self.control.node(node))
    }

    /// Returns each departing node that can renew its lease nowhere, with the time after which
    /// that lease has certainly expired.
    pub fn ending_leases(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.control.departing().filter_map(|entry| {
            Some((entry.node, self.replication.last_lease_ms(entry.node, entry.epoch)?))
        })
    }

    /// Returns each replica and departing writer that may serve without the current control state.
    /// With it comes the time after which its lease has certainly expired, if there is such a time.
    pub fn replicas_behind(&self) -> impl Iterator<Item = (NodeId, Option<u64>)> {
        let epoch = self.control.shared_epoch();
        let replicas = self.control.present().filter(|entry| entry.role == Role::Replica);
        let all = replicas.chain(self.control.departing()).map(|entry| entry.node);
        all.filter(move |node| self.replication.progress_of(*node).epoch < epoch)
            .map(move |node| (node, self.replication.last_lease_ms(node, epoch)))
    }

    /// Returns the members that are not known to apply the profile of roster `epoch`.
    pub fn lacking_profile(&self, epoch: u64) -> impl Iterator<Item = NodeId> {
        let lacking = self.control.present().filter(move |entry| {
            self.replication.progress_of(entry.node).epoch < epoch || !self.has_terms(entry)
        });
        lacking.map(|entry| entry.node)
    }

    /// Whether a member's recorded lease fits the profile.
    fn has_terms(&self, entry: &RosterEntry) -> bool {
        let terms = self.control.lease(entry.node);
        let Some(profile) = self.control.profile() else { return false };
        if terms.is_static && profile.static_ms > 0 {
            return terms.enforced_ms == 0;
        }
        let majority = profile.deadline_for_all && entry.state == NodeState::Active;
        let needs_lease = entry.role == Role::Replica || majority;
        (terms.promised_majority, terms.enforced_majority) == (majority, majority)
            && (!needs_lease || limit_ms(terms.promised_ms) <= profile.lease_ms)
    }
}
