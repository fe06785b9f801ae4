//! The steps from a node's recorded lease to the one that its settings and the profile ask for.
//!
//! **Invariants.** A node tightens its terms before waits may rely on that. It loosens them only
//! when it has every write for which a wait could have reported it as fenced.

use replication::Witnesses;
use wire::v1;

use crate::{Node, NodeState, Role, control::lease::limit_ms};

impl Node {
    /// Whether this replica needs a lease, and Raft has recorded none yet.
    /// A promise that an emergency withdrew does not count, because Raft may have no quorum.
    pub fn is_lease_unrecorded(&self) -> bool {
        self.role == Role::Replica
            && self.freshness.emergency_until.ms() == 0
            && self.wanted_lease_ms() > 0
            && self.control.lease(self.me).promised_ms == 0
    }

    /// Whether this replica asks for static stability, and the profile does not permit it.
    pub fn is_static_refused(&self) -> bool {
        self.freshness.wants_static && self.static_limit_ms().is_none()
    }

    /// Whether this replica is static, and has ended the lease with which it joined.
    pub fn is_static(&self) -> bool {
        self.static_limit_ms().is_some() && self.control.lease(self.me).enforced_ms == 0
    }

    /// Whether this replica may be static, and still has the lease with which it joined.
    pub fn is_becoming_static(&self) -> bool {
        self.static_limit_ms().is_some() && !self.is_static()
    }

    /// Returns the next step from the recorded terms to the wanted ones, if one is due.
    pub fn lease_to_propose(&self) -> Option<v1::Lease> {
        let own = self.control.node(self.me)?;
        // Under a deadline for all, a joining node gets its terms with its activation.
        let is_early = own.state == NodeState::Joining && self.wants_majority();
        if self.fence.is_some() || is_early || !self.acts_as_node() {
            return None;
        }
        let (node, epoch) = (self.me.0, self.control.epoch());
        let recorded = v1::Lease { node, epoch, ..self.control.lease(self.me) };
        let keeps_terms = self.control.check_floor().is_err();
        let mut next = if keeps_terms { recorded } else { self.next_terms(recorded, own.epoch) };
        let writers_epoch = self.control.writers_epoch();
        if (own.role, own.state) == (Role::Writer, NodeState::Active)
            && self.control.has_majority_leases()
            && self.has_proof_since(Witnesses::Majority, writers_epoch)
        {
            next.synced_epoch = writers_epoch;
        }
        (next != recorded).then_some(next)
    }

    fn next_terms(&self, terms: v1::Lease, own_epoch: u64) -> v1::Lease {
        if self.freshness.withholds_promise {
            // From the moment at which Raft is reachable, waits name this node.
            return v1::Lease { promised_ms: 0, promised_majority: false, ..terms };
        }
        let (wanted_ms, majority) = (self.wanted_lease_ms(), self.wants_majority());
        let is_shorter = limit_ms(wanted_ms) < limit_ms(terms.enforced_ms);
        let tightened = v1::Lease {
            enforced_ms: if is_shorter { wanted_ms } else { terms.enforced_ms },
            enforced_majority: terms.enforced_majority || majority,
            ..terms
        };
        if tightened != terms {
            // Without a first proof, the new terms would refuse checks for a moment.
            let is_ready = !majority || self.has_proof_since(Witnesses::Majority, 0);
            return if is_ready { tightened } else { terms };
        }
        let is_static = self.static_limit_ms().is_some();
        let promised =
            v1::Lease { promised_ms: wanted_ms, promised_majority: majority, is_static, ..terms };
        // A wait relies on the earlier promise only for writes that the witnesses had before they
        // learned of the current one.
        if promised != terms || !self.has_proof_since(self.lease_witnesses(), own_epoch) {
            return promised;
        }
        v1::Lease { enforced_ms: wanted_ms, enforced_majority: majority, ..terms }
    }

    fn has_proof_since(&self, witnesses: Witnesses, epoch: u64) -> bool {
        self.replication.proof_by(witnesses).is_some_and(|proof| proof.epoch >= epoch)
    }

    pub(super) fn wanted_lease_ms(&self) -> u64 {
        let is_exempt = match self.role {
            Role::Writer => !self.wants_majority(),
            Role::Replica => self.static_limit_ms().is_some(),
        };
        let own_ms = limit_ms(self.freshness.limits.lease_ms);
        if is_exempt { 0 } else { self.control.lease_ms().min(own_ms) }
    }

    pub(super) fn wants_majority(&self) -> bool {
        self.control.profile().is_some_and(|profile| profile.deadline_for_all)
            && self.static_limit_ms().is_none()
    }
}
