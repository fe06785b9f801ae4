//! Finds writers that have moved, and warns when the writers cannot reach this node.
//!
//! A node announces a new address through Raft. If most writers moved together, Raft has no quorum
//! until they have found each other through their seeds.
//!
//! **Invariants.** A node believes a writer about its own address only. A replica takes the
//! control state from a writer that it does not know only if that writer is newer than its view.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use crdt::NodeId;
use futures_util::future::join_all;
use node::{Node, Role, control::ADDRESS_BYTES_MAX};
use rpc::{
    client::{ServerName, Target, Trust, connect},
    v1::member_client::MemberClient,
};
use tokio::time::{sleep, timeout};
use wire::v1;

use crate::{
    cluster::{Cluster, fleet},
    config,
    crypto::chain::Validity,
    runtime::clock,
};

const SEARCH_EVERY: Duration = Duration::from_secs(1);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(4);
/// Two looks fit into the shortest time before an eviction.
const LOOK_EVERY: Duration = Duration::from_secs(3);

/// Asks `seeds` for the writers' addresses whenever Raft is stalled.
pub(crate) async fn search(cluster: Arc<Cluster>, own: String, seeds: Vec<String>) {
    let (mut hints, mut pause) = (BTreeSet::new(), SEARCH_EVERY);
    loop {
        sleep(pause).await;
        let rules = cluster.rules();
        cluster.control.moves().retain(|node, old| {
            rules.0.node(NodeId(node)).is_some_and(|entry| entry.grpc_address == old)
        });
        if !cluster.control.is_stalled() || cluster.core.fences().borrow().is_some() {
            pause = SEARCH_EVERY;
            continue;
        }
        hints.extend(seeds.iter().map(|seed| seed.trim().to_owned()));
        if cluster.control.is_follower() {
            // New writers may have taken the addresses of all that this replica knows.
            hints.extend(rules.0.writers().map(|writer| writer.grpc_address.clone()));
        }
        let limit = cluster.control.call_timeout();
        let asked = hints.iter().map(|address| timeout(limit, ask(&cluster, &own, address)));
        let replies = join_all(asked).await.into_iter().filter_map(|reply| reply.ok()?);
        hints = replies.flatten().collect();
        pause = SEARCH_PAUSE_MAX.min(pause + SEARCH_EVERY);
    }
}

/// Returns further addresses to ask.
async fn ask(cluster: &Cluster, own: &str, address: &str) -> Option<Vec<String>> {
    let target = |node| Target { address: address.into(), ..cluster.target(node, String::new()) };
    if Validity::of(&cluster.tls().current().identity.chain_pem).expires_s <= clock::wall().secs() {
        // This replica can make no call before a writer has renewed its certificate.
        for node in cluster.rules().0.writers().map(|entry| entry.node).collect::<Vec<_>>() {
            let trust = Trust::Member(cluster.tls().anonymous());
            if connect(&Target { trust, ..target(node) }).await.is_ok() {
                record(cluster, node, address);
            }
        }
        return None;
    }
    let any = Target { name: ServerName::AnyWriter, ..target(NodeId(cluster.local.node)) };
    let channel = connect(&any).await.ok()?;
    let mut writer = MemberClient::new(channel.clone());
    let reply = writer.locate(v1::LocateRequest { grpc_address: own.to_owned() }).await;
    let v1::LocateReply { node, grpc_address, writers } = reply.ok()?.into_inner();
    record(cluster, NodeId(node), &grpc_address);
    if cluster.local.role == config::Role::Replica && NodeId(node) >= cluster.rules().0.next_node()
    {
        // This writer has joined while the replica was away.
        let _asked_again_later = fleet::follow::take_one_view(cluster, channel).await;
    }
    Some(writers)
}

/// Records a node's address, if the node is another writer. A superseded process has the same
/// certificate, so its address is ignored.
pub(crate) fn record(cluster: &Cluster, node: NodeId, address: &str) {
    let rules = cluster.rules();
    let mut earlier = rules.0.roster().values().filter(|it| it.earlier_of == Some(node));
    if let Some(entry) = rules.0.node(node)
        && !earlier.any(|it| it.grpc_address == address && rules.0.awaits_stop_of(it.node))
        && entry.role == Role::Writer
        && node.0 != cluster.local.node
        && (1..=ADDRESS_BYTES_MAX).contains(&address.len())
    {
        cluster.control.moves().record(node.0, &entry.grpc_address, address);
    }
}

/// Warns once for each period in which this node reaches the writers, but hears from no leader.
pub(crate) async fn warn_if_unreached(cluster: Arc<Cluster>, address: String) {
    let reaches_writers = |node: &Node| {
        let others = node.other_writers();
        // A node without a control state has just joined through a writer.
        node.control().cluster_id().is_empty()
            || !others.is_empty() && others.iter().all(|entry| node.is_connected(entry.node))
    };
    let mut looks = 0_u64;
    loop {
        sleep(LOOK_EVERY).await;
        let is_unreached = !cluster.control.is_follower()
            && cluster.control.is_stalled()
            && cluster.core.peek(reaches_writers).unwrap_or(false);
        looks = if is_unreached { looks + 1 } else { 0 };
        if looks == 2 {
            tracing::warn!(
                address,
                "no Raft leader contacts this node. If the cluster has one, the writers cannot \
                 reach this node's advertised address: check `advertise.grpc`, NAT and firewalls"
            );
        }
    }
}
