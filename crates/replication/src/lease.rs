//! Decides when a wait may report a read replica as fenced.
//!
//! A leased replica serves only while its freshness proof is younger than its lease. Once every
//! active writer has a write, every new proof includes that write. One lease later, the replica has
//! the write or has stopped serving.
//!
//! **Invariants.** The lease is timed on a monotonic clock, because a forward jump would end a wait
//! early. A replica that could renew its lease from removed writers alone is never reported.
//!
//! **Must not know:** how the cluster agrees on the terms of a lease.

use std::collections::BTreeMap;

use crdt::VersionVector;

use crate::{Member, MemberState, NodeId, Replication, Scope, Stage, WaitRequest};

/// A wait adds one part in this many to a lease, for clocks that run at different rates.
const DRIFT_PARTS: u64 = 50;

/// The serving leases that belong to a roster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leases {
    /// The read replicas that have one, including removed ones that may not have stopped.
    pub replicas: BTreeMap<NodeId, Lease>,
    /// For each current or removed writer, the epoch in which its entry last changed.
    pub writer_epochs: BTreeMap<NodeId, u64>,
}

/// A read replica's promise to stop serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The replica never serves with a freshness proof of this age.
    pub duration_ms: u64,
    /// The replica's roster has at least this epoch.
    pub epoch: u64,
}

impl<P> Replication<P> {
    /// Sets the leases of the roster that the next call of [`Self::set_roster`] brings.
    pub fn set_leases(&mut self, leases: Leases) {
        self.leases = leases;
    }

    /// Sets the removed replicas that are known to have stopped.
    pub fn set_stopped(&mut self, stopped: Vec<NodeId>) {
        self.stopped = stopped;
    }

    /// Returns the time within which a replica stops serving if it was removed in `epoch`, or lacks
    /// that epoch. It is `None` while a writer may still renew its lease.
    pub fn last_lease_ms(&self, node: NodeId, epoch: u64) -> Option<u64> {
        let is_known = self.active_writers().all(|writer| self.progress_of(writer).epoch >= epoch);
        self.lease_left_ms(node, self.monotonic_ms).filter(|_| is_known)
    }

    /// Whether a former member has stopped. The roster omits only such replicas.
    pub(crate) fn has_stopped(&self, node: NodeId) -> bool {
        self.stopped.contains(&node) || !self.roster.members.contains_key(&node)
    }

    /// Returns the removed replicas whose leases a wait must outlast.
    pub(crate) fn departing(&self, request: &WaitRequest) -> Vec<NodeId> {
        let is_in_scope = |member: &Member| match &request.scope {
            Scope::All | Scope::Serving => true,
            Scope::Region(region) => member.region == *region,
            Scope::Nodes(_) | Scope::Quorum | Scope::Regions => false,
        };
        let is_departing = |member: &Member| {
            member.state == MemberState::Removed
                && matches!(request.stage, Stage::Visible | Stage::Stable)
                && is_in_scope(member)
        };
        let leased = self.leases.replicas.keys().copied();
        leased.filter(|node| self.roster.members.get(node).is_some_and(is_departing)).collect()
    }

    /// Sets the reading of a clock that never jumps. Waits time leases with it.
    pub fn set_monotonic_ms(&mut self, monotonic_ms: u64) {
        self.monotonic_ms = monotonic_ms;
    }

    /// Returns the writers that serve, without scanning the read replicas.
    pub fn active_writers(&self) -> impl Iterator<Item = NodeId> {
        self.origins.iter().copied().filter(|node| self.state_of(*node) == MemberState::Active)
    }

    fn state_of(&self, node: NodeId) -> MemberState {
        self.roster.members.get(&node).map_or(MemberState::Removed, |member| member.state)
    }

    /// Returns the writes that every later lease renewal includes; `None` without leases.
    pub(crate) fn lease_floor(&self) -> Option<VersionVector> {
        if self.leases.replicas.is_empty() || self.newer_roster().is_some() {
            return None;
        }
        let durable = self.active_writers().map(|writer| self.progress_of(writer).durable);
        Some(crdt::meet(&durable.collect::<Vec<_>>()))
    }

    /// Returns the time until every lease that `node` renewed before `since_ms` has expired.
    pub(crate) fn lease_left_ms(&self, node: NodeId, since_ms: u64) -> Option<u64> {
        let Lease { duration_ms, epoch } = *self.leases.replicas.get(&node)?;
        let epoch = self.progress.get(&node).map_or(epoch, |known| known.epoch.max(epoch));
        if self.removed_writers_can_renew(epoch) {
            return None;
        }
        let wait_ms = duration_ms.saturating_add(duration_ms / DRIFT_PARTS);
        Some(since_ms.saturating_add(wait_ms).saturating_sub(self.monotonic_ms))
    }

    /// Whether removed writers can be half of the active writers in a roster of `epoch` or later.
    fn removed_writers_can_renew(&self, epoch: u64) -> bool {
        let (mut removed, mut unchanged) = (0, 0);
        for (writer, changed) in &self.leases.writer_epochs {
            match self.state_of(*writer) {
                MemberState::Removed => removed += usize::from(*changed > epoch),
                MemberState::Active => unchanged += usize::from(*changed <= epoch),
                MemberState::Joining => {}
            }
        }
        removed > 0 && removed >= unchanged
    }
}

impl WaitRequest {
    /// Whether a fenced node satisfies this wait. The other stages and scopes ask for copies.
    pub(crate) fn accepts_fenced(&self) -> bool {
        self.stage == Stage::Visible && self.needs_every_node()
    }

    pub(crate) fn needs_every_node(&self) -> bool {
        match self.scope {
            Scope::All | Scope::Serving | Scope::Region(_) | Scope::Nodes(_) => true,
            Scope::Quorum | Scope::Regions => false,
        }
    }
}
