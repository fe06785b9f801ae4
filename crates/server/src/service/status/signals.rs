//! Finds the faults that no call would show, for the metrics and for `writ doctor`.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use futures_util::future::join_all;
use node::{Node, NodeState, NodeStatus, Role};
use tokio::time::{sleep, timeout};
use wire::v1;

use crate::{
    cluster::{
        Cluster,
        membership::unshared::{archived, holder},
    },
    crypto::kek::{Keks, Source},
    engine::handle::Stopping,
    runtime::clock,
    service::call::detached,
};

/// A running writer sends several heartbeats in this time.
const HEARD_WITHIN_MS: u64 = 5_000;
const READ_KEK_FILE_EVERY: Duration = Duration::from_secs(30);
/// Each run may be a billed call to a key service.
const RUN_KEK_COMMAND_EVERY: Duration = Duration::from_secs(600);
/// `kek_command` gets 10 seconds, and `writ doctor` waits for 15.
const KEK_WITHIN: Duration = Duration::from_secs(11);
const ARCHIVE_WITHIN: Duration = Duration::from_secs(2);

/// Sets the gauges that need no I/O.
pub(crate) fn refresh_gauges(cluster: &Cluster) {
    let gauges = &cluster.core.metrics().signals;
    gauges.clock.set(Duration::from_millis(clock::wall().ms()).as_secs_f64());
    let _stopping = cluster.core.peek(|node| {
        let removed = |role| node.may_still_serve().filter(|it| it.role == role).count() as u64;
        gauges.may_still_serve.set(removed(Role::Replica));
        gauges.removed_writers.set(removed(Role::Writer));
        let now = cluster.core.now();
        gauges.emergency.set(node.emergency_left_ms(now).div_ceil(1000));
        gauges.last_state.set(node.serves_last_state(now).into());
        gauges.withholding.set(node.identity().withholding_conflicts());
        let (heard, silent) = writers(cluster, node);
        gauges.writers_heard.set(heard.len() as u64);
        let most = |it: &NodeStatus| holder(cluster, node, it.entry.node).map(|(_, count)| count);
        gauges.replica_only.set(silent.iter().filter_map(most).fold(0, u64::saturating_add));
    });
}

/// Checks a writer's KEK source at an interval.
pub(crate) async fn watch_kek(cluster: Arc<Cluster>) {
    let Some(keks) = &cluster.keks else { return };
    let every = match keks.source() {
        Source::File(_) => READ_KEK_FILE_EVERY,
        Source::Command(_) => RUN_KEK_COMMAND_EVERY,
    };
    loop {
        sleep(every).await;
        kek_error(&cluster, keks).await;
    }
}

/// Returns `None` at a read replica.
pub(super) async fn writer_report(
    cluster: &Arc<Cluster>,
    last_backup_ms: Option<u64>,
) -> Result<Option<v1::WriterReport>, Stopping> {
    let Some(keks) = cluster.keks.clone() else { return Ok(None) };
    // The check keeps its lock until its thread ends, so a hung source blocks one thread at most.
    let own = Arc::clone(cluster);
    let check = detached(async move { kek_error(&own, &keks).await });
    let late = |_| Ok(Some("the source of the key-encryption key does not answer".to_owned()));
    let kek_error = timeout(KEK_WITHIN, check).await.unwrap_or_else(late)?.unwrap_or_default();
    let replica_only = cluster.core.peek(|node| replica_only(cluster, node))?;
    let forked = |node: &Node| node.forked_replicas().map(|replica| replica.0).collect();
    Ok(Some(v1::WriterReport {
        kek_error,
        replica_only,
        last_backup_ms,
        archive_error: cluster.archive.as_ref().map(|it| it.fault().unwrap_or_default()),
        forked_replicas: cluster.core.peek(forked)?,
    }))
}

/// Names the silent writers whose last writes only the archive has. A late or failed look names
/// none, because the `backups` check reports an archive that is down.
pub(super) async fn archived_only(cluster: &Cluster) -> Result<Vec<v1::NodeFault>, Stopping> {
    let (_, silent) = cluster.core.peek(|node| writers(cluster, node))?;
    let look = async |writer: NodeId| {
        let count = timeout(ARCHIVE_WITHIN, archived::count(cluster, writer)).await.ok()?.ok()?;
        (count > 0).then(|| v1::NodeFault {
            check: "writes".to_owned(),
            text: format!("it lacks {count} writes of node {writer} that only the archive has"),
            remedy: format!("start that writer; if it is lost, run `writ node remove {writer}`"),
            is_warning: false,
        })
    };
    Ok(join_all(silent.iter().map(|it| look(it.entry.node))).await.into_iter().flatten().collect())
}

async fn kek_error(cluster: &Cluster, keks: &Keks) -> Option<String> {
    let error = keks.check_source(&cluster.rules().0).await.err().map(|error| error.to_string());
    let was_missing = cluster.core.metrics().signals.kek_missing.set(error.is_some().into()) > 0;
    if error.is_some() && !was_missing {
        tracing::error!(error, "this writer could not restart");
    }
    error
}

/// Returns the writers of which this node has recent news, and the silent ones. Both lists are
/// empty unless this node is a serving writer.
fn writers(cluster: &Cluster, node: &Node) -> (Vec<NodeStatus>, Vec<NodeStatus>) {
    let is_writer = cluster.local.role == crate::config::Role::Writer && node.serves();
    let mut members = if is_writer { node.writers_status(cluster.core.now()) } else { Vec::new() };
    members.retain(|it| it.entry.role == Role::Writer && it.entry.state != NodeState::Removed);
    members.into_iter().partition(|it| it.entry.node == node.id() || it.heard_ms <= HEARD_WITHIN_MS)
}

fn replica_only(cluster: &Cluster, node: &Node) -> Vec<v1::ReplicaOnlyCount> {
    let ((_, silent), mut counts) = (writers(cluster, node), Vec::new());
    for writer in silent.iter().map(|writer| writer.entry.node) {
        counts.extend(holder(cluster, node, writer).map(|(replica, transactions)| {
            v1::ReplicaOnlyCount { writer: writer.0, replica: replica.0, transactions }
        }));
    }
    counts
}
