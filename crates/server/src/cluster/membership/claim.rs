//! Lets a process take its node over after a reboot or a move, and refuses it if it is a copy.
//!
//! **Invariants.** A writer asks for a rival before it starts Raft, because two voters with one id
//! break Raft's guarantees. The question protects a running node. Waits do not rely on it.
//!
//! **Must not know:** how waits cover an earlier incarnation.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use crdt::NodeId;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use node::{Claim, ControlState, Incarnation, Input, Node};
use rpc::{
    client::{ServerName, Target, Trust, connect},
    node_tls::NodeTls,
    v1::peer_client::PeerClient,
};
use tokio::time::{Instant, sleep, timeout};
use wire::v1::{self, ControlRefusal, control_command::Command};

use super::{MembershipError, fence};
use crate::{
    cluster::{
        Cluster,
        control::{self, CommandError},
    },
    config::Role,
    engine::{
        data_dir::{DataDirError, LocalNode},
        handle::Stopping,
        lineage::Lineage,
    },
};

const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);
const LISTEN_EVERY: Duration = Duration::from_millis(20);
/// The time for which `writ doctor` names a refused copy.
const NAMED_FOR: Duration = Duration::from_secs(600);

/// The nodes of which this writer has refused a copy, with the time and the copy's address.
#[derive(Default)]
pub(crate) struct Refused(Mutex<BTreeMap<NodeId, (Instant, String)>>);

fn question(lineage: &Lineage, local: &LocalNode, node: &Node) -> v1::StandingRequest {
    let is_moved_writer = local.role == Role::Writer && !lineage.is_in_place();
    let own_seq = is_moved_writer.then(|| node.vector().get(&node.id()));
    v1::StandingRequest { incarnation: lineage.own().0, is_claim: true, own_seq }
}

/// Returns `None` if no writer answers.
async fn has_rival(
    writers: impl Iterator<Item = Target>,
    question: v1::StandingRequest,
    within: Duration,
) -> Option<bool> {
    let ask = async |writer: Target| {
        let reply = PeerClient::new(connect(&writer).await.ok()?).standing(question).await;
        Some(reply.ok()?.into_inner().has_rival)
    };
    let mut replies: FuturesUnordered<_> = writers.map(|it| timeout(within, ask(it))).collect();
    let mut verdict = None;
    while let Some(reply) = replies.next().await.filter(|_| verdict != Some(true)) {
        verdict = verdict.max(reply.ok().flatten());
    }
    verdict
}

/// Asks the writers of a saved control state, and so also a running original of this writer.
///
/// # Errors
/// [`MembershipError::Copy`] if one of them knows of a rival.
pub(crate) async fn check_before_raft(
    (lineage, local, node): (&Lineage, &LocalNode, &Node),
    (control, tls): (&ControlState, NodeTls),
    (data_dir, within): (&Path, Duration),
) -> Result<(), MembershipError> {
    let writers = control.writers().map(|writer| Target {
        address: writer.grpc_address.clone(),
        trust: Trust::Member(tls.clone()),
        name: ServerName::Node { node: writer.node.0, cluster_id: local.cluster_id.clone() },
        identity: None,
    });
    if has_rival(writers, question(lineage, local, node), within).await == Some(true) {
        Lineage::note_rival(data_dir)?;
        return Err(MembershipError::Copy(local.node));
    }
    Ok(())
}

/// Has Raft record this process's incarnation, if it is a new one.
///
/// # Errors
/// [`MembershipError::Copy`] if another process is this node. A replica that `joins_again` then
/// does so at its next start.
pub(crate) async fn claim(cluster: Arc<Cluster>, joins_again: bool) -> Result<(), MembershipError> {
    if !cluster.lineage.is_recorded() {
        match take_over(&cluster).await {
            Ok(true) => save(&cluster, Lineage::note_recorded).await?,
            Ok(false) => {
                let refusal = MembershipError::Copy(cluster.local.node);
                save(&cluster, Lineage::note_rival).await?;
                if joins_again {
                    fence::save(cluster.data_dir.clone(), refusal.to_string()).await?;
                }
                return Err(refusal);
            }
            Err(Stopping) => {}
        }
    }
    std::future::pending().await
}

