//! What was done in a run, in numbers.
//!
//! **Must not know:** what must hold.

use std::ops::AddAssign;

use serde::Serialize;

macro_rules! counts {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// What a run consisted of, or several.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
        pub struct Counts {
            $($(#[doc = $doc])* pub $name: u64,)*
        }

        impl AddAssign for Counts {
            fn add_assign(&mut self, other: Self) {
                $(self.$name += other.$name;)*
            }
        }
    };
}

counts! {
    /// Calls that were acknowledged.
    acknowledged,
    /// Waits that said yes.
    propagated,
    /// Replicas that waits reported as fenced.
    fenced,
    /// Transactions that were applied, on all nodes together.
    applied,
    /// Machines that died.
    crashes,
    /// Of them, those that left a part of a commit on the disk.
    torn,
    /// Times that a host got another release.
    installed,
    /// Times that a node found that it does not know what the cluster uses.
    outdated,
    /// Nodes that joined.
    joined,
    /// Nodes that were removed.
    removed,
    /// Replicas that left because they held transactions that every writer had lost.
    stranded,
    /// Barriers that were agreed on.
    barriers,
    /// Names that were claimed.
    claims,
    /// Snapshots that were taken.
    snapshots,
    /// Times that a log was trimmed.
    trims,
    /// Snapshots of peers that were joined.
    joins,
    /// Slots that were mended after damage.
    mended,
}
