//! The size of the pages that the process's memory grows by, and the return of freed memory.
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

const OWN_PAGE_BYTES: usize = 1 << 20;

/// Has huge pages, where the system gives them, only while the node catches up; until told to stop.
pub(crate) async fn choose(core: Core, mut stop: Stop) {
    while let Ok(catches_up) = core.peek(|node| node.is_catching_up(core.now())) {
        allow_huge(catches_up);
        return_freed_memory();
        tokio::select! {
            () = stop.stopped() => return,
            () = tokio::time::sleep(LOOK_EVERY) => {}
        }
    }
    stop.stopped().await;
}

/// mimalloc returns freed memory to the system only while it frees another of its own pages, so an
/// idle node would keep the buffers of its start or of a snapshot. This block has its own page.
fn return_freed_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(OWN_PAGE_BYTES)));
}

/// Chooses for all that is touched from here on (`PR_SET_THP_DISABLE`).
fn allow_huge(allowed: bool) {
    tracing::trace!(allowed, "huge pages");
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(!allowed) {
        tracing::debug!(%error, "cannot configure huge pages");
    }
}
