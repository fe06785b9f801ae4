//! The program in which a node runs.

use model::AccountId;

use crate::runtime::panics::{self, Panics};

/// Decides which parts of the process a node may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Host {
    /// The node owns the process.
    Process,
    /// The node is a throwaway copy in the process of `writ dev run`.
    Copy,
    /// An application embeds the node. The node leaves the signals, the panic hook, the limit on
    /// open files, the page size and systemd alone, and has no HTTP listener.
    Application {
        /// The account that owns the application's resources.
        account: AccountId,
        /// True if the node serves `listen.ops`.
        has_ops: bool,
    },
}

impl Host {
    /// Watches for panics, unless the hook belongs to an application.
    pub(super) fn panics(self) -> Panics {
        if self == Self::Process { panics::watch() } else { Panics::unwatched() }
    }
}
