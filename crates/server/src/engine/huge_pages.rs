//! The size of the pages that the process's memory grows by.
//!
//! Whoever touches a huge page first waits until all of it is cleared, for tens of milliseconds on
//! a virtual machine. The state grows all the time while a member is away, so that writers would
//! wait for that (`bench faults`). A node that loads its state, or catches up, is quicker with
//! them (`bench catch-up`).
//!
//! **Must not know:** what is in the memory.

use std::time::Duration;

use crate::{engine::handle::Core, runtime::shutdown::Stop};

/// How often it is looked at whether the node catches up.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Has huge pages, where the system gives them, only while the node catches up; until told to stop.
pub(crate) async fn choose(core: Core, mut stop: Stop) {
    while let Ok(catches_up) = core.peek(|node| node.is_catching_up(core.now())) {
        allow_huge(catches_up);
        tokio::select! {
            () = stop.stopped() => return,
            () = tokio::time::sleep(LOOK_EVERY) => {}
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
