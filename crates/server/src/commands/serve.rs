//! `writ server`: starts a node's tasks in order, waits, and stops them in the reverse order.
//!
//! **Invariants.** The node binds its ports before it creates any file. It refuses clients and
//! peers until the log is replayed. If the store or Raft fails, or a task ends early or panics,
//! the process exits with an error.

mod background;
pub(super) mod copy;
#[doc(hidden)]
pub mod embedded;
mod error;
mod host;
mod incarnation;
mod last_copy;
mod listeners;
mod probes;
mod services;
mod stand_in;
mod upkeep;

use std::{sync::Arc, time::Duration};

use futures_util::future::LocalBoxFuture;
use node::Node;
use rpc::node_tls::Credentials;
use store::{Store, StoreHandle};
use tokio::signal::unix::{SignalKind, signal};
use wire::v1::{self, control_command::Command};

pub use self::error::ServerError;
use self::{
    host::Host,
    listeners::Listeners,
    probes::{Phase, Probes},
    services::Started,
};
use crate::{
    api::grpc::discovery::serve_empty,
    audit,
    authn::federation::Federation,
    authz::checks::Checks,
    cluster::{
        Cluster,
        archive::Archive,
        bootstrap::{self, BootstrapError, Ready, seeded},
        certificates::renewal::Renewer,
        control::{self, Rules},
        discovery::Discovery,
        membership::replacement,
        raft::{ControlPlane, Start, StartError, Timing},
        rotation,
    },
    config::{Config, Role},
    crypto::kek::Keks,
    engine::{
        data_dir::{self, LocalNode, reset},
        feed::Saved,
        handle::{self, Core},
        huge_pages, last_contact,
        lineage::Lineage,
        snapshots::{self, Preloaded},
        starts,
    },
    runtime::{
        clock::{self, Clock},
        shutdown,
    },
};

/// The time that tasks get to end at shutdown, after the AWS listener has drained.
const STOP_WITHIN: Duration = Duration::from_secs(10);

/// [`run`], compiled in this crate. An `async fn` is compiled in the crate that polls it, which
/// would repeat much of this crate's generic code, at that crate's optimization level.
#[inline(never)]
pub fn run_boxed(config: Config) -> LocalBoxFuture<'static, Result<(), ServerError>> {
    Box::pin(run(config))
}

/// Runs a node until it is told to stop by SIGINT or SIGTERM.
///
/// # Errors
/// When it does not start, or cannot go on.
pub async fn run(config: Config) -> Result<(), ServerError> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(ServerError::Signal)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(ServerError::Signal)?;
    let signal = async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    run_until(config, Host::Process, Box::pin(signal), Box::new(|_, _| ())).await
}

/// Receives the node's handle and its decision path, once its tasks run.
type OnStart = Box<dyn FnOnce(Core, Arc<Checks>)>;

/// Runs a node until `signal` completes.
async fn run_until(
    config: Config,
    host: Host,
    mut signal: LocalBoxFuture<'_, ()>,
    on_start: OnStart,
) -> Result<(), ServerError> {
    let discovery = seeded::discovery(&config)?;
    if discovery.is_none() {
        bootstrap::check(&config)?;
    }
    let federation = Federation::new(&config.web_identity)?;
    services::check_files(&config)?;
    let (listeners, probes) = Listeners::bind(&config, host).await?;
    if host == Host::Process {
        huge_pages::choose_for_start(&data_dir::store_dir(&config.data_dir));
    }
    let opened = tokio::select! {
        opened = open(&config, discovery.as_ref(), &listeners) => Some(opened?),
        () = &mut signal => None,
    };
    let result = match opened {
        Some(opened) => {
            serve(&config, opened, (listeners, federation, discovery), &probes, (signal, on_start))
                .await
        }
        None => {
            tracing::info!("the node stops during start-up");
            Ok(())
        }
    };
    result.and(probes.stop().await.map_err(ServerError::Task))
}

