//! Nodes that join become active: the leader sees that they have caught up, and says so.
//!
//! **Invariants.** Only the leader proposes; if it falls, the next one begins anew.
//!
//! **Must not know:** when a node has caught up ([`Duties::activations`]), how Raft's own
//! configuration follows the roster.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use crdt::NodeId;
use identity::FEATURE_LEVEL;
use node::{Duties, Input, NodeState};
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::MembershipError;
use crate::{
    cluster::{
        Cluster,
        control::{self, CommandError},
    },
    engine::{
        data_dir::{self, LocalNode},
        handle::Stopping,
    },
    runtime::shutdown::Stop,
};

/// How often joining nodes are looked at.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// How long to wait before a new address is told again.
const TELL_EVERY: Duration = Duration::from_secs(1);

/// Activates joining nodes while this node leads, until told to stop.
pub async fn activate(cluster: Arc<Cluster>, mut stop: Stop) {
    let mut duties = Duties::default();
    let mut state = cluster.control.watch();
    loop {
        let joining = state.borrow_and_update().0.present().any(is_joining);
        if !joining {
            duties = Duties::default();
        } else if look(&cluster, &mut duties).await.is_err() {
            return stop.stopped().await;
        }
        let pause = async {
            if joining {
                tokio::time::sleep(LOOK_EVERY).await;
            } else {
                // An error means that Raft has stopped; then there is nothing left to do.
                let _stopped = state.changed().await;
            }
        };
        tokio::select! {
            () = stop.stopped() => return,
            () = pause => {}
        }
        if state.has_changed().is_err() {
            // Raft has stopped: whoever watches it tells why.
            return stop.stopped().await;
        }
    }
}

fn is_joining(entry: &node::RosterEntry) -> bool {
    entry.state == NodeState::Joining
}

async fn look(cluster: &Cluster, duties: &mut Duties) -> Result<(), Stopping> {
    let (core, leader) = (&cluster.core, cluster.control.leader().map(NodeId));
    for activation in core.peek(|node| duties.activations(core.now(), node, leader))? {
        let node = activation.node;
        match control::propose(&cluster.control, Command::ActivateNode(activation)).await {
            Ok(_) => tracing::info!(node, "a node has joined"),
            // The writers have just changed, and the next look waits until they have caught up.
            Err(CommandError::Refused(ControlRefusal::RosterChanged)) => {}
            Err(error) => tracing::warn!(%error, node, "cannot activate a node"),
        }
    }
    Ok(())
}

/// Takes down that this node is no newcomer, once it is none.
///
/// # Errors
/// When the disk does not take it.
pub async fn settle(
    cluster: Arc<Cluster>,
    data_dir: PathBuf,
    mut stop: Stop,
) -> Result<(), MembershipError> {
    if cluster.local.is_newcomer {
        let is_settled = |node: &node::Node| !node.is_newcomer();
        tokio::select! {
            () = stop.stopped() => {}
            _settled_or_stopping = cluster.core.until(is_settled) => {}
        }
        // A node that stops right after it became ready must be able to restart without a peer.
        if cluster.core.peek(is_settled).unwrap_or(false) {
            let forgotten =
                tokio::task::spawn_blocking(move || data_dir::forget_newcomer(&data_dir));
            let forgotten = forgotten.await.map_err(MembershipError::Task)?;
            forgotten.map_err(MembershipError::DataDir)?;
        }
    }
    stop.stopped().await;
    Ok(())
}

/// Tells the cluster where this node is and what it knows, if the roster says something else or
/// the cluster may still believe what an earlier process told.
///
/// # Errors
/// When the disk does not take what the cluster is told.
pub async fn announce(
    cluster: Arc<Cluster>,
    data_dir: PathBuf,
    (grpc_address, aws_address): (String, String),
    mut stop: Stop,
) -> Result<(), MembershipError> {
    let mut home = cluster.local.clone();
    tokio::select! {
        () = stop.stopped() => return Ok(()),
        Ok(()) = cluster.core.until(node::Node::may_connect) => {}
    }
    let mut state = cluster.control.watch();
    loop {
        let moved = {
            let rules = state.borrow_and_update();
            let own = rules.0.node(NodeId(cluster.local.node));
            let own = own.filter(|own| !cluster.lineage.own().is_superseded_by(own.incarnation));
            own.filter(|own| own.state != NodeState::Removed).is_some_and(|own| {
                own.grpc_address != grpc_address
                    || own.aws_address != aws_address
                    || own.feature_level != FEATURE_LEVEL
                    || home.feature_level != FEATURE_LEVEL
            })
        };
        if moved {
            // This node may end before it hears that the cluster knows, and be an older one then.
            let level = home.feature_level.max(FEATURE_LEVEL);
            remember(&mut home, &data_dir, level).await?;
            let update = Command::UpdateNode(v1::UpdateNode {
                node: cluster.local.node,
                grpc_address: grpc_address.clone(),
                aws_address: aws_address.clone(),
                feature_level: FEATURE_LEVEL,
            });
            let told = tokio::select! {
                () = stop.stopped() => return Ok(()),
                told = control::propose(&cluster.control, update) => told,
            };
            match told {
                Ok(_) => {
                    remember(&mut home, &data_dir, FEATURE_LEVEL).await?;
                    let _stopping = cluster.core.input(Input::LevelTold).await;
                    tracing::info!(
                        grpc_address,
                        FEATURE_LEVEL,
                        "announced this node's addresses and version"
                    );
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot announce this node's addresses; retrying");
                }
            }
        }
        let pause = async {
            if moved {
                tokio::time::sleep(TELL_EVERY).await;
                true
            } else {
                state.changed().await.is_ok()
            }
        };
        tokio::select! {
            () = stop.stopped() => return Ok(()),
            goes_on = pause => if !goes_on {
                stop.stopped().await;
                return Ok(());
            },
        }
    }
}

/// Writes down what the cluster may believe that this node knows.
async fn remember(
    home: &mut LocalNode,
    data_dir: &Path,
    level: u32,
) -> Result<(), MembershipError> {
    if home.feature_level == level {
        return Ok(());
    }
    home.feature_level = level;
    let (home, data_dir) = (home.clone(), data_dir.to_owned());
    let written = tokio::task::spawn_blocking(move || home.save_node(&data_dir));
    let written = written.await.map_err(MembershipError::Task)?;
    written.map_err(MembershipError::DataDir)
}
