//! Finds out whether a read replica's advertised address is its own.
//!
//! Replicas behind NAT, and sidecars on loopback, can share an address. A new node at that address
//! then says nothing about the earlier one.
//!
//! **Invariants.** An address counts as a replica's own only if this writer has reached it there.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use node::{Role, RosterEntry};
use tokio::time::{sleep, timeout};

use crate::cluster::Cluster;

/// The pauses before each try. A new pod's name may take a while to resolve.
const PAUSES_S: [u64; 5] = [0, 1, 4, 15, 60];

/// The relation of a member to its advertised address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Address {
    /// No other running node has it.
    Own,
    /// The member does not answer there, or has no address.
    Shared,
    /// The member has not followed this process.
    Unknown,
}

/// For each replica, an address and whether the replica answered there.
#[derive(Default)]
pub(super) struct Addresses(Mutex<BTreeMap<NodeId, (String, bool)>>);

impl Addresses {
    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, (String, bool)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster {
    pub(crate) fn address_of(&self, member: &RosterEntry) -> Address {
        // Raft dials every one of its members.
        if member.role == Role::Writer {
            return Address::Own;
        }
        match self.followers.addresses.all().get(&member.node) {
            _ if !member.has_address() => Address::Shared,
            Some((address, true)) if *address == member.grpc_address => Address::Own,
            Some((address, false)) if *address == member.grpc_address => Address::Shared,
            Some(_) | None => Address::Unknown,
        }
    }
}

/// Dials a replica that has just begun to follow this writer, unless it has answered before.
pub(super) async fn verify(cluster: Arc<Cluster>, node: NodeId) {
    for pause_s in PAUSES_S {
        sleep(Duration::from_secs(pause_s)).await;
        let rules = cluster.rules();
        let Some(entry) = rules.0.node(node).filter(|it| it.has_address()) else { return };
        let address = entry.grpc_address.clone();
        if cluster.followers.addresses.all().get(&node) == Some(&(address.clone(), true)) {
            continue;
        }
        let target = cluster.target(node, address.clone());
        let reached = timeout(cluster.control.call_timeout(), rpc::client::connect(&target)).await;
        let mut all = cluster.followers.addresses.all();
        all.retain(|known, _| rules.0.node(*known).is_some());
        all.insert(node, (address, matches!(reached, Ok(Ok(_)))));
    }
}