/// Opens or creates the data directory, and replays its log. The caller may drop this future and
/// exit: that is as safe as a crash for an existing directory, and a new one is made in one poll.
async fn open(
    config: &Config,
    discovery: Option<&Arc<Discovery>>,
    listeners: &Listeners,
) -> Result<(Ready, Node, Saved), ServerError> {
    if let Some(discovery) = discovery
        && (last_copy::inspect(config).await?
            || reset::discard_unusable(&config.data_dir).map_err(BootstrapError::Home)?)
    {
        let port = listeners
            .share_grpc()
            .map_err(|error| ServerError::Listen(config.listen.grpc, error))?;
        let answering = serve_empty(port, discovery.clone()).map_err(BootstrapError::Pki)?;
        let ready = tokio::select! {
            ready = seeded::prepare(config, discovery) => ready?,
            Err(error) = answering => return Err(ServerError::Grpc(error)),
        };
        return replay_with_changes(config, ready, None);
    }
    let exists = data_dir::store_dir(&config.data_dir).exists();
    let config = config.clone();
    let opened = async move {
        let mut ready = bootstrap::prepare(&config).await?;
        let ahead = ready.ahead.take();
        replay_with_changes(&config, ready, ahead)
    };
    if !exists {
        return listeners.refuse_grpc_during(opened).await;
    }
    let runtime = tokio::runtime::Handle::current();
    let opened = tokio::task::spawn_blocking(move || runtime.block_on(opened));
    listeners.refuse_grpc_during(opened).await.map_err(ServerError::Task)?
}

