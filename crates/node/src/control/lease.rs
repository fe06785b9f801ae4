//! The terms of read replicas' serving leases.
//!
//! **Invariants.** Waits never rely on a shorter lease than the replica enforces. A replica changes
//! its terms only after it has applied the previous ones, and its control state survives restarts.
//! Each change advances the roster epoch.
//!
//! **Must not know:** how a lease is renewed.

use std::sync::Arc;

use crdt::NodeId;
use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, Role};

/// The feature level from which Raft records leases.
pub(crate) const LEASE_LEVEL: u32 = 2;

/// Returns a duration that can be compared: 0, which means no limit, becomes the longest.
pub(crate) fn limit_ms(duration_ms: u64) -> u64 {
    if duration_ms == 0 { u64::MAX } else { duration_ms }
}

impl ControlState {
    /// Returns the terms of a node's lease. Both durations are 0 if it has none.
    pub fn lease(&self, node: NodeId) -> v1::Lease {
        self.leases.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn set_lease(&mut self, lease: &v1::Lease) -> Applied {
        let node = NodeId(lease.node);
        let entry = self.node(node).ok_or(ControlRefusal::NodeUnknown)?;
        if self.feature_level() < LEASE_LEVEL || entry.role != Role::Replica {
            return Err(ControlRefusal::Malformed);
        }
        if !(entry.epoch..=self.epoch).contains(&lease.epoch) {
            return Err(ControlRefusal::RosterChanged);
        }
        let enforced_ms = limit_ms(lease.enforced_ms).max(limit_ms(self.lease(node).enforced_ms));
        if limit_ms(lease.promised_ms) < enforced_ms {
            return Err(ControlRefusal::Malformed);
        }
        let reply = self.keep_node(node)?;
        Arc::make_mut(&mut self.leases).insert(node, *lease);
        Ok(reply)
    }
}
