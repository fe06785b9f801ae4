//! The time of this writer's newest backup, for `writ doctor`.

use std::path::Path;

use tokio::task::spawn_blocking;

use crate::{cluster::Cluster, engine::data_dir};

/// Holds the time of the last backup that a client downloaded, in milliseconds since 1970.
const FILE: &str = "last-backup";

/// Records a backup that a client has downloaded.
pub(crate) async fn record_download(cluster: &Cluster, created_ms: u64) {
    let (directory, text) = (cluster.data_dir.clone(), created_ms.to_string());
    let write = move || data_dir::write(&directory, FILE, text.as_bytes());
    if let Ok(Err(error)) = spawn_blocking(write).await {
        tracing::warn!(%error, "cannot record the time of a backup");
    }
}

/// Returns the time of the newest downloaded backup, or 0. Blocks.
pub(crate) fn download_ms(data_dir: &Path) -> u64 {
    std::fs::read_to_string(data_dir.join(FILE)).unwrap_or_default().parse().unwrap_or_default()
}
