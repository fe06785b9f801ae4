//! The staleness bound and the serving lease, as the node that holds them enforces them.
//!
//! **Invariants.** A replica enforces the shortest of the leases in its settings, the profile and
//! its own terms. It shortens a lease before waits may rely on that. It lengthens one only when it
//! has every write for which a wait could have reported it as fenced.
//!
//! **Must not know:** how freshness is proven, how a refusal reaches the client.

use crdt::NodeId;
use model::Timestamp;
use thiserror::Error;
use wire::v1;

use crate::{
    Node, Role,
    control::lease::{LEASE_LEVEL, limit_ms},
};

/// The age of a missing proof: above every limit, and below the value for no limit.
const UNPROVEN_MS: u64 = u64::MAX - 1;

/// A node's settings for freshness. 0 turns a setting off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FreshnessLimits {
    /// The greatest age of the freshness proof with which the node answers checks.
    pub max_staleness_ms: u64,
    /// The duration of a read replica's serving lease. Writers ignore it.
    pub lease_ms: u64,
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
    /// The node has not renewed its lease of this duration.
    #[error(
        "this replica has no serving lease: it has not caught up with half of the writers in the \
         last {0} ms (checks.lease_ms)"
    )]
    NoLease(u64),
}

impl Node {
    /// Sets the limits at start-up, before the first control state arrives.
    pub fn set_freshness_limits(&mut self, limits: FreshnessLimits) {
        let lease_ms = if self.role == Role::Replica { limits.lease_ms } else { 0 };
        self.limits = FreshnessLimits { lease_ms, ..limits };
        self.apply_limits();
    }

    /// Sets the reading of a clock that never jumps. The caller reads it after it has received the
    /// inputs that it passes next. Without it, no wait reports a replica as fenced.
    pub fn set_monotonic_ms(&mut self, monotonic_ms: u64) {
        self.replication.set_monotonic_ms(monotonic_ms);
    }

    /// Returns the staleness that a check reports: the age of the freshness proof if the node has
    /// a limit, and otherwise [`Self::staleness_ms`].
    ///
    /// # Errors
    /// When the node is past a limit.
    pub fn check_freshness(&self, now: Timestamp) -> Result<u64, Stale> {
        if self.bound_ms().is_none() {
            return Ok(self.staleness_ms(now));
        }
        let proof = self.replication.freshness();
        let age_ms = proof.map_or(UNPROVEN_MS, |proof| now.ms().saturating_sub(proof.at_ms));
        let lease_ms = self.enforced_lease_ms();
        let has_lease = age_ms < lease_ms;
        if !has_lease {
            return Err(Stale::NoLease(lease_ms));
        }
        if age_ms > limit_ms(self.limits.max_staleness_ms) {
            return Err(Stale::Bound(self.limits.max_staleness_ms));
        }
        Ok(age_ms)
    }

    /// Whether [`Self::check_freshness`] applies to all requests. At a writer it applies only to
    /// checks, because writers stay available in any partition.
    pub fn needs_freshness_to_serve(&self) -> bool {
        self.role == Role::Replica && self.bound_ms().is_some()
    }

    /// Whether this replica is configured with a lease, and Raft could record it but has none yet.
    pub fn is_lease_unrecorded(&self) -> bool {
        self.wanted_lease_ms() > 0
            && self.control.feature_level() >= LEASE_LEVEL
            && self.control.lease(self.me).promised_ms == 0
    }

    /// Returns the next step from the recorded terms to the configured lease, if one is due.
    pub fn lease_to_propose(&self) -> Option<v1::Lease> {
        let own = self.control.node(self.me)?;
        if self.fence.is_some() || self.control.feature_level() < LEASE_LEVEL {
            return None;
        }
        let wanted_ms = self.wanted_lease_ms();
        let (node, epoch) = (self.me.0, self.control.epoch());
        let terms = v1::Lease { node, epoch, ..self.control.lease(self.me) };
        if limit_ms(wanted_ms) < limit_ms(terms.enforced_ms) {
            return Some(v1::Lease { enforced_ms: wanted_ms, ..terms });
        }
        if terms.promised_ms != wanted_ms {
            return Some(v1::Lease { promised_ms: wanted_ms, ..terms });
        }
        // A wait relies on the earlier promise only for writes that each writer had before it
        // learned of the current one.
        let has_caught_up = self.replication.freshness()?.epoch >= own.epoch;
        (terms.enforced_ms != wanted_ms && has_caught_up)
            .then_some(v1::Lease { enforced_ms: wanted_ms, ..terms })
    }

    /// Returns each departing replica that can renew its lease nowhere, with the time after which
    /// that lease has certainly expired.
    pub fn ending_leases(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.control.departing().filter_map(|entry| {
            Some((entry.node, self.replication.last_lease_ms(entry.node, entry.epoch)?))
        })
    }

    /// Returns each replica that may serve without the current control state. With it comes the
    /// time after which its lease has certainly expired, if there is such a time.
    pub fn replicas_behind(&self) -> impl Iterator<Item = (NodeId, Option<u64>)> {
        let epoch = self.control.epoch();
        let replicas = self.control.present().filter(|entry| entry.role == Role::Replica);
        let all = replicas.chain(self.control.departing()).map(|entry| entry.node);
        all.filter(move |node| self.replication.progress_of(*node).epoch < epoch)
            .map(move |node| (node, self.replication.last_lease_ms(node, epoch)))
    }

    /// Returns the members that are not known to apply the profile of roster `epoch`.
    pub fn lacking_profile(&self, epoch: u64) -> impl Iterator<Item = NodeId> {
        let longest_ms = self.control.profile().map_or(u64::MAX, |profile| profile.lease_ms);
        let lacking = self.control.present().filter(move |entry| {
            let lease_ms = limit_ms(self.control.lease(entry.node).promised_ms);
            self.replication.progress_of(entry.node).epoch < epoch
                || entry.role == Role::Replica && lease_ms > longest_ms
        });
        lacking.map(|entry| entry.node)
    }

    /// Passes the current limits and leases to replication.
    pub(crate) fn apply_limits(&mut self) {
        self.replication.set_freshness_bound(self.bound_ms());
        self.replication.set_leases(crate::roster::leases(&self.control));
        self.replication.set_stopped(self.control.stopped().map(|entry| entry.node).collect());
    }

    fn enforced_lease_ms(&self) -> u64 {
        limit_ms(self.wanted_lease_ms()).min(limit_ms(self.control.lease(self.me).enforced_ms))
    }

    fn wanted_lease_ms(&self) -> u64 {
        let profile = self.control.profile().filter(|_| self.role == Role::Replica);
        let own_ms = self.limits.lease_ms;
        profile.map_or(own_ms, |profile| profile.lease_ms.min(limit_ms(own_ms)))
    }

    fn bound_ms(&self) -> Option<u64> {
        let bound_ms = self.enforced_lease_ms().min(limit_ms(self.limits.max_staleness_ms));
        (bound_ms < u64::MAX).then_some(bound_ms)
    }
}
