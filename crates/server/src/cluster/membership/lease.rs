//! Records a node's serving lease in Raft, so that waits can rely on it.
//!
//! **Must not know:** which steps change a lease safely ([`Duties::lease`]).

use std::{sync::Arc, time::Duration};

use node::{Duties, Node};
use wire::v1::control_command::Command;

use crate::{
    cluster::{Cluster, control},
    engine::handle::Stopping,
    runtime::shutdown::Stop,
};

/// The pause before the next look at the terms.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The pause after a failed proposal.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Keeps the recorded terms equal to the wanted ones, until told to stop.
pub async fn record(cluster: Arc<Cluster>, mut stop: Stop) {
    tokio::select! {
        () = stop.stopped() => {}
        _stopping = propose_changes(&cluster) => stop.stopped().await,
    }
}

async fn propose_changes(cluster: &Cluster) -> Result<(), Stopping> {
    let mut duties = Duties::default();
    let has_work = |node: &Node| node.has_timed_freshness() || node.lease_to_propose().is_some();
    loop {
        cluster.core.rest_unless(LOOK_EVERY, has_work).await;
        let Some(lease) = cluster.core.peek(|node| duties.lease(node))? else { continue };
        match control::propose_again(&cluster.control, Command::SetLease(lease)).await {
            Ok(_) => {
                tracing::info!(lease.promised_ms, lease.enforced_ms, "recorded the serving lease");
                duties.lease_accepted(lease);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot record the serving lease; retrying");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
    }
}
