//! Reads the node's readiness conditions and gauges for the operations listener.

use std::time::Duration;

use store::StoreHandle;

use super::Condition;
use crate::{
    audit::Audit,
    cluster::Cluster,
    engine::{handle::NoAnswer, vitals::Stall},
    observability::metrics::{Metrics, Peer},
};

pub(crate) fn conditions(
    cluster: &Cluster,
    audit: Option<&Audit>,
    store: &StoreHandle,
) -> Vec<Condition> {
    let rotation = cluster.core.vitals().rotation();
    // The other conditions need the node's lock.
    if rotation.stall.is_some() {
        return vec![progress(rotation.stall)];
    }
    let missing = |missing: bool, why: &str| missing.then(|| why.to_owned());
    let poisoned = missing(store.poisoned(), "the store failed");
    let failing = audit.is_some_and(Audit::is_failing);
    let is_stranded = cluster.core.peek(node::Node::is_stranded).unwrap_or(false);
    let is_unrecorded = cluster.core.peek(|node| !node.acts_as_node()).unwrap_or(false);
    let below_floor = cluster.core.peek(|node| node.control().check_floor().err()).ok().flatten();
    let (control, member, state) = match cluster.core.peek(|node| {
        let own = node.control().node(node.id());
        let unknown = node.control().cluster_id().is_empty();
        let (mending, outdated) = (node.is_mending(), node.is_outdated());
        let state = own.map(|entry| (entry.state, node.is_newcomer()));
        (unknown, state, node.fenced(), mending, outdated)
    }) {
        Err(stopping) => {
            let why = Some(stopping.to_string());
            (why.clone(), why.clone(), why)
        }
        Ok((unknown, state, fence, mending, outdated)) => {
            let member = match state {
                _ if fence.is_some() => fence.map(|fence| fence.to_string()),
                _ if is_stranded => Some("stranded: join as a new node".to_owned()),
                _ if outdated => Some("below the cluster's feature level: upgrade".to_owned()),
                _ if below_floor.is_some() => below_floor.map(|cause| cause.to_string()),
                Some(_) if is_unrecorded => Some(NoAnswer::Unrecorded.to_string()),
                Some((node::NodeState::Active, false)) => None,
                Some((node::NodeState::Joining | node::NodeState::Active, _)) => {
                    Some("joining, not caught up".to_owned())
                }
                Some((node::NodeState::Removed, _)) => Some("removed from the cluster".to_owned()),
                None => Some("not a cluster member".to_owned()),
            };
            let control = missing(unknown, "the control plane's state has not arrived");
            (control, member, missing(mending, "differs from the majority, under repair"))
        }
    };
    let drained = "drained: `writ node drain --resume` puts the node back";
    vec![
        Condition { name: "store", missing: poisoned },
        Condition { name: "control", missing: control },
        Condition { name: "member", missing: member },
        Condition { name: "state", missing: state },
        Condition { name: "audit", missing: missing(failing, "audit journal writes fail") },
        Condition { name: "freshness", missing: why_stale(cluster) },
        progress(None),
        Condition { name: "rotation", missing: missing(rotation.is_drained, drained) },
    ]
}

pub(super) fn progress(stall: Option<Stall>) -> Condition {
    Condition { name: "progress", missing: stall.map(|stall| stall.to_string()) }
}

fn why_stale(cluster: &Cluster) -> Option<String> {
    let why = cluster.core.peek(|node| {
        if node.is_lease_unrecorded() {
            return Some("the control plane has not recorded the serving lease yet".to_owned());
        }
        cluster.core.check_freshness(node).err().map(|stale| stale.to_string())
    });
    let why = why.unwrap_or_else(|stopping| Some(stopping.to_string()))?;
    let cause = cluster.sightings.in_place_of_writers().map(|cause| format!("; {cause}"));
    Some(why + &cause.unwrap_or_default())
}

pub(crate) fn refresh_gauges(cluster: &Cluster, store: &StoreHandle) {
    let metrics = cluster.core.metrics();
    cluster.core.refresh_gauges();
    metrics.log_first.set(store.first_lsn());
    if let Some(newest) = store.snapshots().first() {
        metrics.snapshot_lsn.set(newest.lsn);
        metrics.snapshot_bytes.set(newest.bytes);
        metrics.snapshot_age.set(store.snapshot_age().unwrap_or_default().as_secs_f64());
    }
    let raft = cluster.control.metrics();
    metrics.raft_stalled.set(cluster.control.is_stalled().into());
    metrics.raft_term.set(raft.term);
    metrics.raft_leader.set(raft.leader.map_or(0, u64::from));
    metrics.raft_last.set(raft.last_index);
    metrics.raft_applied.set(raft.applied_index);
    metrics.raft_voters.set(u64::try_from(raft.voters.len()).unwrap_or(u64::MAX));
    let _stopping = cluster.core.peek(|node| refresh_peers(metrics, node, cluster.core.now()));
}

fn refresh_peers(metrics: &Metrics, node: &node::Node, now: model::Timestamp) {
    // A replica does not follow other replicas, and a series for each pair would be quadratic.
    let is_writer = node.control().node(node.id()).is_some_and(|it| it.role == node::Role::Writer);
    let mut others = if is_writer { node.status(now) } else { node.writers_status(now) };
    others.retain(|it| it.entry.node != node.id() && it.entry.state != node::NodeState::Removed);
    let (signals, current) = (&metrics.signals, others.iter().map(|it| it.entry.node.0).collect());
    let mut peers = signals.peers.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    for &peer in std::mem::replace(&mut *peers, current).difference(&peers) {
        for family in [&metrics.lag, &metrics.connected, &metrics.diverged, &signals.lagging] {
            family.remove(&Peer { peer });
        }
        metrics.silence.remove(&Peer { peer });
    }
    others.iter().for_each(|status| refresh_peer(metrics, status, node.is_lagging(status)));
    let replicas = others.iter().filter(|it| it.entry.role == node::Role::Replica);
    signals.replicas.set(replicas.clone().count() as u64);
    signals.replicas_connected.set(replicas.filter(|it| it.connected).count() as u64);
    let (running, waiting) = node.snapshot_transfers();
    signals.transfers.set(running as u64);
    signals.transfers_waiting.set(waiting as u64);
}

fn refresh_peer(metrics: &Metrics, status: &node::NodeStatus, is_lagging: bool) {
    let peer = Peer { peer: status.entry.node.0 };
    if is_lagging {
        metrics.signals.lagging.get_or_create(&peer).set(1);
    } else {
        metrics.signals.lagging.remove(&peer);
    }
    let silence = Duration::from_millis(status.heard_ms).as_secs_f64();
    let diverged = status.digest == node::DigestState::Different;
    metrics.lag.get_or_create(&peer).set(status.lag);
    metrics.connected.get_or_create(&peer).set(u64::from(status.connected));
    metrics.silence.get_or_create(&peer).set(silence);
    metrics.diverged.get_or_create(&peer).set(u64::from(diverged));
}
