//! Applies the preset to the configured accounts at an interval, while this node leads.
//!
//! **Invariants.** A run changes nothing unless every writer answers and agrees on the time. It
//! grants nothing, and keeps no grant alive that a concurrent revocation puts in doubt.

use std::{sync::Arc, time::Duration};

use aws_api::audit::event::Who;
use identity::RequestContext;
use model::AccountId;
use node::Node;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};
use wire::v1;

use super::{change, node_controls, plan};
use crate::{
    audit::record::{Action, Actor, Effect, Record},
    cluster::{Cluster, read_barrier},
    config::ComplianceSettings,
    service::{
        Call, Error,
        call::{Guard, WRIT},
        dispatch::REACH_WITHIN,
    },
};

/// Marks the schedule's audit records.
const USER_AGENT: &str = "writ-compliance-schedule";
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The longest pause after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(300);
const CLOCK_OFFSET_MS_MAX: u64 = 30_000;

/// Runs the schedule, if one is configured. A new leader starts with a run.
pub(crate) async fn run(guard: Arc<Guard>, settings: ComplianceSettings) {
    if settings.accounts.is_empty() {
        return;
    }
    let (cluster, every) = (&guard.cluster, Duration::from_secs(settings.every_s));
    let failing = &cluster.core.metrics().signals.compliance_failing;
    let (mut last, mut pause) = (Instant::now(), Duration::ZERO);
    while let Ok(serves) = cluster.serves() {
        if !serves || cluster.control.leader() != Some(cluster.local.node) {
            pause = Duration::ZERO;
            failing.set(0);
        } else if last.elapsed() >= pause {
            let mut has_failed = false;
            for account in settings.accounts.iter().filter_map(|id| id.parse().ok()) {
                if let Err(error) = recorded(&guard, &settings, account).await {
                    tracing::warn!(%account, error = error.api.message, "the preset failed");
                    has_failed = true;
                }
            }
            failing.set(has_failed.into());
            last = Instant::now();
            pause = if has_failed { every.min(RETRY_AFTER) } else { every };
        }
        sleep(LOOK_EVERY).await;
    }
}

async fn recorded(
    guard: &Arc<Guard>,
    settings: &ComplianceSettings,
    account: AccountId,
) -> Result<(), Error> {
    if !guard.cluster.core.peek(|node| node.accounts().0.contains_key(&account))? {
        return Err(Error::precondition("the account does not exist"));
    }
    let request = &RequestContext { user_agent: USER_AGENT.to_owned(), ..Default::default() };
    let call = Call::by(guard, &guard.cluster.as_node(account), request);
    let (name, parameters) = ("ApplyCompliancePreset", json!({ "dryRun": false }));
    let action = Action::Named { service: WRIT, name, parameters, protocol: None };
    let (actor, request_id) = (Actor::Outsider(account, Who::Operator), &call.request_id);
    let recording =
        guard.begin(Record { actor, action, request, request_id }, Effect::Change).await?;
    let result = apply(&call, settings).await;
    guard.end(recording, result.as_ref().err().map(|error| &error.api)).await;
    result
}

async fn apply(call: &Call, settings: &ComplianceSettings) -> Result<(), Error> {
    let cluster = &call.guard.cluster;
    let mut changes = plan(call).await?;
    changes.retain(|change| change.parameters.is_ok() && !settings.exempts(&change.resource));
    if changes.is_empty() {
        return Ok(());
    }
    check_clocks(&call.guard).await?;
    settle(cluster).await?;
    let mut failed = 0;
    for change in changes {
        if change::make(call.another(), change).await.is_ok() {
            cluster.core.metrics().signals.compliance_changes.inc();
        } else {
            failed += 1;
        }
    }
    if failed > 0 {
        return Err(Error::precondition(format!("{failed} changes failed: see the audit trail")));
    }
    Ok(())
}

/// Fails unless every writer agrees on the time. A clock that is months ahead would make every
/// credential look unused.
pub(in crate::service) async fn check_clocks(guard: &Guard) -> Result<(), Error> {
    let writers = guard.cluster.core.peek(|node| node.control().writers().cloned().collect())?;
    for writer in node_controls::ask_all(guard, &v1::NodeControls::default(), writers).await {
        if writer.controls.is_none() || writer.clock_offset_ms > CLOCK_OFFSET_MS_MAX {
            let node = writer.node;
            return Err(Error::unavailable(format!("node {node} does not confirm the time")));
        }
    }
    Ok(())
}

/// Waits until this node has every write that is concurrent with those that the plan read. The new
/// password policy copies the old one, whose author another writer may have just revoked.
async fn settle(cluster: &Cluster) -> Result<(), Error> {
    let read = cluster.core.peek(|node| node.vector().clone())?;
    let is_at_writers = |node: &Node| {
        let (members, writers) = (node.status(cluster.core.now()), node.other_writers());
        let mut others = members.iter().filter(|member| writers.contains(&&member.entry));
        others.all(|writer| crdt::dominates(&writer.visible, &read))
    };
    let arrived = timeout(REACH_WITHIN, cluster.core.until(is_at_writers)).await;
    arrived.map_err(|_| Error::unavailable("another writer is behind"))??;
    read_barrier::reached(cluster, REACH_WITHIN).await.map(drop).map_err(Error::unavailable)
}
