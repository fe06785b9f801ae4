//! The scenarios. They differ in faults and node settings, and a few in their workloads.

use anyhow::{Context as _, Result};

use crate::{
    history::Fault::{self, *},
    run::Freshness,
};

pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) summary: &'static str,
    /// The faults of one step overlap. A step has at most one network fault, which comes first.
    pub(crate) steps: &'static [&'static [Fault]],
    pub(crate) freshness: Freshness,
    pub(crate) has_work: bool,
    pub(crate) has_removals: bool,
    pub(crate) has_decisions: bool,
    pub(crate) has_models: bool,
}

const LEASES: Freshness = Freshness::LeaseMs(3000);

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario::new("steady", "No faults", &[]),
    Scenario::new(
        "partitions",
        "Halves, one node, ring, bridge and one-way partitions that drop packets",
        &[&[DropHalves], &[DropOne], &[DropRing], &[DropBridge], &[DropOneWay]],
    ),
    Scenario::new(
        "resets",
        "Halves, one node, ring and bridge partitions that reset connections",
        &[&[ResetHalves], &[ResetOne], &[ResetRing], &[ResetBridge]],
    ),
    Scenario::new("delay", "20 to 150 ms of delay in each direction", &[&[Delay]]),
    Scenario::new("packet-loss", "10 to 40% packet loss", &[&[PacketLoss]]),
    Scenario::new(
        "black-hole",
        "Packets of over 1,400 bytes towards a writer or a replica vanish",
        &[&[BlackHoleWriter], &[BlackHoleReplica]],
    ),
    Scenario::new(
        "narrow-link",
        "A writer or a replica with a backlog receives 64 kbit/s, and then 512 to 1,024",
        &[&[NarrowWriter], &[NarrowReplica]],
    ),
    Scenario::new(
        "large-transactions",
        "A writer behind a narrow link gets one transaction of 500 kB",
        &[&[NarrowLarge]],
    ),
    Scenario::new(
        "greedy-client",
        "Another account takes every connection that a writer gives it",
        &[&[GreedyClient]],
    ),
    Scenario::new(
        "copied-replica",
        "A copy of a replica's directory starts, and the original is cut off",
        &[&[CopyReplica]],
    ),
    Scenario::new(
        "ordinary-work",
        "Administrators work and change each other, during a partition or a delay",
        &[&[DropHalves], &[Delay]],
    )
    .with_work(),
    Scenario::new(
        "removals",
        "Clients revoke without the grant's token, during a partition or a delay",
        &[&[DropHalves], &[Delay]],
    )
    .with_removals(),
    Scenario::new(
        "decisions",
        "An operator keeps and rejects doubted calls, during and after a partition",
        &[&[DropHalves], &[DropOneWay], &[DropHalves, KillOne]],
    )
    .with_decisions(),
    Scenario::new(
        "models",
        "Clients overwrite and delete through each prefix, during a partition or a delay",
        &[&[DropHalves], &[Delay]],
    )
    .with_models(),
    Scenario::new(
        "kill",
        "SIGKILL for one node, a majority of writers, or all nodes",
        &[&[KillOne], &[KillMajority], &[KillAll]],
    ),
    Scenario::new("pause", "SIGSTOP for one node", &[&[Pause]]),
    Scenario::new(
        "clock",
        "Clock jumps of up to 10 minutes, also during a partition",
        &[&[ClockJump], &[DropHalves, ClockJump]],
    ),
    Scenario::new(
        "power-loss",
        "Loss of unsynced data on one writer or on all nodes",
        &[&[DropHalves, PowerLossOne], &[PowerLossAll]],
    ),
    Scenario::new("full-disk", "A writer's disk fills up", &[&[FullDisk]]),
    Scenario::new(
        "frozen-disk",
        "The disk of the leader, a writer or a replica hangs, or all disks do so briefly",
        &[&[FreezeLeader], &[FreezeWriter], &[FreezeReplica], &[FreezeAll]],
    ),
    Scenario::new("fsync-errors", "fsync fails, then the node loses power", &[&[FsyncError]]),
    Scenario::new("bit-flips", "A node restarts with a flipped bit in its store", &[&[BitFlip]]),
    Scenario::new("disk-loss", "A node restarts with an empty disk", &[&[DiskLoss]]),
    Scenario::new(
        "stale-copy",
        "A writer or a replica restarts from an old copy of its directory",
        &[&[StaleWriter], &[StaleReplica]],
    ),
    Scenario::new(
        "membership",
        "Nodes join and are removed during a partition",
        &[&[DropOne, AddNode], &[DropOne, RemoveNode]],
    ),
    Scenario::new(
        "key-rotation",
        "Each key is rotated while one node is cut off; all nodes restart without the old keys",
        &[
            &[DropOne, RotateKek],
            &[DropOne, RotateData],
            &[DropOne, RotateSession],
            &[DropOne, RotateCa],
            &[KillAll],
        ],
    ),
    Scenario::new("rolling-restart", "SIGTERM and restart for each node in turn", &[&[Restart]]),
    Scenario::new("leases", "A replica with a short lease is cut off", &[&[IsolateReplica]])
        .with(LEASES),
    Scenario::new("staleness", "A replica with a staleness limit is cut off", &[&[IsolateReplica]])
        .with(Freshness::MaxStalenessMs(3000)),
    Scenario::new(
        "leader",
        "The Raft leader is killed, paused or cut off",
        &[&[KillLeader], &[PauseLeader], &[DropLeader]],
    ),
    Scenario::new(
        "majority",
        "Most or all writers are down for longer than a lease, and a replica restarts",
        &[&[KillMajority], &[KillWriters, RestartReplica]],
    ),
    Scenario::new(
        "removed-writer",
        "A writer is cut off, alone or with a replica, is removed, and keeps running",
        &[&[DropLeader, RemoveLiveWriter], &[DropRegion, RemoveLiveWriter]],
    ),
    Scenario::new("operator", "Rotate, back up, move, replace, evict and stop all", OPERATOR),
    Scenario::new(
        "archive",
        "Every disk is destroyed, and the cluster is restored from its archive in SeaweedFS",
        &[
            &[RotateKek],
            &[DropOne, ReplaceWriter],
            &[RotateData],
            &[BucketOutage],
            &[RotateSession],
            &[LoseAllDisks],
            &[DropOne, ReplaceWriter, RotateData, LoseAllDisks],
            &[DropOne, RotateKek, LoseAllDisks],
            &[RevokeSessions, BucketOutage, LoseAllDisks],
        ],
    ),
    Scenario::new("mixed", "Most faults, some overlapping, with short leases", MIXED)
        .with(LEASES)
        .with_work()
        .with_removals()
        .with_models(),
];

