//! Replaces the applied part of the Raft log with a snapshot, on demand.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use super::{ControlMachine, ControlPlane};

const SNAPSHOT_WITHIN: Duration = Duration::from_secs(10);

impl<M: ControlMachine> ControlPlane<M> {
    /// Takes a snapshot, and tells Raft to delete the entries that were applied before the call.
    pub(crate) async fn compact(&self) -> Result<(), String> {
        // Each view replaces all earlier data.
        if self.follower.is_on() {
            return Ok(());
        }
        let raft = &self.local.raft;
        let applied = raft.metrics().borrow_watched().last_applied;
        let index = applied.ok_or("Raft has applied no entry")?.index;
        raft.trigger().snapshot().await.map_err(|error| error.to_string())?;
        let wait = raft.wait(Some(SNAPSHOT_WITHIN));
        let taken = wait.metrics(move |metrics| metrics.snapshot >= applied, "snapshot").await;
        taken.map_err(|error| error.to_string())?;
        raft.trigger().purge_log(index).await.map_err(|error| error.to_string())
    }
}
