//! Carries the writers' signed positions across a read replica's restart.
//!
//! **Invariants.** A crash leaves earlier positions, which only prove fewer rollbacks.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use wire::{Message as _, v1::SignedPositions};

use super::{data_dir, handle::Core};
use crate::runtime::shutdown::Stop;

const FILE: &str = "positions.pb";
/// Each save costs two syncs, which compete with those of the log.
const SAVE_EVERY: Duration = Duration::from_secs(1);

pub(crate) fn load(data_dir: &Path) -> SignedPositions {
    let bytes = fs::read(data_dir.join(FILE)).unwrap_or_default();
    SignedPositions::decode(bytes.as_slice()).unwrap_or_default()
}

/// Saves the positions soon after each change, and when the node stops.
pub(crate) async fn record(core: Core, data_dir: PathBuf, mut stop: Stop) {
    let mut saved = load(&data_dir);
    loop {
        let is_last = tokio::select! {
            () = stop.stopped() => true,
            () = core.rest(SAVE_EVERY) => false,
        };
        let changed =
            |node: &node::Node| Some(node.positions()).filter(|it| **it != saved).cloned();
        if let Ok(Some(positions)) = core.peek(changed) {
            let (path, bytes) = (data_dir.clone(), positions.encode_to_vec());
            let write = move || data_dir::write(&path, FILE, &bytes);
            if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
                tracing::debug!(%error, "cannot save the writers' positions");
            }
            saved = positions;
        }
        if is_last {
            return;
        }
    }
}
