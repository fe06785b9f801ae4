//! The terms of the nodes' serving leases.
//!
//! **Invariants.** Waits never rely on stricter terms than the node enforces. A node changes its
//! terms only after it has applied the previous ones, and its control state survives restarts.
//! Each change advances the roster epoch. While a lease needs a majority, the active writers change
//! only after a majority of them has caught up under the previous change.
//!
//! **Must not know:** how a lease is renewed.

use std::sync::Arc;

use crdt::NodeId;
use wire::v1::{self, ControlRefusal};

use super::{Applied, ControlState, RosterEntry};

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
        if !(entry.epoch..=self.epoch).contains(&lease.epoch) {
            return Err(ControlRefusal::RosterChanged);
        }
        let enforced_ms = limit_ms(lease.enforced_ms).max(limit_ms(self.lease(node).enforced_ms));
        let has_majority = lease.enforced_majority && self.lease(node).enforced_majority;
        if limit_ms(lease.promised_ms) < enforced_ms || lease.promised_majority && !has_majority {
            return Err(ControlRefusal::Malformed);
        }
        let reply = self.keep_node(node)?;
        Arc::make_mut(&mut self.leases).insert(node, *lease);
        Ok(reply)
    }

    /// Returns the epoch of the last change of the active writers.
    pub(crate) fn writers_epoch(&self) -> u64 {
        self.writers_epoch
    }

    pub(crate) fn has_majority_leases(&self) -> bool {
        self.leases.values().any(|lease| lease.enforced_majority)
    }

    /// Whether a writer can become active or be removed. Two changes in a row could otherwise give
    /// a majority that lacks a write for which a wait has fenced a node.
    pub fn can_change_writers(&self) -> bool {
        let is_synced = |it: &&RosterEntry| self.lease(it.node).synced_epoch >= self.writers_epoch;
        !self.has_majority_leases()
            || 2 * self.writers().filter(is_synced).count() > self.writers().count()
    }

    /// Gives a node that starts to serve a lease that needs a majority, if writers can be fenced.
    /// The node may have caught up with a fenced writer alone.
    pub(super) fn start_majority_lease(&mut self, node: NodeId) {
        let wanted = self.profile().filter(|it| it.deadline_for_all).map(|it| it.lease_ms);
        let held = self.writers().map(|writer| self.lease(writer.node).enforced_ms);
        let Some(lease_ms) = wanted.or(held.filter(|ms| *ms > 0).max()) else { return };
        let terms = v1::Lease {
            node: node.0,
            promised_ms: lease_ms,
            enforced_ms: lease_ms,
            epoch: self.epoch,
            promised_majority: true,
            enforced_majority: true,
            ..v1::Lease::default()
        };
        Arc::make_mut(&mut self.leases).insert(node, terms);
    }
}
