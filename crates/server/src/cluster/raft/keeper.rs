//! The leader's task that applies the steps of [`members`] to Raft's configuration.
//!
//! **Invariants.** It looks again after each change of the roster, the leader or the configuration.
//! It follows the members' progress only while a step depends on that.

use std::{sync::Arc, time::Duration};

use openraft::{ChangeMembers, ServerState, async_runtime::WatchReceiver as _};
use tokio::sync::watch;

use super::{
    Local,
    members::{self, Configuration},
    network::Network,
    types::{ControlMachine, LogId, RaftId, RaftMetrics, RaftNode},
};

/// How long one step of a change of Raft's configuration may take before it is looked at again.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause after a refusal, which itself changes the metrics and would so cause the next attempt.
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Brings Raft's configuration in line with the roster while this node leads.
pub(super) async fn keep_members<M: ControlMachine>(
    local: Local<M>,
    network: Network,
    mut state: watch::Receiver<Arc<M>>,
    mut stopped: watch::Receiver<bool>,
) {
    let mut metrics = local.raft.metrics();
    loop {
        let rules = Arc::clone(&state.borrow_and_update());
        let (seen, configuration) = {
            let metrics = metrics.borrow_and_update();
            (leadership(&metrics), configuration(&metrics))
        };
        let (step, awaits_voter) = configuration.map_or((None, false), |now| {
            let roster = rules.members();
            (members::next_step(&roster, &now), members::awaits_voter(&roster, &now))
        });
        // The metrics change with each learner's reply, and each look visits every member.
        let follows_progress = step.is_some() || awaits_voter;
        if let Some(step) = step {
            tokio::select! {
                _ = stopped.changed() => return,
                () = take(step, &local, &network) => {}
            }
        }
        let raft_changed = async {
            metrics.changed().await?;
            metrics.wait_until(|now| follows_progress || leadership(now) != seen).await.map(drop)
        };
        tokio::select! {
            _ = stopped.changed() => return,
            changed = raft_changed => if changed.is_err() { return },
            changed = state.changed() => if changed.is_err() { return },
        }
    }
}

async fn take<M: ControlMachine>(
    step: ChangeMembers<RaftId, RaftNode>,
    local: &Local<M>,
    network: &Network,
) {
    // A leader that removes itself would leave the others to wait for an election.
    if let ChangeMembers::ReplaceAllVoters(voters) = &step
        && !voters.contains(&network.me)
        && local.hand_over(network).await
    {
        return;
    }
    let change = local.raft.change_membership(step.clone(), true);
    match tokio::time::timeout(STEP_TIMEOUT, change).await {
        Ok(Ok(_)) => tracing::info!(?step, "the control plane's members have changed"),
        Ok(Err(error)) => {
            tracing::debug!(%error, "retrying the membership change");
            tokio::time::sleep(RETRY_AFTER).await;
        }
        Err(_) => tracing::debug!("the membership change is slow; checking again"),
    }
}

/// Returns the term and the log id of Raft's configuration, if this node leads.
fn leadership(metrics: &RaftMetrics) -> Option<(u64, Option<LogId>)> {
    let leads = metrics.state == ServerState::Leader && metrics.replication.is_some();
    leads.then(|| (metrics.current_term, *metrics.membership_config.log_id()))
}

/// Raft's configuration, if this node leads.
pub(super) fn configuration(metrics: &RaftMetrics) -> Option<Configuration> {
    let replication = metrics.replication.as_ref()?;
    if metrics.state != ServerState::Leader {
        return None;
    }
    let membership = metrics.membership_config.membership();
    let matched =
        |(id, log_id): (&RaftId, &Option<LogId>)| log_id.map(|log_id| (*id, log_id.index));
    Some(Configuration {
        nodes: membership.nodes().map(|(id, node)| (*id, node.clone())).collect(),
        voters: membership.voter_ids().collect(),
        joint: membership.get_joint_config().len() > 1,
        matched: replication.iter().filter_map(matched).collect(),
        last_index: metrics.last_log_index.unwrap_or_default(),
    })
}
