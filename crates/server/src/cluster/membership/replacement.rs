//! Lets nodes come and go without an operator: replaced disks and autoscaled read replicas.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use node::{Fence, Input, NodeState, Role};
use rpc::{
    client::{ServerName, Target, connect},
    v1::peer_client::PeerClient,
};
use tokio::time::{sleep, timeout};
use wire::v1::{self, control_command::Command};

use super::{MembershipError, departure, fence, removal, unshared};
use crate::{
    cluster::{Cluster, control, fleet},
    engine::handle::Core,
    runtime::shutdown::Stop,
};

/// The pause between questions to the seeds while no writer is connected.
const ASK_SEEDS_EVERY: Duration = Duration::from_secs(2);
const STRANDED_CHECK_EVERY: Duration = Duration::from_secs(1);

/// Removes the offline member whose address an empty node of the same role has taken. That member
/// may still run at another site, so it does not count as stopped.
///
/// # Errors
/// When a live member of that role has the address, a replica claims a writer's address, only
/// replicas have some of the member's writes, or Raft lacks a quorum.
pub async fn retire_predecessor(
    cluster: &Cluster,
    address: &str,
    role: Role,
) -> Result<(), String> {
    let members = cluster.core.peek(|node| node.status(cluster.core.now()));
    for member in members.map_err(|error| error.to_string())? {
        let (entry, node) = (&member.entry, member.entry.node.0);
        if entry.grpc_address != address
            || entry.state == NodeState::Removed
            || !cluster.owns_address(entry)
        {
            continue;
        }
        // A replica chooses its own address, and must not block a writer's replacement with it.
        if role == Role::Writer && entry.role == Role::Replica {
            continue;
        }
        // Replicas at different sites may have the same private address.
        if (role, entry.role) == (Role::Replica, Role::Replica)
            && member.connected
            && fleet::answers_at_address(cluster, entry).await
        {
            continue;
        }
        if member.connected || node == cluster.local.node || entry.role != role {
            return Err(format!("node {node} has the address {address}"));
        }
        let quorum = removal::agree_without(cluster, node).map_err(|error| error.to_string())?;
        quorum
            .map_err(|why| format!("{why}; if most writers are lost, use `writ backup rebuild`"))?;
        if role == Role::Writer {
            unshared::check(cluster, entry.node).await.map_err(|error| error.to_string())?;
        }
        remove(cluster, node).await?;
        tracing::warn!(node, address, "removed a member: an empty node has taken its address");
    }
    Ok(())
}

/// Removes this read replica from the cluster. Its listeners must be closed, because waits stop
/// counting it. A copy leaves the entry to its original.
///
/// # Errors
/// When the fence cannot be written; the replica then stays a member.
pub async fn leave(cluster: &Cluster, data_dir: &Path) -> Result<(), MembershipError> {
    let recorded = cluster.rules().0.incarnation_of(crdt::NodeId(cluster.local.node));
    let own = cluster.lineage.own();
    if own != recorded && (own.is_superseded_by(recorded) || !cluster.lineage.is_in_place()) {
        return Ok(());
    }
    // The fence comes first: after a lost reply, the directory must not serve as a member again.
    fence::save(data_dir.to_owned(), "it left the cluster when it stopped".to_owned()).await?;
    match departure::note_stopped(cluster, cluster.local.node).await {
        Ok(()) => tracing::info!("left the cluster"),
        Err(error) => tracing::warn!(%error, "cannot leave the cluster; the entry stays"),
    }
    Ok(())
}

/// Removes this read replica from the cluster if it becomes [stranded](node::Node::is_stranded).
pub(crate) async fn leave_when_stranded(cluster: Arc<Cluster>, mut stop: Stop) {
    let leave = async {
        while !cluster.core.peek(node::Node::is_stranded).unwrap_or(false) {
            cluster.core.rest(STRANDED_CHECK_EVERY).await;
        }
        tracing::error!(
            "this replica is stranded: it has writes of a removed writer that no other writer \
             received, so it leaves the cluster and must join as a new node"
        );
        while cluster.core.peek(|node| node.fenced().is_none()).unwrap_or(false) {
            if let Err(error) = remove(&cluster, cluster.local.node).await {
                tracing::debug!(error, "cannot leave the cluster; retrying");
            }
            sleep(STRANDED_CHECK_EVERY).await;
        }
    };
    tokio::select! {
        () = stop.stopped() => {}
        () = leave => stop.stopped().await,
    }
}

/// Runs until this read replica is removed, so that its supervisor restarts it as a new node.
///
/// # Errors
/// [`MembershipError::Removed`], once the fence is on disk.
pub async fn exit_when_removed(
    core: Core,
    data_dir: PathBuf,
    stop: Stop,
) -> Result<(), MembershipError> {
    if fence::save_next(&core, data_dir, stop).await? {
        Err(MembershipError::Removed)
    } else {
        Ok(())
    }
}

/// Asks the seeds whether this node was removed, while it has no stream to a writer. The writers
/// that it knows may all have been replaced, or it may know none yet.
///
/// # Errors
/// [`MembershipError::Removed`], once the fence is on disk.
pub async fn watch_seeds(
    cluster: Arc<Cluster>,
    seeds: Vec<String>,
    mut stop: Stop,
) -> Result<(), MembershipError> {
    let removed = async {
        loop {
            for seed in &seeds {
                if !is_alone(&cluster) {
                    break;
                }
                let answer =
                    timeout(cluster.control.call_timeout(), says_removed(&cluster, seed)).await;
                if answer == Ok(Some(true)) {
                    return;
                }
            }
            sleep(ASK_SEEDS_EVERY).await;
        }
    };
    tokio::select! {
        () = stop.stopped() => return Ok(()),
        () = removed => {}
    }
    fence::save(cluster.data_dir.clone(), Fence::Removed.to_string()).await?;
    let writer = cluster.rules().0.writers().next().map(|entry| entry.node);
    if let Some(by) = writer
        && cluster.core.input(Input::Removed { by }).await.is_ok()
    {
        departure::report_stop(&cluster).await;
    }
    Err(MembershipError::Removed)
}

/// Returns true if this node has no stream to a writer, and is not the only writer or fenced.
fn is_alone(cluster: &Cluster) -> bool {
    let alone = cluster.core.peek(|node| {
        let is_only_writer = node.control().writers().map(|entry| entry.node).eq([node.id()]);
        let has_stream = node.writers_status(cluster.core.now()).iter().any(|member| {
            member.connected && member.entry.role == Role::Writer && member.entry.node != node.id()
        });
        !is_only_writer && !has_stream && node.fenced().is_none()
    });
    alone.unwrap_or(false)
}

async fn says_removed(cluster: &Cluster, seed: &str) -> Option<bool> {
    let own = cluster.target(crdt::NodeId(cluster.local.node), seed.trim().to_owned());
    let channel = connect(&Target { name: ServerName::AnyWriter, ..own }).await;
    let channel = channel.inspect_err(|error| tracing::debug!(%error, "cannot ask a seed")).ok()?;
    let reply = PeerClient::new(channel).standing(v1::StandingRequest::default()).await.ok()?;
    Some(reply.into_inner().removed)
}

async fn remove(cluster: &Cluster, node: u32) -> Result<(), String> {
    let command = Command::RemoveNode(v1::RemoveNode { node, epoch: 0 });
    control::propose(&cluster.control, command).await.map(drop).map_err(|error| error.to_string())
}
