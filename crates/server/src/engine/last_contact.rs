//! Carries a node's staleness across a restart.
//!
//! **Invariants.** Each file holds a wall-clock time, in decimal milliseconds since 1970. A crash
//! or a failed write leaves an earlier time, which only overstates the staleness.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use model::Timestamp;
use node::Node;

use super::{data_dir, handle::Core};
use crate::runtime::{clock, shutdown::Stop};

/// The last time at which the node had news of every writer.
const FILE: &str = "last-contact";
/// The last time at which a static replica was level with a writer.
const LEVEL_FILE: &str = "last-level";
/// A node that was down for days must soon record that it has caught up.
const SAVE_FIRST: Duration = Duration::from_secs(4);
const SAVE_EVERY: Duration = Duration::from_secs(30);

/// Returns the recorded time, or without a record that of the last change of `node.toml`.
pub(crate) fn load(data_dir: &Path) -> Option<Timestamp> {
    let joined = || {
        let modified = fs::metadata(data_dir.join(data_dir::NODE_FILE)).ok()?.modified().ok()?;
        u64::try_from(modified.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
    };
    read(data_dir, FILE).or_else(joined).map(Timestamp::from_ms)
}

/// Returns the time at which a static replica was level, or without a record that of [`load`].
pub(crate) fn load_level(data_dir: &Path) -> Option<Timestamp> {
    read(data_dir, LEVEL_FILE).map(Timestamp::from_ms).or_else(|| load(data_dir))
}

/// Saves the time of the last contact at intervals, and when the node stops.
pub(crate) async fn record(core: Core, data_dir: PathBuf, stop: Stop) {
    keep(core, data_dir, (FILE, Node::staleness_ms), stop).await;
}

/// As [`record`], for [`load_level`].
pub(crate) async fn record_level(core: Core, data_dir: PathBuf, stop: Stop) {
    keep(core, data_dir, (LEVEL_FILE, Node::level_age_ms), stop).await;
}

/// A file's name, and the age whose start it holds.
type Age = (&'static str, fn(&Node, Timestamp) -> u64);

fn read(data_dir: &Path, file: &str) -> Option<u64> {
    fs::read_to_string(data_dir.join(file)).ok()?.parse().ok()
}

async fn keep(core: Core, data_dir: PathBuf, age: Age, mut stop: Stop) {
    // A start can rewrite `node.toml`, so the first record cannot wait.
    save(&core, data_dir.clone(), age).await;
    let mut pause = SAVE_FIRST;
    while tokio::time::timeout(pause, stop.stopped()).await.is_err() {
        save(&core, data_dir.clone(), age).await;
        pause = SAVE_EVERY.min(2 * pause);
    }
    save(&core, data_dir, age).await;
}

async fn save(core: &Core, data_dir: PathBuf, (file, age): Age) {
    let now = clock::wall();
    let Ok(age_ms) = core.peek(|node| age(node, core.now())) else { return };
    let text = now.ms().saturating_sub(age_ms).to_string();
    let write = move || data_dir::write(&data_dir, file, text.as_bytes());
    if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
        tracing::debug!(%error, file, "cannot save the time of the last contact");
    }
}
