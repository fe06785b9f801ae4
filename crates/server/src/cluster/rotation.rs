//! Takes a node out of a load balancer's rotation, and out of Raft's lead: when it stalls, when the
//! operator drains it, and before it stops.
//!
//! **Invariants.** A drained node still answers every call. Its drain outlasts a restart.

use std::{sync::Arc, time::Duration};

use futures_util::future::join;
use node::Node;
use tokio::time::sleep;
use wire::v1::NodeFault;

use super::Cluster;
use crate::engine::data_dir;

/// Holds the node's id while the node is drained, and is empty afterwards.
const FILE: &str = "drained";
/// A proof of freshness ages without any event, so a node with a limit polls.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The pause between two attempts to hand over the lead. Each can cost an election.
const HAND_OVER_EVERY: Duration = Duration::from_secs(5);

/// Sets the state with which the node starts to serve.
pub(crate) fn resume(cluster: &Cluster) {
    let saved = std::fs::read_to_string(cluster.data_dir.join(FILE)).unwrap_or_default();
    apply(cluster, saved == cluster.local.node.to_string());
    cluster.core.note_fitness();
}

/// Drains the node or puts it back, and returns whether it still leads.
pub(crate) async fn set_drained(cluster: &Cluster, is_drained: bool) -> Result<bool, String> {
    let _turn = cluster.drain_turn.lock().await;
    let text = if is_drained { cluster.local.node.to_string() } else { String::new() };
    let directory = cluster.data_dir.clone();
    let write = move || data_dir::write(&directory, FILE, text.as_bytes());
    let written = tokio::task::spawn_blocking(write).await.map_err(|error| error.to_string())?;
    written.map_err(|error| error.to_string())?;
    apply(cluster, is_drained);
    Ok(is_drained && !cluster.control.hand_over().await)
}

/// Prepares a planned stop: serves for `drain` more, and hands over the lead meanwhile.
pub(crate) async fn leave(cluster: &Cluster, drain: Duration) {
    cluster.core.vitals().change(|rotation| rotation.is_stopping = true);
    cluster.control.decline_lead(true);
    join(sleep(drain), cluster.control.hand_over()).await;
}

/// Keeps [`crate::engine::vitals::Rotation::is_unfit`] up to date.
pub(crate) async fn follow_fitness(cluster: Arc<Cluster>) {
    let core = &cluster.core;
    loop {
        core.note_fitness();
        core.rest_unless(POLL_EVERY, |node: &Node| node.has_timed_freshness() || !node.serves())
            .await;
    }
}

/// Gives up the lead whenever a stalled or drained node has it. It never waits for the node's task.
pub(crate) async fn shed_lead(cluster: Arc<Cluster>) {
    let vitals = cluster.core.vitals();
    loop {
        let seen = vitals.rotation();
        cluster.control.decline_lead(seen.sheds_lead());
        if seen.sheds_lead() {
            cluster.control.hand_over().await;
            let _unchanged = tokio::time::timeout(HAND_OVER_EVERY, vitals.other_than(seen)).await;
        } else {
            vitals.other_than(seen).await;
        }
    }
}

/// Raises an alarm for each stall.
pub(crate) async fn log_stalls(cluster: Arc<Cluster>) {
    let vitals = cluster.core.vitals();
    loop {
        let stall = vitals.until(|now| now.stall).await;
        cluster.core.metrics().alarms.inc();
        tracing::error!(what = %stall, "alarm");
        vitals.until(|now| now.stall.is_none().then_some(())).await;
        tracing::info!("this node makes progress again");
    }
}

/// Reports a stall, and reminds the operator of a drain.
pub(crate) fn faults(cluster: &Cluster) -> Vec<NodeFault> {
    let rotation = cluster.core.vitals().rotation();
    let stall = rotation.stall.map(|stall| NodeFault {
        check: "progress".to_owned(),
        text: stall.to_string(),
        remedy: "check its volume and the kernel's log".to_owned(),
        is_warning: false,
    });
    let drain = rotation.is_drained.then(|| NodeFault {
        check: "rotation".to_owned(),
        text: "it is drained, so its load balancer sends it no clients".to_owned(),
        remedy: "run `writ node drain --resume` on its machine".to_owned(),
        is_warning: true,
    });
    stall.into_iter().chain(drain).collect()
}

fn apply(cluster: &Cluster, is_drained: bool) {
    let vitals = cluster.core.vitals();
    if vitals.rotation().is_drained != is_drained {
        tracing::info!(is_drained, "the operator has changed this node's place in rotation");
    }
    vitals.change(|rotation| rotation.is_drained = is_drained);
    cluster.core.metrics().signals.draining.set(is_drained.into());
}
