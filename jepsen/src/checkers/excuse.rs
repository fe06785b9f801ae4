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
    /// The same for a replica.
    StoppedReplica,
    /// Faults kept the node from the writers that it needs to serve.
    TooFewWriters,
    /// A jump of the node's clock ended its lease until the next probe.
    ClockJump,
    /// The machine was too busy for the node to renew its lease.
    OverloadedMachine,
    /// The harness was too slow to use a connection before the node closed it.
    StalledHarness,
    /// The node's clock was slow by more than the time since the grant's end.
    SlowClock,
    /// The writer's clock was fast by at least the excess of the grant's end.
    FastClock,
    /// The feed told the consumer to list again, and the listing covers the change.
    ListedAgain,
}

impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DestroyedDisk => "destroyed disks",
            Self::StrandedReplica => "stranded replicas",
            Self::StoppedWriter => "stopped writers",
            Self::StoppedReplica => "stopped replicas",
            Self::TooFewWriters => "too few writers",
            Self::ClockJump => "clock jumps",
            Self::OverloadedMachine => "an overloaded machine",
            Self::StalledHarness => "stalls of the harness",
            Self::SlowClock => "slow clocks",
            Self::FastClock => "fast clocks",
            Self::ListedAgain => "listings",
        })
    }
}
