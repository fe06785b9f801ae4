//! Judges the members and accounts whose admission raced a change of their creator's access. It
//! removes a member after a revocation, and confirms an account's root key after an unrelated edit.
//!
//! **Invariants.** Only the leader judges. It keeps a member's admission until no concurrent
//! revocation can arrive, so a later change of the creator's access removes no member.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use identity::{Admission, Issue, can_confirm_root_key};
use node::{Node, NodeState};
use tokio::time::{MissedTickBehavior, interval};
use wire::v1::{self, control_command::Command};

use super::removal::agree_without;
use crate::{
    cluster::{Cluster, control},
    runtime::{clock, shutdown::Stop},
};

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Judges recent joins and doubted root keys while this node leads, until told to stop.
pub(crate) async fn judge(cluster: Arc<Cluster>, mut stop: Stop) {
    let mut ticks = interval(LOOK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let rounds = async {
        loop {
            ticks.tick().await;
            if cluster.control.leader() != Some(cluster.local.node) {
                continue;
            }
            confirm_root_keys(&cluster).await;
            // The verdicts must rest on durable data.
            let Ok((verdicts, _)) = cluster.core.answer(verdicts).await else { continue };
            for (node, verdict) in verdicts {
                match verdict {
                    Admission::Open => {}
                    Admission::Confirmed => confirm(&cluster, node).await,
                    Admission::Revoked => remove(&cluster, node).await,
                }
            }
        }
    };
    tokio::select! {
        () = stop.stopped() => {}
        () = rounds => {}
    }
}

async fn confirm_root_keys(cluster: &Cluster) {
    let now = clock::wall();
    let due = cluster.core.peek(|own| {
        let accounts = own.accounts().0.keys().copied();
        accounts.filter(|it| can_confirm_root_key(own.identity(), *it, now)).collect::<Vec<_>>()
    });
    for account in due.unwrap_or_default() {
        let command = identity::Command::Issue(Box::new(Issue::FirstRootKey));
        match cluster.core.execute(cluster.own_call(account, command)).await {
            Ok(Ok(_)) => tracing::info!(%account, "confirmed a new account's doubted root key"),
            Ok(Err(refusal)) => {
                tracing::debug!(%account, %refusal, "cannot confirm a root key yet")
            }
            Err(_stopping) => return,
        }
    }
}

fn verdicts(own: &Node) -> Vec<(NodeId, Admission)> {
    let verdict = |(node, admission)| match own.control().node(node) {
        Some(entry) if entry.state != NodeState::Removed => {
            (node, Admission::of(own.identity(), admission))
        }
        Some(_) | None => (node, Admission::Confirmed),
    };
    own.control().admissions().map(verdict).collect()
}

async fn confirm(cluster: &Cluster, node: NodeId) {
    let command = Command::ForgetAdmission(v1::ForgetAdmission { node: node.0 });
    if let Err(error) = control::propose(&cluster.control, command).await {
        tracing::warn!(%node, %error, "cannot confirm a node's join");
    }
}

async fn remove(cluster: &Cluster, node: NodeId) {
    let result = match agree_without(cluster, node.0) {
        Ok(Ok(())) => {
            let command = Command::RemoveNode(v1::RemoveNode { node: node.0, epoch: 0 });
            let removed = control::propose(&cluster.control, command).await;
            removed.map(drop).map_err(|error| error.to_string())
        }
        Ok(Err(why)) => Err(why),
        Err(_stopping) => return,
    };
    cluster.core.metrics().alarms.inc();
    match result {
        Ok(()) => tracing::error!(
            %node,
            "alarm: removed a node whose join token was revoked concurrently; it may be hostile"
        ),
        Err(why) => tracing::error!(
            %node,
            why,
            "alarm: cannot remove a node whose join token was revoked concurrently"
        ),
    }
}
