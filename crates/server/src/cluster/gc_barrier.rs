//! Proposes garbage-collection barriers to Raft.
//!
//! **Must not know:** when a barrier is due ([`Duties::barrier`]), the data that nodes collect.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use node::Duties;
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
    let mut duties = Duties::default();
    loop {
        tokio::select! {
            () = stop.stopped() => return,
            _ = ticks.tick() => {}
        }
        let leader = cluster.control.leader().map(NodeId);
        let Ok(advance) = cluster.core.peek(|node| duties.barrier(node, leader)) else {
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
