//! Decides when a wait may report a node as fenced.
//!
//! A leased node serves only while its freshness proof is younger than its lease. Once enough
//! writers have a write, every new proof includes that write. One lease later, the node has the
//! write or has stopped serving.
//!
//! **Invariants.** The lease is timed on a monotonic clock, because a forward jump would end a wait
//! early. A replica that could renew its lease from removed writers alone is never reported.
//!
//! **Must not know:** how the cluster agrees on the terms of a lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use crdt::{VersionVector, dominates};

use crate::{Member, MemberState, NodeId, Replication, Scope, Stage, WaitRequest};

/// A wait adds one part in this many to a lease, for clocks that run at different rates.
const DRIFT_PARTS: u64 = 50;
/// The states that a node times in the span of one lease. It keeps those of two leases.
const STATES_PER_LEASE: usize = 16;

/// The serving leases that belong to a roster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leases {
    /// The nodes that have one, including removed ones that may not have stopped.
    pub replicas: BTreeMap<NodeId, Lease>,
    /// For each writer that is not known to have stopped, the epoch of its entry's last change.
    pub writer_epochs: BTreeMap<NodeId, u64>,
}

/// A node's promise to stop serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The node never serves with a freshness proof of this age.
    pub duration_ms: u64,
    /// The node's roster has at least this epoch.
    pub epoch: u64,
}

/// The writers at which the nodes of a roster can renew their leases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Renewals {
    /// The epoch of the last change of the active writers.
    pub writers_epoch: u64,
    /// The removed writers that may still renew leases, each with the epoch of its removal.
    pub departing_writers: BTreeMap<NodeId, u64>,
    /// The nodes that have promised to renew only with a majority of the writers.
    pub by_majority: BTreeSet<NodeId>,
    /// Whether this node's own terms need a majority.
    pub enforces_majority: bool,
    /// The replicas that serve their last state instead of holding a lease.
    pub static_replicas: BTreeSet<NodeId>,
    /// The removed nodes that no lease stops, and that are not known to have stopped.
    pub unleased_departing: BTreeSet<NodeId>,
}

/// The monotonic times since which the active writers have a wait's token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Fencing {
    all_ms: Option<u64>,
    majority_ms: Option<u64>,
}

/// Timers for this node's recent states, the oldest first. Each runs as that of a wait would, so a
/// wait for an earlier state need not outlast the same leases again.
#[derive(Debug, Default)]
pub(crate) struct TimedStates {
    states: VecDeque<(VersionVector, Fencing)>,
    next_ms: u64,
    /// The monotonic time of the first look under the current writers.
    first_ms: Option<u64>,
}

impl TimedStates {
    /// Returns the timers of the oldest state that has a token's writes.
    fn covering(&self, token: &VersionVector) -> Option<Fencing> {
        self.states.iter().find(|(state, _)| dominates(state, token)).map(|(_, fencing)| *fencing)
    }
}

impl<P> Replication<P> {
    /// Sets the leases of the roster that the next call of [`Self::set_roster`] brings.
    pub fn set_leases(&mut self, leases: Leases) {
        self.leases = leases;
    }

    /// Sets the renewals of the next roster. Call it before [`Self::set_leases`].
    pub fn set_renewals(&mut self, renewals: Renewals) {
        if renewals.writers_epoch != self.renewals.writers_epoch
            || renewals.departing_writers != self.renewals.departing_writers
        {
            let followers = self.followers().map(|node| (node, self.monotonic_ms));
            self.followed_until_ms = followers.collect();
            self.waits.restart_fencing();
            self.timed_states = TimedStates::default();
            // INVARIANT: the earlier terms decide whether a majority's proof outlives this change.
            // Unless they needed a majority, Raft may have removed all of the proof's witnesses.
            self.renewals.writers_epoch = renewals.writers_epoch;
            self.confirm_freshness();
        }
        self.renewals = renewals;
    }

