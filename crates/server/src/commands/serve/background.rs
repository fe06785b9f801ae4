//! Starts the tasks that keep a node in its cluster and maintain its data directory.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use node::{ControlState, Fence, Input};
use store::StoreHandle;

use super::{Host, ServerError, last_copy};
use crate::{
    cluster::{
        Cluster, backup, fleet, gc_barrier, keys,
        membership::{
            MembershipError, activation, admission, claim, departure, drain, fence, lease,
            location, removal, replacement, unshared,
        },
        name_claims, profile, streams,
    },
    commands::dev_support::switch,
    config::{Config, Role},
    crypto::kek::Keks,
    engine::{huge_pages, last_contact, positions, scrub, snapshots},
    runtime::{shutdown::Stop, supervisor::Supervisor},
    service::status::disks,
};

pub(super) fn spawn(
    cluster: &Arc<Cluster>,
    kek: Option<Arc<Keks>>,
    config: &Config,
    store: &StoreHandle,
    stop: &Stop,
) -> Supervisor<ServerError> {
    let mut tasks = Supervisor::default();
    if let Some(kek) = kek.clone() {
        let source = backup::Source { cluster: Arc::clone(cluster), store: store.clone(), kek };
        let schedule = backup::schedule::run(source, config.backup.clone(), stop.clone());
        tasks.spawn("backups", done(schedule));
    }
    spawn_archive(&mut tasks, cluster, stop);
    if let Some(switch) = switch::listen(Arc::clone(cluster), store.clone(), stop.clone()) {
        tasks.spawn("development switch", done(switch));
    }
    spawn_key_rotation(&mut tasks, cluster, kek.as_ref(), stop);
    spawn_moves_and_departures(&mut tasks, cluster, config, stop);
    tasks.spawn("control feed", feed_control(Arc::clone(cluster), kek, stop.clone()));
    tasks.spawn("dialers", done(streams::dial_all(Arc::clone(cluster), stop.clone())));
    tasks.spawn("activation", done(activation::activate(Arc::clone(cluster), stop.clone())));
    tasks.spawn("stability", done(gc_barrier::agree(Arc::clone(cluster), stop.clone())));
    tasks.spawn("admissions", done(admission::judge(Arc::clone(cluster), stop.clone())));
    tasks.spawn("staying", done(drain::stay(Arc::clone(cluster), stop.clone())));
    tasks.spawn("names", done(name_claims::claim(Arc::clone(cluster), stop.clone())));
    tasks.spawn("lease", done(lease::record(Arc::clone(cluster), stop.clone())));
    let (settings, own_lease_ms) = (config.profile.clone(), config.checks.lease_ms);
    let followed = profile::follow(cluster.clone(), settings, own_lease_ms, stop.clone());
    tasks.spawn("profile", fallible(followed));
    tasks.spawn("stranding", done(replacement::leave_when_stranded(cluster.clone(), stop.clone())));
    let addresses = (config.grpc_address(), config.aws_address());
    tasks.spawn(
        "announcement",
        fallible(activation::announce(
            Arc::clone(cluster),
            config.data_dir.clone(),
            addresses,
            stop.clone(),
        )),
    );
    let settled = activation::settle(Arc::clone(cluster), config.data_dir.clone(), stop.clone());
    tasks.spawn("first catch-up", fallible(settled));
    if config.cluster.evict_after_s > 0 {
        let after = Duration::from_secs(config.cluster.evict_after_s);
        tasks.spawn("eviction", done(removal::evict(Arc::clone(cluster), after, stop.clone())));
    }
    if config.cluster.evict_replicas_after_s > 0 {
        let after = Duration::from_secs(config.cluster.evict_replicas_after_s);
        let evict =
            removal::evict_roles(cluster.clone(), &[node::Role::Replica], after, stop.clone());
        tasks.spawn("replica eviction", done(evict));
    }
    if !config.bootstrap.seeds.is_empty() {
        let seeds = config.bootstrap.seeds.clone();
        tasks.spawn(
            "seeds",
            fallible(replacement::watch_seeds(cluster.clone(), seeds, stop.clone())),
        );
    }
    tasks.spawn("membership", fallible(fence::ask(Arc::clone(cluster), stop.clone())));
    let taken =
        snapshots::take(cluster.core.clone(), store.clone(), config.snapshots, stop.clone());
    tasks.spawn("snapshots", async { taken.await.map_err(|_damaged| ServerError::Memory) });
    let kept = cluster.core.feed().clone().keep(cluster.core.clone(), stop.clone());
    tasks.spawn("journal of changes", done(kept));
    let every = Duration::from_secs(config.snapshots.check_every_s);
    let scrubbed = scrub::scrub(cluster.core.clone(), store.clone(), every, stop.clone());
    tasks.spawn("scrub", done(scrubbed));
    spawn_last_contact(&mut tasks, cluster, config, stop);
    tasks.spawn("disk space", until(stop.clone(), disks::watch(cluster.clone())));
    tasks.spawn("old stores", until(stop.clone(), last_copy::release(cluster.clone())));
    tasks
}

fn spawn_archive(tasks: &mut Supervisor<ServerError>, cluster: &Arc<Cluster>, stop: &Stop) {
    let Some(archive) = cluster.archive.clone() else { return };
    let (cluster, mut stop) = (cluster.clone(), stop.clone());
    tasks.spawn("archive", async move {
        tokio::select! {
            () = stop.stopped() => Ok(()),
            rollback = archive.run(&cluster) => {
                // The node must not answer while its clients drain.
                let _ended = cluster.core.stop().await;
                tracing::error!(%rollback, "the node stops serving");
                Err(rollback.into())
            }
        }
    });
}

