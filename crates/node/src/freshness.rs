//! The freshness rule: whether a node's state is recent enough to answer from.
//!
//! `docs/design/leases.md` explains the rule. Every listener asks [`Node::check_freshness`].
//!
//! **Invariants.** A node enforces at least the terms that Raft has recorded for it, except in an
//! emergency. A writer renews a replica's lease only while it has its own.
//!
//! **Must not know:** how freshness is proven, how a refusal reaches the client.

mod others;
mod terms;

use model::Timestamp;
use replication::{Echoes, Witnesses};
use thiserror::Error;

use crate::{Effect, Node, Role, control::lease::limit_ms, roster};

/// The age of a missing proof: above every limit, and below the value for no limit.
const UNPROVEN_MS: u64 = u64::MAX - 1;

/// A node's settings for freshness. 0 turns a setting off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreshnessLimits {
    /// The greatest age of the freshness proof with which the node answers checks.
    pub max_staleness_ms: u64,
    /// A read replica's serving lease, if it is shorter than the profile's. Writers ignore it.
    pub lease_ms: u64,
}

/// The inputs of the rule that only this node knows.
#[derive(Debug, Default)]
pub(crate) struct Local {
    limits: FreshnessLimits,
    /// Whether the replica's settings ask for static stability.
    wants_static: bool,
    /// The last time at which an earlier process of this node was level with a writer.
    last_level: Option<Timestamp>,
    is_catching_up: bool,
    emergency_until: Timestamp,
    /// True from the start of an emergency until the caller reports its end.
    withholds_promise: bool,
}

/// The reason that a node is too stale to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Stale {
    /// The node is past this staleness bound.
    #[error(
        "this node is stale: it has not caught up with half of the writers in the last {0} ms \
             (checks.max_staleness_ms)"
    )]
    Bound(u64),
    /// The replica has not renewed its lease of this duration.
    #[error(
        "this replica has no serving lease: it has not caught up with the writers in the last \
         {0} ms (the profile's lease, or checks.lease_ms)"
    )]
    NoLease(u64),
    /// The node has not renewed its lease of this duration, which needs a majority.
    #[error(
        "this node has no serving lease: it has not caught up with a majority of the writers in \
         the last {0} ms (the profile's deadline for all)"
    )]
    NoMajority(u64),
    /// The static replica's state is older than this limit.
    #[error(
        "this static replica is stale: it has not caught up with a writer in the last {0} ms (the \
         profile's limit for static replicas)"
    )]
    StaticLimit(u64),
    /// The node has restarted, and lacks writes of a writer that it can reach.
    #[error("this node has restarted, and is catching up with the writers")]
    CatchingUp,
    /// A replica has proved that this writer had writes of other writers that it now lacks.
    #[error("this writer's data went back in time, and no writer has returned the lost writes")]
    RolledBack,
}

impl Node {
    /// Sets the limits at start-up, before the first control state arrives.
    pub fn set_freshness_limits(&mut self, limits: FreshnessLimits) {
        let lease_ms = if self.role == Role::Replica { limits.lease_ms } else { 0 };
        self.freshness.limits = FreshnessLimits { lease_ms, ..limits };
        self.apply_limits();
    }

    /// Asks for static stability, at start-up. `last_level` is the last time at which an earlier
    /// process of this replica was level with a writer.
    pub fn set_static(&mut self, last_level: Option<Timestamp>) {
        self.freshness.wants_static = self.role == Role::Replica;
        self.freshness.last_level = last_level;
    }

    /// Makes a restarted node refuse clients until [`crate::Input::CaughtUp`].
    pub fn set_restarted(&mut self) {
        self.freshness.is_catching_up = true;
    }

    /// Sets the reading of a clock that never jumps. The caller reads it after it has received the
    /// inputs that it passes next. Without it, no wait reports a node as fenced.
    pub fn set_monotonic_ms(&mut self, monotonic_ms: u64) {
        self.replication.set_monotonic_ms(monotonic_ms);
    }

    /// Returns the staleness that a check reports, [`Self::reported_staleness_ms`].
    ///
    /// # Errors
    /// When the node is past a limit, and not in an emergency.
    pub fn check_freshness(&self, now: Timestamp) -> Result<u64, Stale> {
        self.check_fresh_to_serve(now)?;
        if self.role == Role::Writer && self.emergency_left_ms(now) == 0 {
            self.check_bound(now)?;
        }
        Ok(self.reported_staleness_ms(now))
    }

    /// Applies the limits that cover all requests. A writer's staleness bound covers only checks.
    ///
    /// # Errors
    /// When the node is past such a limit, and not in an emergency.
    pub fn check_fresh_to_serve(&self, now: Timestamp) -> Result<(), Stale> {
        if self.emergency_left_ms(now) > 0 {
            return Ok(());
        }
        self.check_lease(now)?;
        if self.freshness.is_catching_up {
            return Err(Stale::CatchingUp);
        }
        if self.lacks_proven_writes() {
            return Err(Stale::RolledBack);
        }
        match self.static_limit_ms() {
            Some(limit_ms) if self.level_age_ms(now) > limit_ms => {
                Err(Stale::StaticLimit(limit_ms))
            }
            _ if self.role == Role::Replica => self.check_bound(now),
            _ => Ok(()),
        }
    }