    /// Returns the replicas that may hold a lease from a removed writer.
    pub fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.leases.replicas.keys().copied().filter(|node| {
            let until_ms = self.followed_until_ms.get(node);
            self.removed_writer_of(*node).is_some()
                || until_ms.is_some_and(|ms| self.lease_left_ms(*node, *ms) > Some(0))
        })
    }

    /// Sets the removed nodes that are known to have stopped.
    pub fn set_stopped(&mut self, stopped: Vec<NodeId>) {
        self.stopped = stopped;
    }

    /// Returns the time within which a node stops serving if it was removed in `epoch`, or lacks
    /// that epoch. It is `None` while writers may still renew its lease.
    pub fn last_lease_ms(&self, node: NodeId, epoch: u64) -> Option<u64> {
        let knows = |writer| self.progress_of(writer).epoch >= epoch;
        self.fenced_in_ms(node, self.advance_fencing(Fencing::default(), knows))
    }

    /// Whether a former member has stopped. The roster omits only such replicas.
    pub(crate) fn has_stopped(&self, node: NodeId) -> bool {
        self.stopped.contains(&node) || !self.roster.members.contains_key(&node)
    }

    /// Returns the removed nodes that may still serve in a wait's scope.
    pub(crate) fn departing(&self, request: &WaitRequest) -> Vec<NodeId> {
        let is_in_scope = |node: &NodeId, member: &Member| match &request.scope {
            Scope::All | Scope::Serving => true,
            Scope::Region(region) => member.region == *region,
            Scope::Nodes(nodes) => {
                self.incarnations.earlier.get(node).is_some_and(|later| nodes.contains(later))
            }
            Scope::Quorum | Scope::Regions => false,
        };
        let is_departing = |(node, member): (&NodeId, &Member)| {
            member.state == MemberState::Removed
                && matches!(request.stage, Stage::Visible | Stage::Stable)
                && is_in_scope(node, member)
        };
        let all = self.leases.replicas.keys().chain(&self.renewals.unleased_departing).copied();
        all.filter(|node| self.roster.members.get_key_value(node).is_some_and(is_departing))
            .collect()
    }

    /// Sets the reading of a clock that never jumps. Waits time leases with it.
    pub fn set_monotonic_ms(&mut self, monotonic_ms: u64) {
        self.monotonic_ms = monotonic_ms;
    }

    /// Returns the writers that serve, without scanning the read replicas.
    pub fn active_writers(&self) -> impl Iterator<Item = NodeId> {
        self.origins.iter().copied().filter(|node| self.state_of(*node) == MemberState::Active)
    }

    pub(crate) fn state_of(&self, node: NodeId) -> MemberState {
        self.roster.members.get(&node).map_or(MemberState::Removed, |member| member.state)
    }

    /// Whether there are leases, and the roster is new enough to tell the writers that renew them.
    pub(crate) fn can_fence(&self) -> bool {
        !self.leases.replicas.is_empty() && self.newer_roster().is_none()
    }

    /// Starts a wait's timers for which enough writers have its token.
    pub(crate) fn fencing_for(&self, fencing: Fencing, request: &WaitRequest) -> Fencing {
        if !request.accepts_fenced() || fencing.all_ms.is_some() {
            return fencing;
        }
        self.fencing_at(fencing, &request.token)
    }

    /// Returns the timers with which a new wait begins.
    pub(crate) fn first_fencing(&mut self, request: &WaitRequest) -> Fencing {
        if !request.accepts_fenced() {
            return Fencing::default();
        }
        // A node without streams gets few ticks.
        self.timed_states.covering(&request.token).unwrap_or_else(|| {
            self.timed_states.next_ms = 0;
            self.time_states();
            Fencing::default()
        })
    }

    /// Notes the present state, and starts the timers of the states that enough writers have.
    pub(crate) fn time_states(&mut self) {
        if self.monotonic_ms < self.timed_states.next_ms || !self.can_fence() {
            return;
        }
        let mut states = std::mem::take(&mut self.timed_states.states);
        if states.back().is_none_or(|(last, _)| last != self.log.durable()) {
            states.push_back((self.log.durable().clone(), Fencing::default()));
            states.drain(..states.len().saturating_sub(2 * STATES_PER_LEASE));
        }
        for (state, fencing) in states.iter_mut().filter(|(_, it)| it.all_ms.is_none()) {
            *fencing = self.fencing_at(*fencing, state);
        }
        let lease_ms = self.leases.replicas.values().map(|it| it.duration_ms).max();
        let pause_ms = lease_ms.unwrap_or_default() / STATES_PER_LEASE as u64;
        let first_ms = self.timed_states.first_ms.or(Some(self.monotonic_ms));
        let next_ms = self.monotonic_ms.saturating_add(pause_ms);
        self.timed_states = TimedStates { states, next_ms, first_ms };
        self.find_lapsed();
    }

    fn fencing_at(&self, fencing: Fencing, token: &VersionVector) -> Fencing {
        let nothing = VersionVector::new();
        self.advance_fencing(fencing, |writer| {
            let known = self.progress.get(&writer).map_or(&nothing, |it| &it.durable);
            dominates(if writer == self.me { self.log.durable() } else { known }, token)
        })
    }

    fn advance_fencing(&self, fencing: Fencing, has: impl Fn(NodeId) -> bool) -> Fencing {
        let writers = self.active_writers().count();
        let copies = self.active_writers().filter(|writer| has(*writer)).count();
        let is_majority = 2 * copies > writers && !self.renewals.by_majority.is_empty();
        Fencing {
            all_ms: fencing.all_ms.or((copies == writers).then_some(self.monotonic_ms)),
            majority_ms: fencing.majority_ms.or(is_majority.then_some(self.monotonic_ms)),
        }
    }

    /// Returns the time until `node` is fenced, if its timer runs.
    pub(crate) fn fenced_in_ms(&self, node: NodeId, fencing: Fencing) -> Option<u64> {
        let majority_ms = fencing.majority_ms.filter(|_| self.renewals.by_majority.contains(&node));
        self.lease_left_ms(node, majority_ms.or(fencing.all_ms)?)
    }

    /// Whether the lease of `node` had [lapsed](crate::lapse) before the writers got a change.
    pub(crate) fn has_lapsed(&self, node: NodeId, request: &WaitRequest) -> bool {
        let left_ms = || {
            let silence_ms = self.least_silence_ms(node, &request.token)?;
            let since_ms = self.monotonic_ms.saturating_sub(silence_ms);
            self.lease_left_ms(node, since_ms.max(self.timed_states.first_ms?))
        };
        request.accepts_fenced() && self.can_fence() && left_ms() == Some(0)
    }

    /// Explains why no wait fences a replica, as the end of a sentence.
    pub(crate) fn why_unfenced(&self, node: NodeId) -> String {
        match self.removed_writer_of(node) {
            Some(writer) => format!(", and it may follow the removed writer {writer}"),
            None if self.renewals.unleased_departing.contains(&node) => format!(
                ", and no lease stops it: stop it, and run `writ node remove {node} --stopped`"
            ),
            None if self.renewals.static_replicas.contains(&node) => {
                ", and as a static replica it may serve its last state".to_owned()
            }
            None => String::new(),
        }
    }

    /// Returns a removed writer that could renew the lease of `node` by itself.
    fn removed_writer_of(&self, node: NodeId) -> Option<NodeId> {
        let is_unknown = |removal: u64| self.known_epoch(node).is_some_and(|epoch| epoch < removal);
        let mut writers = self.renewals.departing_writers.iter();
        let (writer, _) = writers.find(|(_, removal)| is_unknown(**removal))?;
        (!self.renewals.by_majority.contains(&node)).then_some(*writer)
    }

    /// Returns the least epoch that the roster of a leased node can have.
    fn known_epoch(&self, node: NodeId) -> Option<u64> {
        let reported = self.progress.get(&node).map_or(0, |known| known.epoch);
        let reported = if node == self.me { self.roster.epoch } else { reported };
        Some(self.leases.replicas.get(&node)?.epoch.max(reported))
    }

    /// Returns the time until every lease that `node` renewed before `since_ms` has expired.
    fn lease_left_ms(&self, node: NodeId, since_ms: u64) -> Option<u64> {
        let duration_ms = self.leases.replicas.get(&node)?.duration_ms;
        if self.removed_writer_of(node).is_some()
            || !self.renewals.by_majority.contains(&node)
                && self.removed_writers_can_renew(self.known_epoch(node)?)
        {
            return None;
        }
        let wait_ms = duration_ms.saturating_add(duration_ms / DRIFT_PARTS);
        Some(since_ms.saturating_add(wait_ms).saturating_sub(self.monotonic_ms))
    }

    /// Whether removed writers can be half of the active writers in a roster of `epoch` or later.
    /// That covers the writers that an earlier release removed, whose departure it did not track.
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
