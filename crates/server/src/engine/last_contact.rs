//! Carries a node's staleness across a restart.
//!
//! **Invariants.** The file holds a wall-clock time at which the node had news of every writer. A
//! crash or a failed write leaves an earlier time, which only overstates the staleness.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use model::Timestamp;

use super::{data_dir, handle::Core};
use crate::runtime::{clock, shutdown::Stop};

/// Holds milliseconds since 1970, in decimal.
const FILE: &str = "last-contact";
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Returns the recorded time, or without a record that of the last change of `node.toml`.
pub(crate) fn load(data_dir: &Path) -> Option<Timestamp> {
    let recorded = || fs::read_to_string(data_dir.join(FILE)).ok()?.parse().ok();
    let joined = || {
        let modified = fs::metadata(data_dir.join(data_dir::NODE_FILE)).ok()?.modified().ok()?;
        u64::try_from(modified.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
    };
    recorded().or_else(joined).map(Timestamp::from_ms)
}

/// Saves the time of the last contact at intervals, and when the node stops.
pub(crate) async fn record(core: Core, data_dir: PathBuf, mut stop: Stop) {
    // A start can rewrite `node.toml`, so the first record cannot wait.
    save(&core, data_dir.clone()).await;
    while tokio::time::timeout(SAVE_EVERY, stop.stopped()).await.is_err() {
        save(&core, data_dir.clone()).await;
    }
    save(&core, data_dir).await;
}

async fn save(core: &Core, data_dir: PathBuf) {
    let now = clock::wall();
    let Ok(staleness_ms) = core.peek(|node| node.staleness_ms(core.now())) else { return };
    let text = now.ms().saturating_sub(staleness_ms).to_string();
    let write = move || data_dir::write(&data_dir, FILE, text.as_bytes());
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::debug!(%error, "cannot save the time of the last contact");
    }
}
