//! What all members have is agreed to be stable, so that every node can forget what only
//! concurrency needed.
//!
//! **Invariants.** Only the leader proposes, and only what every member has said itself.
//!
//! **Must not know:** what is forgotten.

use std::{sync::Arc, time::Duration};

use crdt::VersionVector;
use tokio::time::{MissedTickBehavior, interval};
use wire::v1::{ControlRefusal, control_command::Command};

use crate::{
    cluster::{
        Cluster,
        control::{self, CommandError},
    },
    runtime::shutdown::Stop,
};

/// How often the members' progress is looked at. Each barrier is an entry of Raft's log; what
/// becomes stable meanwhile is one barrier.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// Has barriers agreed on while this node leads, until told to stop.
pub async fn agree(cluster: Arc<Cluster>, mut stop: Stop) {
    let mut ticks = interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut waiting = VersionVector::new();
    loop {
        tokio::select! {
            () = stop.stopped() => return,
            _ = ticks.tick() => {}
        }
        if cluster.control.leader() != Some(cluster.local.node) {
            continue;
        }
        let Ok(advance) = cluster.core.peek(|node| node.barrier_to_propose(&mut waiting)) else {
            return stop.stopped().await;
        };
        let Some(advance) = advance else { continue };
        let agreed = control::propose(&cluster.control, Command::AdvanceBarrier(advance));
        let agreed = tokio::select! {
            () = stop.stopped() => return,
            agreed = agreed => agreed,
        };
        match agreed {
            // Of another roster: the next look is at that one.
            Ok(_) | Err(CommandError::Refused(ControlRefusal::RosterChanged)) => {}
            Err(error) => tracing::warn!(%error, "cannot advance the garbage-collection barrier"),
        }
    }
}
