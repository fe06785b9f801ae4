//! The size of the pages that the process's memory grows by.
//!
//! Whoever touches a huge page first waits until all of it is cleared, for tens of milliseconds on
//! a virtual machine. The state grows all the time while a member is away, so that writers would
//! wait for that (`bench faults`). A node that loads its state is quicker with them.
//!
//! **Must not know:** what is in the memory.

/// Gives up transparent huge pages for all that is touched from here on (`PR_SET_THP_DISABLE`).
pub(crate) fn grow_by_small_ones() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "huge pages stay in use");
    }
}
