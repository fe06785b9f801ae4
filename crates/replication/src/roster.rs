//! The members, as far as replication needs to know them, and the step to a new roster.
//!
//! **Invariants.** A writer that was removed stays listed as removed: its transactions still arrive
//! by relay and are still authentic, its streams are refused.
//!
//! **Must not know:** addresses, certificates, how the roster came to be.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Effect, NodeId, Replication};

/// The members by id, at an epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// Grows with each change; 0 before the first roster is known.
    pub epoch: u64,
    /// The members, all removed writers and the recently removed read replicas.
    pub members: BTreeMap<NodeId, Member>,
}

/// One node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// What it may do.
    pub role: Role,
    /// Whether it takes part.
    pub state: MemberState,
    /// Where it stands.
    pub region: String,
}

/// What a node may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It makes transactions.
    Writer,
    /// It follows.
    Replica,
}

/// Whether a node takes part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// Admitted, still catching up.
    Joining,
    /// Serving.
    Active,
    /// Gone for ever.
    Removed,
}

impl Roster {
    /// The members that are not removed.
    pub fn present(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members
            .iter()
            .filter(|(_, member)| member.state != MemberState::Removed)
            .map(|(node, member)| (*node, member))
    }

    /// Whether the node is a member that is not removed.
    pub fn has(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.state != MemberState::Removed)
    }

    /// Whether the node is or was a writer, so that a transaction may name it as its origin.
    pub fn is_origin(&self, node: NodeId) -> bool {
        self.members.get(&node).is_some_and(|member| member.role == Role::Writer)
    }
}

impl<P> Replication<P> {
    /// Takes the newest roster.
    pub fn set_roster(&mut self, now_ms: u64, mut roster: Roster) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        let knew_fleet = self.knows_fleet();
        let concerns_all = self.renew_fleet(roster.epoch);
        // A replica may have skipped beyond this roster.
        roster.epoch = roster.epoch.max(self.roster.epoch);
        if self.roster != roster {
            self.change_roster(roster, concerns_all);
        }
        if !knew_fleet && self.knows_fleet() && self.wants_fleet(now_ms) {
            // The heartbeats ask for the progress of the replicas that are listed now.
            self.probe();
            self.check_waits();
        }
        self.take()
    }

    /// Returns the roster of the last [`Self::set_roster`].
    pub fn roster(&self) -> &Roster {
        &self.roster
    }

    fn change_roster(&mut self, roster: Roster, concerns_all: bool) {
        let before = std::mem::replace(&mut self.roster, roster);
        let members = &self.roster.members;
        self.origins = members.keys().copied().filter(|it| self.roster.is_origin(*it)).collect();
        for pruned in before.members.keys().filter(|id| !members.contains_key(id)) {
            self.progress.remove(pruned);
            self.links.remove(pruned);
            self.settled.forget(*pruned);
        }
        // A replica greets its writers only for a new member, and a writer greets a replica only
        // for a change that concerns it.
        let is_told = |peer: &&NodeId| match (concerns_all, self.is_replica(self.me)) {
            (true, _) => true,
            (false, true) => before.members != *members,
            (false, false) => {
                !self.is_replica(**peer) || before.members.get(peer) != members.get(peer)
            }
        };
        let told: BTreeSet<NodeId> = self.streams.keys().filter(is_told).copied().collect();
        self.close_superseded_streams();
        self.confirm_freshness();
        self.confirm_ages();
        self.roster_changed(&told);
        self.keep_voters();
        self.count_votes();
        self.check_waits();
    }
}
