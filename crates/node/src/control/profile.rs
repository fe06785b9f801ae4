//! The profile. The control plane holds it, so that no node's settings can lack it.
//!
//! **Invariants.** A replica has a lease before it first serves. An adoption never replaces a
//! profile that an operator has set.

use std::sync::Arc;

use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, Role, RosterEntry, done};

/// The feature level from which the leader gives a cluster without a profile one.
const ADOPTION_LEVEL: u32 = 6;

impl ControlState {
    /// Returns the stored profile. A cluster of an earlier release may lack one until all of its
    /// nodes are upgraded. [`wire::default_profile`] applies meanwhile.
    pub fn profile(&self) -> Option<&v1::Profile> {
        self.profile.as_ref()
    }

    /// Returns the longest serving lease of a replica.
    pub fn lease_ms(&self) -> u64 {
        self.profile().map_or(wire::DEFAULT_LEASE_MS, |profile| profile.lease_ms)
    }

    /// Whether the cluster has no stored profile, and can adopt one.
    pub fn awaits_profile(&self) -> bool {
        self.profile.is_none() && self.feature_level() >= ADOPTION_LEVEL
    }

    pub(super) fn adopt_profile(&mut self, profile: &v1::Profile) -> Applied {
        if self.feature_level() < ADOPTION_LEVEL {
            return Err(ControlRefusal::Malformed);
        }
        if self.profile.is_none() {
            self.set_profile(Some(profile))?;
            // As in a new cluster, the epoch 0 says that the terms come from the settings.
            self.profile = Some(v1::Profile { epoch: 0, ..profile.clone() });
        }
        done()
    }

    pub(super) fn set_profile(&mut self, profile: Option<&v1::Profile>) -> Applied {
        if profile.is_some_and(|it| it.lease_ms == 0) {
            return Err(ControlRefusal::Malformed);
        }
        // Heartbeats carry the epoch, and so show which members have the change.
        self.epoch = self.epoch.checked_add(1).ok_or(ControlRefusal::Malformed)?;
        self.profile = profile.map(|profile| v1::Profile { epoch: self.epoch, ..profile.clone() });
        done()
    }

    /// Promises a new replica's lease in one step. It cannot serve without having read this state.
    pub(super) fn start_lease(&mut self, entry: &RosterEntry) {
        if let Some(v1::Profile { lease_ms, .. }) = self.profile
            && entry.role == Role::Replica
        {
            let (node, epoch) = (entry.node.0, entry.epoch);
            let (promised_ms, enforced_ms) = (lease_ms, lease_ms);
            let terms = v1::Lease { node, promised_ms, enforced_ms, epoch, ..v1::Lease::default() };
            Arc::make_mut(&mut self.leases).insert(entry.node, terms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::departure::tests::cluster;

    #[test]
    fn a_cluster_adopts_one_profile_once_every_member_is_upgraded() {
        let terms = |lease_ms| v1::Profile { lease_ms, ..wire::default_profile() };
        let mut earlier = cluster(ADOPTION_LEVEL - 1);
        assert!(!earlier.awaits_profile() && earlier.adopt_profile(&terms(900)).is_err());
        assert_eq!(earlier.lease_ms(), wire::DEFAULT_LEASE_MS);
        let mut state = cluster(ADOPTION_LEVEL);
        assert!(state.awaits_profile());
        for lease_ms in [900, 7000] {
            state.adopt_profile(&terms(lease_ms)).unwrap();
        }
        assert_eq!((state.lease_ms(), state.awaits_profile()), (900, false));
        assert_eq!(state.profile().map(|profile| profile.epoch), Some(0));
    }
}
