//! Establishes that removed nodes have stopped, and prunes the entries of read replicas.
//!
//! **Invariants.** A node reports its stop only after it has stopped answering. The leader times
//! a lease on the monotonic clock, from the moment at which no writer can renew it.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use node::Duties;
use rpc::v1::member_client::MemberClient;
use tokio::time::{Instant, sleep, timeout};
use wire::v1::{self, control_command::Command};

use crate::cluster::{
    Cluster,
    control::{self, CommandError},
};

const LOOK_EVERY: Duration = Duration::from_millis(500);
const REPORT_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// The least age of a pruned record. A proposer retries for [`control::PROPOSE_WITHIN`].
const PRUNE_AFTER: Duration = Duration::from_secs(300);

/// Removes a node that is known to have stopped.
pub(crate) async fn note_stopped(cluster: &Cluster, node: u32) -> Result<(), CommandError> {
    let command = Command::NoteStopped(v1::NoteStopped { node });
    control::propose(&cluster.control, command).await.map(drop)
}

/// Tells a writer that this process is fenced. Returns false if it should try again.
pub(crate) async fn report_stop(cluster: &Cluster) -> bool {
    if !cluster.may_confirm_stop() {
        return true;
    }
    let request = v1::ReportStopRequest { incarnation: cluster.lineage.own().0 };
    let report = async {
        cluster.core.until(|node| node.fenced().is_some()).await.ok()?;
        // A node can apply its removal before the writers do, and they refuse until then.
        loop {
            for (_, channel) in cluster.writers.active_channels(cluster) {
                if MemberClient::new(channel).report_stop(request).await.is_ok() {
                    return Some(());
                }
            }
            sleep(REPORT_AGAIN_AFTER).await;
        }
    };
    timeout(cluster.control.call_timeout(), report).await == Ok(Some(()))
}

/// While this node leads, records each removed node whose lease has expired as stopped.
pub(crate) async fn expire(cluster: Arc<Cluster>) {
    let (mut duties, start) = (Duties::default(), Instant::now());
    let monotonic_ms = || u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    loop {
        cluster.core.rest_unless(LOOK_EVERY, |node| node.ending_leases().next().is_some()).await;
        let leader = cluster.control.leader().map(NodeId);
        let stops = cluster.core.peek(|node| duties.stops(monotonic_ms(), node, leader));
        for v1::NoteStopped { node } in stops.unwrap_or_default() {
            if let Err(error) = note_stopped(&cluster, node).await {
                tracing::debug!(%node, %error, "cannot record the end of a lease; retrying");
            }
        }
    }
}

/// While this node leads, prunes the entries of stopped replicas.
pub(crate) async fn prune(cluster: Arc<Cluster>) {
    loop {
        let pruning = cluster.rules().0.pruning();
        sleep(PRUNE_AFTER).await;
        if let Some(prune) = pruning.filter(|_| leads(&cluster))
            && let Err(error) =
                control::propose_again(&cluster.control, Command::Prune(prune)).await
        {
            tracing::debug!(%error, "cannot prune removed replicas; retrying");
        }
    }
}

fn leads(cluster: &Cluster) -> bool {
    cluster.control.leader() == Some(cluster.local.node)
}
