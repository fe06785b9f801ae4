//! The reasons to accept an apparent violation. Each needs evidence in the history.

use std::fmt;

use serde::Serialize;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Excuse {
    /// A fault destroyed the data on which the promise depends.
    DestroyedDisk,
    /// A replica joined again, without a write that the writers had lost.
    StrandedReplica,
    /// A fault targeted the writer's process, disk or membership.
    StoppedWriter,
    /// The harness was too slow to use a connection before the node closed it.
    StalledHarness,
}

impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DestroyedDisk => "destroyed disks",
            Self::StrandedReplica => "stranded replicas",
            Self::StoppedWriter => "stopped writers",
            Self::StalledHarness => "stalls of the harness",
        })
    }
}
