//! The size of the pages that the process's memory grows by.
//!
//! Whoever touches a huge page first waits until all of it is cleared, for tens of milliseconds on
//! a virtual machine. The state grows all the time while a member is away, so that writers would
//! wait for that (`bench faults`). A node that loads its state, or catches up, is quicker with
//! them (`bench catch-up`).
//!
//! **Must not know:** what is in the memory.

/// Pages of memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pages {
    /// The processor's ordinary ones.
    Small,
    /// Transparent huge pages, where the system gives them.
    Huge,
}

/// Chooses for all that is touched from here on (`PR_SET_THP_DISABLE`).
pub(crate) fn grow_by(pages: Pages) {
    tracing::trace!(?pages, "memory grows by these");
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(pages == Pages::Small) {
        tracing::debug!(%error, "the size of pages stays");
    }
}