    /// Whether time alone can change this node's freshness, or the lease that it wants.
    pub fn has_timed_freshness(&self) -> bool {
        self.replication.is_probing() || self.freshness.withholds_promise
    }

    /// Returns [`Self::staleness_ms`], or at a static replica the age that its limit applies to if
    /// that is greater.
    pub fn reported_staleness_ms(&self, now: Timestamp) -> u64 {
        let static_ms = self.static_limit_ms().map_or(0, |_| self.level_age_ms(now));
        self.staleness_ms(now).max(static_ms)
    }

    /// Returns the time since a replica with a limit was level with a writer.
    pub fn level_age_ms(&self, now: Timestamp) -> u64 {
        let saved = || self.freshness.last_level.map_or(UNPROVEN_MS, |at| now.since_ms(at));
        self.age_ms(Witnesses::One, now).unwrap_or_else(|| saved().max(self.since_start_ms(now)))
    }

    /// Whether this static replica answers although the profile's lease would have ended.
    pub fn serves_last_state(&self, now: Timestamp) -> bool {
        self.static_limit_ms().is_some()
            && self.level_age_ms(now) >= self.control.lease_ms()
            && self.check_freshness(now).is_ok()
    }

    /// Returns the time for which this node still ignores its limits.
    pub fn emergency_left_ms(&self, now: Timestamp) -> u64 {
        self.freshness.emergency_until.since_ms(now)
    }

    pub(crate) fn caught_up(&mut self) -> Vec<Effect> {
        self.freshness.is_catching_up = false;
        Vec::new()
    }

    pub(crate) fn serve_stale(&mut self, now: Timestamp, until: Timestamp) -> Vec<Effect> {
        self.freshness.emergency_until = until;
        self.freshness.withholds_promise = until > now;
        Vec::new()
    }

    /// Returns the peers whose leases this writer renews. An emergency adds none.
    pub(crate) fn echoes(&self, now: Timestamp) -> Echoes {
        let is_behind = self.freshness.is_catching_up || self.lacks_proven_writes();
        if self.fence.is_some() || is_behind || !self.acts_as_node() {
            Echoes::None
        } else if self.check_lease(now).is_err() {
            Echoes::Writers
        } else {
            Echoes::All
        }
    }

    /// Passes the current limits and leases to replication.
    pub(crate) fn apply_limits(&mut self) {
        let control = &self.control;
        // A writer needs proofs before its lease starts, and before the writers can change.
        let probes =
            self.role == Role::Writer && (self.wants_majority() || control.has_majority_leases());
        self.replication.set_freshness_bound(self.bound_ms().or(probes.then_some(u64::MAX)));
        self.replication.set_renewals(roster::renewals(control, self.me));
        self.replication.set_leases(roster::leases(control));
        self.replication.set_incarnations(roster::incarnations(control, self.incarnation));
        let replicas = control.stopped().map(|entry| entry.node);
        self.replication.set_stopped(replicas.chain(control.stopped_writers().clone()).collect());
    }

    fn check_lease(&self, now: Timestamp) -> Result<(), Stale> {
        let (lease_ms, witnesses) = (self.enforced_lease_ms(), self.lease_witnesses());
        let age_ms = self.age_ms(witnesses, now).unwrap_or(UNPROVEN_MS);
        let has_lease = age_ms < lease_ms;
        if has_lease {
            Ok(())
        } else if witnesses == Witnesses::Majority {
            Err(Stale::NoMajority(lease_ms))
        } else {
            Err(Stale::NoLease(lease_ms))
        }
    }

    fn check_bound(&self, now: Timestamp) -> Result<(), Stale> {
        let bound_ms = self.freshness.limits.max_staleness_ms;
        let age_ms = self.age_ms(Witnesses::Half, now).unwrap_or(UNPROVEN_MS);
        if age_ms > limit_ms(bound_ms) { Err(Stale::Bound(bound_ms)) } else { Ok(()) }
    }

    fn age_ms(&self, witnesses: Witnesses, now: Timestamp) -> Option<u64> {
        Some(now.ms().saturating_sub(self.replication.proof_by(witnesses)?.at_ms))
    }

    fn lease_witnesses(&self) -> Witnesses {
        if self.control.lease(self.me).enforced_majority {
            Witnesses::Majority
        } else {
            Witnesses::One
        }
    }

    /// A replica also applies the lease that it wants. A writer's lease starts with Raft's record.
    fn enforced_lease_ms(&self) -> u64 {
        let wanted_ms = if self.role == Role::Replica { self.wanted_lease_ms() } else { 0 };
        limit_ms(wanted_ms).min(limit_ms(self.control.lease(self.me).enforced_ms))
    }

    fn static_limit_ms(&self) -> Option<u64> {
        let profile = self.control.profile().filter(|_| self.freshness.wants_static)?;
        (profile.static_ms > 0).then_some(profile.static_ms)
    }

    fn bound_ms(&self) -> Option<u64> {
        let bound_ms =
            self.enforced_lease_ms().min(limit_ms(self.freshness.limits.max_staleness_ms));
        (bound_ms < u64::MAX).then_some(bound_ms).or_else(|| self.static_limit_ms())
    }
}
