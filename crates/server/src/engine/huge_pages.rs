//! The size of the pages that the process's memory grows by.
//!
//! The first access to a huge page waits until all of it is cleared, for tens of milliseconds on a
//! virtual machine. The state keeps growing while a member is away, so writes would wait for that
//! (`bench faults`). Huge pages also hold memory that a small state never uses. A node that loads a
//! large state, or catches up, is quicker with them (`bench catch-up`).
//!
//! **Must not know:** what is in the memory.

use std::{path::Path, time::Duration};

use store::Store;

use crate::{engine::handle::Core, runtime::shutdown::Stop};

/// How often it is looked at whether the node catches up.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The size of a snapshot, about 10,000 users, from which huge pages speed up the start.
const LARGE_SNAPSHOT_BYTES: u64 = 4 << 20;

/// Allows huge pages for the start only if the store has a large snapshot.
pub(crate) fn choose_for_start(store_dir: &Path) {
    // Opening the store reports any error.
    let newest = Store::newest_snapshot_of(store_dir).ok().flatten();
    allow_huge(newest.is_some_and(|reader| reader.info().bytes >= LARGE_SNAPSHOT_BYTES));
}

/// Has huge pages, where the system gives them, only while the node catches up; until told to stop.
pub(crate) async fn choose(core: Core, mut stop: Stop) {
    while let Ok(catches_up) = core.peek(|node| node.is_catching_up(core.now())) {
        allow_huge(catches_up);
        tokio::select! {
            () = stop.stopped() => return,
            () = core.rest(LOOK_EVERY) => {}
        }
    }
    stop.stopped().await;
}

/// Chooses for all that is touched from here on (`PR_SET_THP_DISABLE`).
fn allow_huge(allowed: bool) {
    tracing::trace!(allowed, "huge pages");
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(!allowed) {
        tracing::debug!(%error, "cannot configure huge pages");
    }
}
