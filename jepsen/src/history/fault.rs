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
    Delay,
    PacketLoss,
    KillOne,
    KillMajority,
    KillAll,
    Pause,
    Restart,
    ClockJump,
    PowerLossOne,
    PowerLossAll,
    FullDisk,
    FsyncError,
    BitFlip,
    DiskLoss,
    StaleWriter,
    StaleReplica,
    AddNode,
    RemoveNode,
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
            | ResetRing | ResetBridge | IsolateReplica | Delay | PacketLoss => Layer::Network,
            KillOne | KillMajority | KillAll | Pause | Restart | StopAll | MoveOne | MoveAll => {
                Layer::Process
            }
            ClockJump => Layer::Clock,
            PowerLossOne | PowerLossAll | FullDisk | FsyncError | BitFlip | DiskLoss
            | StaleWriter | StaleReplica => Layer::Disk,
            AddNode | RemoveNode | ReplaceWriter | EvictReplica => Layer::Membership,
            BackUp => Layer::Backup,
            RotateKek | RotateData | RotateSession | RotateCa => Layer::Keys,
        }
    }

    /// Whether the target may refuse writes until the fault is healed.
    pub(crate) fn stops_target(self) -> bool {
        !matches!(self.layer(), Layer::Network | Layer::Clock | Layer::Keys | Layer::Backup)
    }

    /// Whether the target's synced data is gone afterwards.
    pub(crate) fn destroys_data(self) -> bool {
        use Fault::*;
        matches!(
            self,
            BitFlip | DiskLoss | StaleWriter | StaleReplica | AddNode | RemoveNode | ReplaceWriter
        )
    }

    pub(crate) fn needs_loop_device(self) -> bool {
        matches!(self, Self::PowerLossOne | Self::PowerLossAll | Self::FullDisk | Self::FsyncError)
    }
}
