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

/// The address at which each replica has answered.
#[derive(Default)]
pub(super) struct Addresses(Mutex<BTreeMap<NodeId, String>>);

impl Addresses {
    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cluster {
    /// Returns true if a member's advertised address has led to it. Raft dials every writer.
    pub(crate) fn owns_address(&self, member: &RosterEntry) -> bool {
        member.role == Role::Writer
            || self.followers.addresses.all().get(&member.node) == Some(&member.grpc_address)
    }
}

/// Returns true if a member answers at its advertised address now.
pub(crate) async fn answers_at_address(cluster: &Cluster, member: &RosterEntry) -> bool {
    let target = cluster.target(member.node, member.grpc_address.clone());
    let reached = timeout(cluster.control.call_timeout(), rpc::client::connect(&target)).await;
    matches!(reached, Ok(Ok(_)))
}

/// Dials a replica that has just begun to follow this writer, unless it has answered before.
pub(super) async fn verify(cluster: Arc<Cluster>, node: NodeId) {
    for pause_s in PAUSES_S {
        sleep(Duration::from_secs(pause_s)).await;
        let rules = cluster.rules();
        let Some(entry) = rules.0.node(node).filter(|it| it.has_address()) else { return };
        if !cluster.owns_address(entry) && answers_at_address(&cluster, entry).await {
            let mut all = cluster.followers.addresses.all();
            all.retain(|known, _| rules.0.node(*known).is_some());
            all.insert(node, entry.grpc_address.clone());
        }
    }
}