async fn serve(
    config: &Config,
    (ready, mut node, changes): (Ready, Node, Saved),
    (listeners, federation, discovery): (Listeners, Federation, Option<Arc<Discovery>>),
    probes: &Probes,
    (signal, on_start): (LocalBoxFuture<'_, ()>, OnStart),
) -> Result<(), ServerError> {
    let Ready { mut home, store, ahead: _, kek, init } = ready;
    let begun = incarnation::begin(config, (&mut home, &mut node), &store, init.is_some());
    let (lineage, metrics) = (listeners.refuse_grpc_during(begun).await?, probes.metrics.clone());
    // Discovery must see the keys that a rotation adds and replaces.
    let kek = discovery.as_ref().map_or(kek, |discovery| discovery.keks());
    let archive = Archive::open(config, &node, store.handle(), kek.clone());
    let archive = listeners.refuse_grpc_during(archive).await?;
    prepare_node(&mut node, config)?;
    let (core, task) =
        handle::with_feed(node, store.handle(), metrics.clone(), Clock::start(), changes);
    let (mut panics, mut core_task) = (listeners.host.panics(), tokio::spawn(task.run()));
    let control = Arc::new(start_raft(config, &home, store.handle()).await?);
    become_member(config, &home, &control, init).await?;
    let (audit, mut trail) = audit::start_lazily(config, &home, store.handle(), &metrics).await?;
    let audit = audit.map(Arc::new);
    let cluster = Cluster::new(core.clone(), control.clone(), home, &config.data_dir);
    let cluster = configure((cluster, lineage), (config, &listeners), kek.clone(), archive);
    let renewer = Renewer::start(&cluster, config, kek.clone(), discovery.clone()).await;
    let (stopper, stop) = shutdown::pair();
    let mut tasks = background::spawn(&cluster, kek.clone(), config, &store.handle(), &stop);
    background::spawn_for_host(&mut tasks, &cluster, (config, listeners.host), &stop);
    tasks.spawn("certificate renewal", background::done(renewer.run(stop.clone())));
    let running =
        Phase::Running { cluster: cluster.clone(), audit: audit.clone(), store: store.handle() };
    let started = Started {
        cluster: cluster.clone(),
        audit: audit.clone(),
        kek,
        discovery,
        metrics,
        store: store.handle(),
    };
    let stand_in = listeners.stand_in(probes, core.clone());
    upkeep::watch_rotation(&mut tasks, &cluster, stand_in, config, &stop);
    let clients = listeners.spawn(&mut tasks, started, federation, config, &stop);
    probes.enter(running);
    trail.keep(&mut tasks, &stop);
    upkeep::spawn(&mut tasks, &cluster, audit.clone(), config, &stop);
    on_start(core.clone(), clients.checks.clone());
    let mut core_ended = None;
    let ended = tokio::select! {
        () = signal => Ok(()),
        result = &mut core_task => {
            core_ended = Some(flatten(result));
            Err(ServerError::Ended("the node's task"))
        }
        why = control.stopped() => Err(ServerError::RaftStopped(why)),
        error = tasks.first_end() => Err(error),
        error = trail.first_end() => Err(error.into()),
        () = panics.any() => Err(ServerError::Panicked),
    };
    tracing::info!("the node stops");
    probes.enter(Phase::Stopping);
    if ended.is_ok() {
        rotation::leave(&cluster, Duration::from_millis(config.health.drain_ms)).await;
    }
    let ended = ended.and(clients.drain(&core).await.map_err(ServerError::Task));
    stopper.stop();
    let tasks = tasks.stopped(STOP_WITHIN).await;
    // It may have ended meanwhile, with an error that counts as well.
    let stop_core = async {
        let _ended = core.stop().await;
        flatten(core_task.await)
    };
    let core = if let Some(result) = core_ended { result } else { stop_core.await };
    // The log is final, so it tells the outcome of every call that was cut off.
    let tasks = tasks.and(trail.stopped(audit.as_deref()).await.map_err(Into::into));
    let ended = sign_off(&cluster, config, ended).await;
    control.shutdown().await;
    let closed = close(store).await;
    outcome([core, ended, tasks, closed], panics.happened())
}

fn configure(
    (mut cluster, lineage): (Cluster, Lineage),
    (config, listeners): (&Config, &Listeners),
    keks: Option<Arc<Keks>>,
    archive: Option<Arc<Archive>>,
) -> Arc<Cluster> {
    cluster.grpc_listener = listeners.grpc_address().unwrap_or(config.listen.grpc);
    cluster.certificate_lifetime_s = config.cluster.certificate_lifetime_s;
    cluster.replica_names.clone_from(&config.tls.replica_names);
    cluster.shared_issuers = config.web_identity.shared().unwrap_or_default();
    (cluster.keks, cluster.archive, cluster.lineage) = (keks, archive, lineage);
    Arc::new(cluster)
}

/// Completes a clean stop. The node's task has ended, so the log is final, and no open connection
/// can get an answer after a replica leaves.
async fn sign_off(
    cluster: &Arc<Cluster>,
    config: &Config,
    ended: Result<(), ServerError>,
) -> Result<(), ServerError> {
    if let Some(archive) = &cluster.archive {
        archive.announce_rollback().await;
    }
    ended?;
    if let Some(archive) = &cluster.archive {
        archive.close(cluster).await;
    }
    if let Err(error) = Lineage::note_stop(&config.data_dir, config.node.role) {
        tracing::warn!(%error, "cannot record the clean stop");
    }
    if config.cluster.leave_on_stop {
        replacement::leave(cluster, &config.data_dir).await?;
    }
    Ok(())
}

/// Gives a replayed node its settings, and records a writer's start.
fn prepare_node(node: &mut Node, config: &Config) -> Result<(), ServerError> {
    node.set_freshness_limits(config.checks.freshness_limits());
    node.set_last_contact(last_contact::load(&config.data_dir));
    if config.checks.is_static {
        node.set_static(last_contact::load_level(&config.data_dir));
    }
    // A joining node has a stricter rule of its own.
    if !node.is_newcomer() {
        node.set_restarted();
    }
    if config.node.role == Role::Writer {
        let seq = node.vector().get(&node.id());
        // Only an existing data directory can be a copy.
        if node.applied_lsn() > 0 || !starts::load(&config.data_dir).starts.is_empty() {
            node.set_start_id(u64::from_le_bytes(crate::runtime::random::bytes()));
        }
        starts::record(&config.data_dir, seq, clock::wall()).map_err(BootstrapError::Home)?;
    }
    node.set_quotas(config.quotas().unwrap_or_default());
    Ok(())
}

/// Completes a first start: a founder initializes its cluster and saves its identity.
async fn become_member(
    config: &Config,
    home: &LocalNode,
    control: &ControlPlane<Rules>,
    init: Option<v1::InitCluster>,
) -> Result<(), ServerError> {
    if let Some(init) = init {
        initialize(control, config, init).await?;
        home.save(&config.data_dir).map_err(BootstrapError::Home)?;
    }
    reset::mark_complete(&config.data_dir).map_err(BootstrapError::Home)?;
    tracing::info!(node = home.node, cluster = home.cluster_id, "the node starts");
    Ok(())
}

/// Of all that went wrong the first counts: what fails first makes others end.
fn outcome(results: [Result<(), ServerError>; 4], panicked: bool) -> Result<(), ServerError> {
    results.into_iter().collect::<Result<(), _>>()?;
    if panicked { Err(ServerError::Panicked) } else { Ok(()) }
}

fn flatten(
    result: Result<Result<(), store::Error>, tokio::task::JoinError>,
) -> Result<(), ServerError> {
    result.map_err(ServerError::Task)?.map_err(ServerError::Store)
}

async fn close(store: Store) -> Result<(), ServerError> {
    flatten(tokio::task::spawn_blocking(move || store.close()).await)
}

/// A node with what its store holds.
pub(crate) fn replay(
    home: &LocalNode,
    store: &Store,
    ahead: Preloaded,
) -> Result<Node, ServerError> {
    replay_into(empty_node(home), store, ahead)
}

/// Also records the changes that the saved journal of changes lacks.
fn replay_with_changes(
    config: &Config,
    ready: Ready,
    ahead: Preloaded,
) -> Result<(Ready, Node, Saved), ServerError> {
    let changes = Saved::load(&config.data_dir, &ready.home, config.changes);
    let mut node = empty_node(&ready.home);
    node.record_changes_after(changes.lsn());
    let node = replay_into(node, &ready.store, ahead)?;
    Ok((ready, node, changes))
}

fn empty_node(home: &LocalNode) -> Node {
    let role = match home.role {
        Role::Writer => node::Role::Writer,
        Role::Replica => node::Role::Replica,
    };
    let mut node = Node::new(crdt::NodeId(home.node), home.cluster_id.clone(), role);
    node.set_told_level(home.feature_level);
    if home.is_newcomer {
        node.set_newcomer();
    }
    if let Some(epoch) = home.leaving {
        node.set_leaving(epoch);
    }
    node
}

fn replay_into(mut node: Node, store: &Store, ahead: Preloaded) -> Result<Node, ServerError> {
    let restored = snapshots::restore(&mut node, store, ahead);
    let replayed = restored.and_then(|()| snapshots::replay(&mut node, store));
    replayed.map_err(|error| ServerError::Replay(error.to_string()))?;
    Ok(node)
}

async fn start_raft(
    config: &Config,
    home: &LocalNode,
    store: StoreHandle,
) -> Result<ControlPlane<Rules>, ServerError> {
    let start = Start {
        node: home.node,
        cluster_id: home.cluster_id.clone(),
        ca_certificate: home.ca_der().map_err(BootstrapError::Home)?,
        identity: home.identity.clone(),
        store,
        machine: Rules::default(),
        timing: Timing::for_round_trip(config.cluster.round_trip_ms_max),
    };
    // During a rotation, the node trusts a second CA.
    let credentials =
        Credentials::new(home.identity.clone(), home.ca_pem.clone()).map_err(StartError::Tls)?;
    let control = ControlPlane::start(start).await?;
    control.tls().replace(credentials);
    Ok(control)
}

async fn initialize(
    control: &ControlPlane<Rules>,
    config: &Config,
    init: v1::InitCluster,
) -> Result<(), ServerError> {
    let address = config.grpc_address();
    control.bootstrap(&address).await.map_err(|error| ServerError::Init(error.into()))?;
    control::propose(control, Command::InitCluster(init)).await.map_err(ServerError::Init)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_failed_first_is_told_and_nothing_that_failed_is_a_success() {
        let told = |results, panicked| outcome(results, panicked).map_err(|e| e.to_string());
        let store = || Err(ServerError::Store(store::Error::Closed));
        let early = || Err(ServerError::Ended("dialers"));
        let text = |result: Result<(), ServerError>| result.map_err(|error| error.to_string());
        assert_eq!(told([Ok(()), Ok(()), Ok(()), Ok(())], false), Ok(()));
        assert_eq!(told([store(), early(), Ok(()), Ok(())], false), text(store()));
        assert_eq!(told([Ok(()), early(), Ok(()), store()], true), text(early()));
        assert_eq!(told([Ok(()), Ok(()), Ok(()), store()], false), text(store()));
        let panicked = Err("a task of the server panicked".to_owned());
        assert_eq!(told([Ok(()), Ok(()), Ok(()), Ok(())], true), panicked);
    }
}
