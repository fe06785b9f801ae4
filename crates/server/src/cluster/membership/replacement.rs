//! Lets nodes come and go without an operator: replaced disks and autoscaled read replicas.

use std::path::{Path, PathBuf};

use node::{NodeState, Role};
use wire::v1::{self, control_command::Command};

use super::{MembershipError, fence, removal};
use crate::{
    cluster::{Cluster, control},
    engine::handle::Core,
    runtime::shutdown::Stop,
};

/// Removes the offline member whose address an empty node of the same role has taken.
///
/// # Errors
/// When a live member or one of another role has the address, or Raft lacks a quorum.
pub async fn retire_predecessor(
    cluster: &Cluster,
    address: &str,
    role: Role,
) -> Result<(), String> {
    let members = cluster.core.peek(|node| node.status(cluster.core.now()));
    for member in members.map_err(|error| error.to_string())? {
        let (entry, node) = (&member.entry, member.entry.node.0);
        if entry.grpc_address != address || entry.state == NodeState::Removed {
            continue;
        }
        if member.connected || node == cluster.local.node || entry.role != role {
            return Err(format!("node {node} has the address {address}"));
        }
        removal::agree_without(cluster, node).map_err(|error| error.to_string())??;
        remove(cluster, node).await?;
        tracing::warn!(node, address, "removed a member: an empty node has taken its address");
    }
    Ok(())
}

/// Removes this read replica from the cluster. Its listeners must be closed, because waits stop
/// counting it.
///
/// # Errors
/// When the fence cannot be written; the replica then stays a member.
pub async fn leave(cluster: &Cluster, data_dir: &Path) -> Result<(), MembershipError> {
    // The fence comes first: after a lost reply, the directory must not serve as a member again.
    fence::save(data_dir.to_owned(), "it left the cluster when it stopped".to_owned()).await?;
    match remove(cluster, cluster.local.node).await {
        Ok(()) => tracing::info!("left the cluster"),
        Err(error) => tracing::warn!(error, "cannot leave the cluster; the entry stays"),
    }
    Ok(())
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

async fn remove(cluster: &Cluster, node: u32) -> Result<(), String> {
    let command = Command::RemoveNode(v1::RemoveNode { node, epoch: 0 });
    control::propose(&cluster.control, command).await.map(drop).map_err(|error| error.to_string())
}