fn spawn_last_contact(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Cluster,
    config: &Config,
    stop: &Stop,
) {
    let (core, data_dir) = (cluster.core.clone(), config.data_dir.clone());
    if config.checks.is_static {
        let level = last_contact::record_level(core.clone(), data_dir.clone(), stop.clone());
        tasks.spawn("last level", done(level));
    }
    if config.node.role == Role::Replica {
        tasks.spawn(
            "positions",
            done(positions::record(core.clone(), data_dir.clone(), stop.clone())),
        );
    }
    tasks.spawn("last contact", done(last_contact::record(core, data_dir, stop.clone())));
}

fn spawn_moves_and_departures(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Arc<Cluster>,
    config: &Config,
    stop: &Stop,
) {
    let seeds = [&config.bootstrap.seeds[..], &config.join.addresses].concat();
    let search = location::search(cluster.clone(), config.grpc_address(), seeds);
    tasks.spawn("moved writers", until(stop.clone(), search));
    let warn = location::warn_if_unreached(cluster.clone(), config.grpc_address());
    tasks.spawn("reachability", until(stop.clone(), warn));
    if config.node.role == Role::Writer {
        tasks.spawn("followers", until(stop.clone(), fleet::publish(cluster.clone())));
        tasks.spawn("departures", until(stop.clone(), departure::expire(cluster.clone())));
        tasks.spawn("unshared writes", until(stop.clone(), unshared::saved::keep(cluster.clone())));
        tasks.spawn("pruning", until(stop.clone(), departure::prune(cluster.clone())));
    }
}

/// Starts the tasks that differ in an embedded node. A fence ends such a node, as it does a replica
/// that can join again or is forked.
pub(super) fn spawn_for_host(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Arc<Cluster>,
    (config, host): (&Config, Host),
    stop: &Stop,
) {
    if host == Host::Process {
        tasks.spawn("pages", done(huge_pages::choose(cluster.core.clone(), stop.clone())));
    }
    let (cluster, data_dir, stop) = (cluster.clone(), config.data_dir.clone(), stop.clone());
    let can_join_again = config.node.role == Role::Replica && !config.bootstrap.seeds.is_empty();
    let (claim, mut stopping) = (claim::claim(cluster.clone(), can_join_again), stop.clone());
    tasks.spawn("claim", async move {
        tokio::select! {
            () = stopping.stopped() => Ok(()),
            refused = claim => Ok(refused?),
        }
    });
    tasks.spawn("fence", async move {
        if fence::next(&cluster.core, stop.clone()).await == Some(Fence::Forked) {
            return last_copy::record_fork(&cluster, stop).await;
        }
        if !can_join_again && host == Host::Process {
            return Ok(fence::remember(cluster, data_dir, stop).await?);
        }
        let exit = replacement::exit_when_removed(cluster.core.clone(), data_dir, stop).await;
        if matches!(exit, Err(MembershipError::Removed)) {
            departure::report_stop(&cluster).await;
        }
        Ok(exit?)
    });
}

fn spawn_key_rotation(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Arc<Cluster>,
    keks: Option<&Arc<Keks>>,
    stop: &Stop,
) {
    tasks.spawn("raft compaction", until(stop.clone(), keys::follow::compact(cluster.clone())));
    let Some(keks) = keks else { return };
    let confirm = keys::follow::confirm(cluster.clone(), keks.clone());
    tasks.spawn("key reports", until(stop.clone(), confirm));
    tasks
        .spawn("key rotation", until(stop.clone(), keys::lead::run(cluster.clone(), keks.clone())));
}

/// Cancels an endless task at shutdown.
pub(super) async fn until(
    mut stop: Stop,
    task: impl Future<Output = ()>,
) -> Result<(), ServerError> {
    tokio::select! {
        () = stop.stopped() => Ok(()),
        () = task => Ok(()),
    }
}

async fn fallible<E: Into<ServerError>>(
    task: impl Future<Output = Result<(), E>>,
) -> Result<(), ServerError> {
    task.await.map_err(Into::into)
}

pub(super) async fn done(task: impl Future<Output = ()>) -> Result<(), ServerError> {
    task.await;
    Ok(())
}

/// Tells the node each state that Raft agrees on, with its keys opened.
async fn feed_control(
    cluster: Arc<Cluster>,
    kek: Option<Arc<Keks>>,
    mut stop: Stop,
) -> Result<(), ServerError> {
    let mut state = cluster.control.watch();
    loop {
        let rules = Arc::clone(&state.borrow_and_update());
        if !rules.0.cluster_id().is_empty() {
            let data_keys = open_keys(kek.as_deref(), &rules.0, NodeId(cluster.local.node));
            let data_keys = data_keys.map_err(ServerError::Keys)?;
            let input = Input::SharedControl { state: Box::new(rules.0.clone()), data_keys };
            if cluster.core.input(input).await.is_err() {
                // The node's task has ended: `run` reports the reason.
                stop.stopped().await;
                return Ok(());
            }
        }
        tokio::select! {
            () = stop.stopped() => return Ok(()),
            changed = state.changed() => if changed.is_err() {
                // Raft has stopped: `run` reports the reason.
                stop.stopped().await;
                return Ok(());
            },
        }
    }
}

fn open_keys(
    keks: Option<&Keks>,
    state: &ControlState,
    node: NodeId,
) -> Result<Vec<(u32, [u8; 32])>, crate::crypto::pki::Error> {
    match keks.map(|keks| keks.adopt(state)) {
        None => Ok(Vec::new()),
        // A new writer replays states from before it joined, which may need a replaced KEK.
        Some(Err(_)) if state.node(node).is_none() => Ok(Vec::new()),
        Some(opened) => opened,
    }
}
