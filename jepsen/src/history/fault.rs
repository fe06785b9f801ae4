//! The kinds of fault, and the properties of each that checkers rely on.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Fault {
    DropHalves,
    DropOne,
    DropRing,
    DropBridge,
    DropOneWay,
    ResetHalves,
    ResetOne,
    ResetRing,
    ResetBridge,
    IsolateReplica,
    DropLeader,
    DropRegion,
    Delay,
    PacketLoss,
    BlackHoleWriter,
    BlackHoleReplica,
    NarrowWriter,
    NarrowReplica,
    /// The backlog is one transaction.
    NarrowLarge,
    GreedyClient,
    KillOne,
    KillLeader,
    KillMajority,
    KillWriters,
    KillAll,
    Pause,
    PauseLeader,
    Restart,
    RestartReplica,
    ClockJump,
    PowerLossOne,
    PowerLossAll,
    FullDisk,
    FreezeLeader,
    FreezeWriter,
    FreezeReplica,
    /// Too short to count as a stall.
    FreezeAll,
    FsyncError,
    BitFlip,
    DiskLoss,
    StaleWriter,
    StaleReplica,
    CopyReplica,
    AddNode,
    RemoveNode,
    RemoveLiveWriter,
    RotateKek,
    RotateData,
    RotateSession,
    RotateCa,
    BackUp,
    MoveOne,
    MoveAll,
    ReplaceWriter,
    EvictReplica,
    StopAll,
    RevokeSessions,
    BucketOutage,
    LoseAllDisks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Layer {
    Network,
    Process,
    Clock,
    Disk,
    Membership,
    Keys,
    Backup,
}

impl Fault {
    pub(crate) fn layer(self) -> Layer {
        use Fault::*;
        match self {
            DropHalves | DropOne | DropRing | DropBridge | DropOneWay | ResetHalves | ResetOne
            | ResetRing | ResetBridge | IsolateReplica | DropLeader | DropRegion | Delay
            | PacketLoss | BlackHoleWriter | BlackHoleReplica | NarrowWriter | NarrowReplica
            | NarrowLarge | GreedyClient => Layer::Network,
            KillOne | KillLeader | KillMajority | KillWriters | KillAll | Pause | PauseLeader
            | Restart | RestartReplica | StopAll | MoveOne | MoveAll => Layer::Process,
            ClockJump => Layer::Clock,
            PowerLossOne | PowerLossAll | FullDisk | FsyncError | BitFlip | DiskLoss
            | StaleWriter | StaleReplica | LoseAllDisks | FreezeLeader | FreezeWriter
            | FreezeReplica | FreezeAll => Layer::Disk,
            AddNode | RemoveNode | RemoveLiveWriter | ReplaceWriter | EvictReplica
            | CopyReplica => Layer::Membership,
            BackUp | BucketOutage => Layer::Backup,
            RotateKek | RotateData | RotateSession | RotateCa | RevokeSessions => Layer::Keys,
        }
    }

    /// Whether the target may refuse calls until the fault is healed.
    pub(crate) fn stops_target(self) -> bool {
        !matches!(self.layer(), Layer::Network | Layer::Clock | Layer::Keys | Layer::Backup)
            && self != Self::FreezeAll
    }

    /// Whether the target certainly sends nothing while the fault is in force.
    pub(crate) fn halts_target(self) -> bool {
        self.layer() == Layer::Process && self != Self::RestartReplica
            || matches!(self, Self::PowerLossOne | Self::PowerLossAll | Self::DiskLoss)
            || self == Self::LoseAllDisks
    }

    /// Whether the targets hear from no other node.
    pub(crate) fn isolates_targets(self) -> bool {
        use Fault::*;
        matches!(self, DropOne | DropOneWay | ResetOne | IsolateReplica | DropLeader | DropRegion)
    }

    /// Whether the fault keeps all news from one node of any role.
    pub(crate) fn isolates_any_node(self) -> bool {
        matches!(self, Self::DropOne | Self::DropOneWay | Self::ResetOne)
    }

    /// Whether the target keeps its connections, but transactions reach it slowly or never.
    pub(crate) fn clogs_link(self) -> bool {
        use Fault::*;
        matches!(
            self,
            BlackHoleWriter | BlackHoleReplica | NarrowWriter | NarrowReplica | NarrowLarge
        )
    }

    pub(crate) fn narrows_link(self) -> bool {
        matches!(self, Self::NarrowWriter | Self::NarrowReplica | Self::NarrowLarge)
    }

    /// Whether the fault starts a process on a host beyond the cluster's own.
    pub(crate) fn needs_spares(self) -> bool {
        matches!(self, Self::AddNode | Self::CopyReplica)
    }

    pub(crate) fn freezes_disk(self) -> bool {
        use Fault::*;
        matches!(self, FreezeLeader | FreezeWriter | FreezeReplica | FreezeAll)
    }

    pub(crate) fn aims_at_leader(self) -> bool {
        matches!(self, Self::DropLeader | Self::KillLeader | Self::PauseLeader | Self::FreezeLeader)
    }

    /// Whether the fault always lasts longer than a lease or a staleness limit.
    pub(crate) fn outlasts_limit(self) -> bool {
        use Fault::*;
        self.aims_at_leader()
            || matches!(self, IsolateReplica | DropHalves | DropRegion | KillMajority | KillWriters)
            || matches!(self, EvictReplica | RemoveLiveWriter)
    }

    /// Whether the target's synced data is gone afterwards.
    pub(crate) fn destroys_data(self) -> bool {
        use Fault::*;
        matches!(self, BitFlip | DiskLoss | StaleWriter | StaleReplica | LoseAllDisks)
            || matches!(self, AddNode | RemoveNode | RemoveLiveWriter | ReplaceWriter | CopyReplica)
    }

    pub(crate) fn needs_loop_device(self) -> bool {
        matches!(self, Self::PowerLossOne | Self::PowerLossAll | Self::FullDisk | Self::FsyncError)
            || self.freezes_disk()
    }
}