/// `--all` leaves it out, because it only combines two other scenarios.
const LONG: Scenario =
    Scenario::new("long", "All workloads, faults and operator steps", &ALL_STEPS)
        .with_work()
        .with_removals()
        .with_models();

const ALL_STEPS: [&[Fault]; MIXED.len() + OPERATOR.len()] = {
    let mut all: [&[Fault]; _] = [&[]; MIXED.len() + OPERATOR.len()];
    let (mixed, operator) = all.split_at_mut(MIXED.len());
    mixed.copy_from_slice(MIXED);
    operator.copy_from_slice(OPERATOR);
    all
};

const OPERATOR: &[&[Fault]] = &[
    &[RotateKek],
    &[RotateData],
    &[RotateSession],
    &[RotateCa],
    &[BackUp],
    &[MoveOne],
    &[MoveAll],
    &[ReplaceWriter],
    &[IsolateReplica, EvictReplica],
    &[StopAll],
];

const MIXED: &[&[Fault]] = &[
    &[DropHalves, ClockJump],
    &[DropHalves, PowerLossOne],
    &[DropOne, AddNode],
    &[DropOne, RemoveNode],
    &[DropLeader, RemoveLiveWriter],
    &[DropRegion, RemoveLiveWriter],
    &[DropRing],
    &[DropBridge, KillOne],
    &[DropOneWay],
    &[ResetHalves],
    &[ResetOne],
    &[ResetRing],
    &[ResetBridge],
    &[IsolateReplica],
    &[IsolateReplica, ClockJump],
    &[Delay, Pause],
    &[PacketLoss],
    &[BlackHoleWriter],
    &[BlackHoleReplica],
    &[NarrowWriter],
    &[NarrowReplica],
    &[KillLeader],
    &[PauseLeader],
    &[KillMajority],
    &[KillWriters, RestartReplica],
    &[KillAll],
    &[PowerLossAll],
    &[FullDisk],
    &[FreezeLeader],
    &[FreezeWriter],
    &[FreezeReplica],
    &[FreezeAll],
    &[FsyncError],
    &[BitFlip],
    &[DiskLoss],
    &[StaleWriter],
    &[StaleReplica],
    &[Restart],
];

impl Scenario {
    pub(crate) fn all() -> impl Iterator<Item = &'static Self> {
        SCENARIOS.iter().chain([&LONG])
    }

    pub(crate) fn named(name: &str) -> Result<&'static Self> {
        let found = Self::all().find(|scenario| scenario.name == name);
        found.with_context(|| format!("unknown scenario `{name}`; see `jepsen list`"))
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = Fault> {
        self.steps.iter().copied().flatten().copied()
    }

    pub(crate) fn needs_root(&self) -> bool {
        self.faults().any(|fault| {
            fault.needs_loop_device()
                || fault.clogs_link()
                || matches!(fault, PacketLoss | ClockJump)
        })
    }

    const fn new(
        name: &'static str,
        summary: &'static str,
        steps: &'static [&'static [Fault]],
    ) -> Self {
        let freshness = Freshness::DEFAULT;
        Self {
            name,
            summary,
            steps,
            freshness,
            has_work: false,
            has_removals: false,
            has_decisions: false,
            has_models: false,
        }
    }

    const fn with_work(self) -> Self {
        Self { has_work: true, ..self }
    }

    const fn with_decisions(self) -> Self {
        Self { has_decisions: true, ..self }
    }

    const fn with_removals(self) -> Self {
        Self { has_removals: true, ..self }
    }

    const fn with_models(self) -> Self {
        Self { has_models: true, ..self }
    }

    const fn with(self, freshness: Freshness) -> Self {
        Self { freshness, ..self }
    }
}