async fn save(
    cluster: &Cluster,
    note: fn(&Path) -> Result<(), DataDirError>,
) -> Result<(), MembershipError> {
    let data_dir = cluster.data_dir.clone();
    Ok(tokio::task::spawn_blocking(move || note(&data_dir)).await??)
}

/// Returns false if there is a rival.
async fn take_over(cluster: &Cluster) -> Result<bool, Stopping> {
    let Cluster { core, lineage, local, .. } = cluster;
    let within = cluster.control.call_timeout();
    let ask = async || {
        let question = core.peek(|node| question(lineage, local, node))?;
        let rules = cluster.rules();
        let others = rules.0.writers().filter(|writer| writer.node.0 != local.node);
        let others = others.map(|it| cluster.target(it.node, it.grpc_address.clone()));
        Ok::<_, Stopping>(has_rival(others, question, within).await)
    };
    core.until(|node| node.control().node(node.id()).is_some()).await?;
    for attempt in 0_u64.. {
        // A writer has asked before it started Raft.
        let verdict = if (attempt, local.role) == (0, Role::Writer) { None } else { ask().await? };
        if verdict == Some(true) {
            return Ok(false);
        }
        let is_recorded_later = !cluster.rules().0.records_incarnations();
        if is_recorded_later || lineage.is_in_place() && (attempt > 0 || verdict.is_none()) {
            core.input(Input::Claimed(Claim::Presumed)).await?;
        } else if attempt == 1 {
            tracing::warn!(
                "this data directory was moved or copied: the node serves once a majority of the \
                 writers has recorded its new place"
            );
        }
        if is_recorded_later {
            core.until(|node| node.control().records_incarnations()).await?;
            continue;
        }
        let command = Command::TakeOver(lineage.take_over(local.node));
        match timeout(within, control::propose_again(&cluster.control, command)).await {
            Ok(Ok(_)) => break,
            // The question lets the writers name this copy.
            Ok(Err(CommandError::Refused(ControlRefusal::Superseded))) => {
                return ask().await.map(|_| false);
            }
            Ok(Err(_)) => sleep(ASK_AGAIN_AFTER).await,
            Err(_elapsed) => {}
        }
    }
    tracing::info!("recorded this node's new incarnation");
    core.input(Input::Claimed(Claim::Accepted)).await?;
    core.until(Node::is_recorded).await.map(|()| true)
}

/// Answers whether another process has the place of the process that asks as `asker`.
pub(crate) async fn finds_rival(
    cluster: &Cluster,
    (asker, address): (NodeId, String),
    question: v1::StandingRequest,
) -> Result<bool, Stopping> {
    let (core, incarnation) = (&cluster.core, Incarnation(question.incarnation));
    let is_known = core.peek(|node| {
        let has_more = question.own_seq.is_some_and(|seq| node.vector().get(&asker) > seq);
        let is_original = asker == node.id() && incarnation != cluster.lineage.own();
        node.is_superseded(asker, incarnation) || has_more || is_original
    })?;
    // A stream outlives its machine by some seconds, so only a new frame proves that a rival runs.
    let listen = async {
        let heard_ms = || core.peek(|node| node.rival_heard_ms(asker, incarnation)).ok()?;
        let first_ms = heard_ms()?;
        while heard_ms()? == first_ms {
            sleep(LISTEN_EVERY).await;
        }
        Some(())
    };
    let within = cluster.control.call_timeout() * 2 / 3;
    let is_found = is_known || question.is_claim && timeout(within, listen).await == Ok(Some(()));
    if is_found && question.is_claim {
        tracing::warn!(node = asker.0, address, "refused a copy of a node's data directory");
        let mut refused = cluster.refused_copies.0.lock().unwrap_or_else(PoisonError::into_inner);
        refused.insert(asker, (Instant::now(), address));
    }
    Ok(is_found)
}

pub(crate) fn faults(cluster: &Cluster) -> Vec<v1::NodeFault> {
    let mut refused = cluster.refused_copies.0.lock().unwrap_or_else(PoisonError::into_inner);
    refused.retain(|_, (at, _)| at.elapsed() < NAMED_FOR);
    let fault = |(node, (_, address)): (&NodeId, &(Instant, String))| v1::NodeFault {
        check: "members".to_owned(),
        text: format!("it refused a copy of the data directory of node {node}, from {address}"),
        remedy: "start each further node with an empty data directory".to_owned(),
        is_warning: true,
    };
    refused.iter().map(fault).collect()
}
