//! Merges the data directories of the nodes that survived a loss of quorum.
//!
//! **Invariants.** The replicated states are joined by the ordinary merge rule. The control state
//! comes from the most recent Raft log, and every survivor must be a member in it: the others may
//! have collected the tombstones that a removed node's writes raced. A removed or fenced node can
//! be the only survivor.

use std::{
    fmt::Display,
    path::{Path, PathBuf},
};

use crdt::{NodeId, dominates};
use identity::{FEATURE_LEVEL, Identity};
use node::{ControlState, control::RestoreError};
use store::Store;

use super::{Error, Saved, first_node::check_keys, progress::say};
use crate::{
    cluster::{
        bootstrap::store_identity,
        control::Rules,
        raft::offline::{self, LogEnd},
    },
    commands::serve::replay,
    config::Role,
    crypto::pki::KeyEncryptionKey,
    engine::data_dir::{self, LocalNode},
};

/// A stopped node with its store open and locked.
pub(super) struct Survivor {
    path: PathBuf,
    local: LocalNode,
    store: Store,
}

/// Opens the directories of distinct nodes of one cluster.
pub(super) fn open(paths: &[PathBuf]) -> Result<Vec<Survivor>, Error> {
    let mut survivors: Vec<Survivor> = Vec::new();
    for path in paths {
        say(&format!("opening `{}`", path.display()));
        let local = LocalNode::load(path)?;
        let local = local.ok_or_else(|| unusable(path, "it is not a node's data directory"))?;
        // A fenced writer's dots may name other transactions elsewhere. A replica has no dots.
        if local.role == Role::Writer && paths.len() > 1 {
            local.check(path, local.role, &local.region)?;
        }
        if local.feature_level > FEATURE_LEVEL {
            return Err(unusable(path, RestoreError::FeatureLevel(local.feature_level)));
        }
        // A restored cluster keeps its id, so only the CA tells it from the original.
        if let Some(other) = survivors.iter().find(|other| !share_a_ca(&other.local, &local)) {
            let reason = format!("it is from a different cluster than `{}`", other.path.display());
            return Err(unusable(path, reason));
        }
        if survivors.iter().any(|other| other.local.node == local.node) {
            return Err(unusable(path, format!("node {} is listed twice", local.node)));
        }
        let store = Store::open_expecting(&data_dir::store_dir(path), &store_identity(&local));
        let store = store.map_err(|error| unusable(path, error.with_causes()))?;
        survivors.push(Survivor { path: path.clone(), local, store });
    }
    Ok(survivors)
}

/// Returns the newest control state with the join of all replicated states.
pub(super) async fn merge(
    survivors: &[Survivor],
    keks: &[KeyEncryptionKey],
) -> Result<Saved, Error> {
    let mut control = newest_control(survivors).await?;
    check_keys(&control, keks)?;
    let mut identity = Identity::default();
    for Survivor { path, local, store } in survivors {
        let is_unlisted = control.omits_replicas() && control.node(NodeId(local.node)).is_none();
        let is_member =
            is_unlisted || control.present().any(|member| member.node == NodeId(local.node));
        if !is_member && local.is_newcomer {
            return Err(unusable(path, format!("node {} never finished joining", local.node)));
        }
        if !is_member && survivors.len() > 1 {
            let reason = format!("node {} was removed; omit it, or pass it alone", local.node);
            return Err(unusable(path, reason));
        }
        if !is_member || path.join(data_dir::FENCE_FILE).exists() {
            say(&format!("warning: node {} had left, and lacks all later revocations", local.node));
        }
        say(&format!("merging node {}", local.node));
        let node = replay(local, store, None).map_err(|error| unusable(path, error))?;
        if node.is_mending() {
            return Err(unusable(path, "its state had diverged and was under repair"));
        }
        // A replica that was away may hold items that the others have collected.
        let other = node.into_identity();
        if dominates(other.state().vector(), identity.state().vector()) {
            identity = other;
        } else if !dominates(identity.state().vector(), other.state().vector()) {
            identity.absorb(other);
        }
    }
    if survivors.iter().all(|survivor| survivor.local.role == Role::Replica) {
        control.limit_stable_to(identity.state().vector());
    }
    for node in control.present().map(|member| member.node.0) {
        if !survivors.iter().any(|survivor| survivor.local.node == node) {
            say(&format!("warning: node {node} is not included; writes that only it had are lost"));
        }
    }
    Ok(Saved { control, identity })
}

/// A node's chain includes the previous CA, so nodes on both sides of a rotation match.
fn share_a_ca(one: &LocalNode, other: &LocalNode) -> bool {
    let pem = |node: &LocalNode| format!("{}{}", node.ca_pem, node.identity.chain_pem);
    rpc::node_tls::share_a_certificate(&pem(one), &pem(other))
}

async fn newest_control(survivors: &[Survivor]) -> Result<ControlState, Error> {
    let (mut newest_end, mut newest) = (LogEnd::default(), ControlState::default());
    for Survivor { path, local: _, store } in survivors {
        let read = offline::read(store.handle(), Rules::default()).await;
        let (end, Rules(control)) = read.map_err(|error| unusable(path, error))?;
        if (end, !control.omits_replicas()) > (newest_end, !newest.omits_replicas()) {
            (newest_end, newest) = (end, control);
        }
    }
    Ok(newest)
}

fn unusable(path: &Path, reason: impl Display) -> Error {
    Error::Survivor { path: path.to_owned(), reason: reason.to_string() }
}
