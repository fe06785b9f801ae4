//! The control plane: openraft behind a few methods.
//!
//! [`ControlPlane`] starts Raft on the node's store, takes commands wherever the leader is, and
//! shows the newest state. Raft's configuration follows the roster in that state by itself
//! (`members`). A read replica runs no Raft (`follower`).
//!
//! **Invariants.** A command that was answered is committed: a majority of the voters has it on
//! disk. openraft's types do not leave this module, its messages come and go only over mutual TLS
//! between nodes of the cluster. A command without a request id is asked for again only if it was
//! surely not taken. One with a request id is asked for until it is answered: the machine applies
//! it once, whoever led when, and gives each copy the first answer.
//!
//! **Must not know:** what commands mean: [`ControlMachine`] is `node::control`'s.

mod codec;
mod compact;
mod disk;
mod follower;
mod handover;
mod incoming;
mod keeper;
mod log;
mod machine;
mod members;
mod messages;
mod moves;
mod network;
pub(crate) mod offline;
mod progress;
mod propose;
mod replicas;
mod restart;
mod service;
mod timing;
mod types;

#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use openraft::{
    Config, Instant as _, ServerState, SnapshotPolicy, StepDownPolicy, StorageHelper,
    async_runtime::WatchReceiver as _,
    errors::{ClientWriteError, Fatal, InitializeError, RaftError},
};
use rpc::{
    node_tls::{Credentials, NodeTls},
    tls::Identity,
    v1::raft_server::RaftServer,
};
use store::StoreHandle;
use thiserror::Error;
use tokio::{
    sync::{Mutex, watch},
    task::JoinHandle,
    time::Instant,
};
use wire::{Message as _, v1};

use self::{
    keeper::keep_members,
    log::LogStore,
    machine::Machine,
    network::Network,
    types::{Command, Raft, RaftId, RaftMetrics, RaftNode, TypeConfig},
};
pub use self::{
    members::VOTERS_MAX,
    service::{Caller, Peers, RaftService},
    timing::Timing,
    types::{ControlMachine, Malformed, Member, RaftRole},
};
use crate::runtime::opaque::Opaque;

/// The longest encoded command, in bytes.
pub const COMMAND_BYTES_MAX: usize = 64 << 10;

/// Entries in one message: with the longest commands it stays below rpc's limit.
const MESSAGE_ENTRIES_MAX: u64 = 48;
const SNAPSHOT_AFTER_ENTRIES: u64 = 5000;
const INSTALL_SNAPSHOT_TIMEOUT_MS: u64 = 5000;
/// For how many election timeouts a leader is shown as one while no majority answers it.
const ELECTIONS_UNHEARD_MAX: u32 = 3;
/// What a node answers that is asked to write and does not lead.
const NOT_LEADER: &str = "this node does not lead the control plane";

/// What Raft needs to run on a node.
pub struct Start<M> {
    /// This node's id.
    pub node: u32,
    /// The cluster's id.
    pub cluster_id: String,
    /// The cluster's CA certificate, DER.
    pub ca_certificate: Vec<u8>,
    /// This node's certificate and key.
    pub identity: Identity,
    /// Where log, vote and snapshots are kept.
    pub store: StoreHandle,
    /// The machine in its first state.
    pub machine: M,
    /// Raft's clocks.
    pub timing: Timing,
}

/// Raft could not be started.
#[derive(Debug, Error)]
pub enum StartError {
    /// The store's log, vote or snapshot cannot be read.
    #[error("the control plane's log cannot be read: {0}")]
    Store(#[from] io::Error),
    /// The node's certificate, its key or the CA certificate is unusable.
    #[error("cannot use `node.pem`, `node.key` and `ca.pem`: {0}")]
    Tls(#[from] rustls::Error),
    /// openraft refuses what it found, or its configuration.
    #[error("the control plane does not start: {0}")]
    Raft(String),
}

/// A command that was not answered.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ProposeError {
    /// No leader took it in time: it is not applied and will not be.
    #[error("the control plane has no leader")]
    NoLeader,
    /// A leader took it and did not say in time what became of it: it may be applied yet.
    #[error("the control plane did not confirm the command in time; it may still take effect")]
    Unknown,
    /// Raft is stopped on this node.
    #[error("the control plane is stopped on this node")]
    Stopped,
    /// The leader does not take this command from this node. It is not applied.
    #[error("the control plane's leader does not take this command from this node")]
    Forbidden,
    /// Over [`COMMAND_BYTES_MAX`].
    #[error("a command of {found} bytes, over the limit of {COMMAND_BYTES_MAX}")]
    TooLarge {
        /// Its length.
        found: usize,
    },
}

/// How Raft is doing, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metrics {
    /// The leader, if one is known. openraft's goes on leading without a majority: it is none then.
    pub leader: Option<u32>,
    /// The term.
    pub term: u64,
    /// Nodes that vote, by id.
    pub voters: Vec<u32>,
    /// Nodes that only follow, by id.
    pub learners: Vec<u32>,
    /// This node's last entry.
    pub last_index: u64,
    /// The last entry that is in the state.
    pub applied_index: u64,
    /// False once Raft stopped; a node that did not ask for it must exit.
    pub running: bool,
}

/// Raft on this node.
#[derive(Clone)]
pub(crate) struct Local<M: ControlMachine> {
    raft: Opaque<Raft<M>>,
    disk: disk::Disk,
    progress: Arc<progress::Progress>,
    floor: restart::Floor,
    declines_lead: Arc<AtomicBool>,
    handover_turn: Arc<Mutex<()>>,
}

impl<M: ControlMachine> Local<M> {
    /// Records a message from the leader.
    fn heard_leader(&self) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let applied = metrics.last_applied.map(|log_id| log_id.index);
        self.progress.heard(Instant::now().into(), metrics.last_log_index, applied);
    }

    /// Whether this node leads, as far as it knows.
    fn leads(&self) -> bool {
        self.raft.metrics().borrow_watched().state == ServerState::Leader
    }

    /// Writes a command if this node leads.
    async fn write(&self, command: Vec<u8>) -> Result<v1::ControlReply, ProposeError> {
        match self.raft.client_write(Command(command)).await {
            // An entry that this version cannot read is committed all the same.
            Ok(response) => v1::ControlReply::decode(response.data.0.as_slice())
                .map_err(|_| ProposeError::Unknown),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                Err(ProposeError::NoLeader)
            }
            // Another leader may still commit an entry that this node has discarded.
            Err(RaftError::APIError(_)) => Err(ProposeError::Unknown),
            Err(RaftError::Fatal(_)) => Err(ProposeError::Stopped),
        }
    }
}

/// Raft, and everything that keeps it going on this node.
pub struct ControlPlane<M: ControlMachine> {
    me: RaftId,
    local: Local<M>,
    network: Network,
    state: watch::Receiver<Arc<M>>,
    follower: follower::Follower<M>,
    /// How long ago a majority may have answered a leader.
    unheard_max: Duration,
    stop: watch::Sender<bool>,
    keeper: Mutex<Option<JoinHandle<()>>>,
    budgets: replicas::ProposalBudgets,
}

impl<M: ControlMachine> ControlPlane<M> {
    /// Starts Raft with what the store has. A node that has nothing waits for a leader to add it,
    /// or for [`ControlPlane::bootstrap`].
    ///
    /// # Errors
    /// When the store cannot be read or holds what openraft refuses.
    pub async fn start(start: Start<M>) -> Result<Self, StartError> {
        let Start { node, cluster_id, ca_certificate, identity, store, machine, timing } = start;
        let me = RaftId::from(node);
        let (mut machine, state) = Machine::open(store.clone(), machine).await?;
        let disk = disk::Disk::new(store.clone());
        let follower = follower::Follower::new(disk.clone(), machine.published.clone());
        let mut log = LogStore::new(store);
        let known = StorageHelper::new(&mut log, &mut machine).get_membership().await;
        let known = known.map_err(|error| StartError::Raft(error.to_string()))?;
        let voters: Vec<RaftId> = known.effective().voter_ids().collect();
        let has_view = voters.is_empty() && follower.published.position().is_some();
        let floor = restart::Floor::at_start(me, &voters);
        let config = config(&cluster_id, timing)?;
        let ca_pem = crate::crypto::pki::to_pem(&ca_certificate);
        let tls = NodeTls::new(Credentials::new(identity, ca_pem)?);
        let roster = state.clone();
        let addresses = Arc::new(move |id| roster.borrow().address(self::node(id)));
        let roles = state.clone();
        let is_replica = Arc::new(move |id| roles.borrow().is_replica(self::node(id)));
        let (timeout, (clients, moves)) = (timing.call_timeout(), Default::default());
        let network =
            Network { me, cluster_id, tls, addresses, is_replica, timeout, clients, moves, floor };
        let raft = Raft::new(me, Arc::new(config), network.clone(), log, machine).await;
        let raft = raft.map_err(|error| StartError::Raft(error.to_string()))?;
        let (stop, stopped) = watch::channel(false);
        let unheard_max = ELECTIONS_UNHEARD_MAX * Duration::from_millis(timing.election_ms);
        let local = Local {
            raft: Opaque::new(raft),
            disk,
            progress: Arc::default(),
            floor: network.floor.clone(),
            declines_lead: Arc::default(),
            handover_turn: Arc::default(),
        };
        let keeper = keep_members(local.clone(), network.clone(), state.clone(), stopped);
        let voters = restart::follow_voters(local.clone(), network.clone());
        let keeper = Mutex::new(Some(tokio::spawn(async {
            tokio::select! {
                () = keeper => {}
                () = voters => {}
            }
        })));
        let budgets = Default::default();
        let control =
            Self { me, local, network, state, follower, unheard_max, stop, keeper, budgets };
        if has_view {
            control.leave_raft().await;
        }
        Ok(control)
    }

    /// Makes this node the only voter of a new cluster; on a node that is in one, nothing.
    ///
    /// # Errors
    /// When Raft is stopped.
    pub async fn bootstrap(&self, address: &str) -> Result<(), ProposeError> {
        let node = RaftNode { address: address.to_owned() };
        match self.local.raft.initialize(BTreeMap::from([(self.me, node)])).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(_) => Err(ProposeError::Stopped),
        }
    }

    /// The service that other nodes call. `peers` knows the roster.
    pub fn service(&self, peers: Peers) -> RaftServer<RaftService<M>> {
        RaftService::server(self.local.clone(), peers)
    }

    /// Returns the index of the last applied entry, and the state after it.
    pub(crate) fn applied(&self) -> (u64, Arc<M>) {
        let (position, state) = self.position();
        (position.index, state)
    }

    /// The newest state that is applied on this node.
    pub fn watch(&self) -> watch::Receiver<Arc<M>> {
        self.state.clone()
    }

    /// Whom this node takes for the leader, be it that no majority answers: to propose something.
    pub fn leader(&self) -> Option<u32> {
        if self.is_follower() {
            return self.follower.metrics().leader;
        }
        self.local.raft.metrics().borrow_watched().current_leader.map(node)
    }

    /// How Raft is doing.
    pub fn metrics(&self) -> Metrics {
        if self.is_follower() {
            return self.follower.metrics();
        }
        let metrics = self.local.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let is_heard = metrics.state != ServerState::Leader
            || membership.voter_ids().eq([self.me])
            || metrics.last_quorum_acked.is_some_and(|at| at.elapsed() <= self.unheard_max);
        Metrics {
            leader: metrics.current_leader.filter(|_| is_heard).map(node),
            term: metrics.current_term,
            voters: membership.voter_ids().map(node).collect(),
            learners: membership.non_write_voter_ids().map(node).collect(),
            last_index: metrics.last_log_index.unwrap_or_default(),
            applied_index: metrics.last_applied.map_or(0, |log_id| log_id.index),
            running: metrics.running_state.is_ok(),
        }
    }

    /// Returns true if this node sees no leader that can commit.
    pub fn is_stalled(&self) -> bool {
        if self.is_follower() {
            return self.follower.report().is_none_or(|report| report.is_stalled);
        }
        let (now, limit) = (Instant::now().into(), self.unheard_max);
        self.metrics().leader.is_none()
            || !self.local.leads() && self.local.progress.is_stalled(now, limit)
    }

    /// Returns the credentials with which this node connects to others.
    pub fn tls(&self) -> &NodeTls {
        &self.network.tls
    }

    pub(crate) fn moves(&self) -> &moves::Moves {
        &self.network.moves
    }

    /// Returns the time limit of a call to another node, including a new connection.
    pub fn call_timeout(&self) -> Duration {
        self.network.timeout
    }

    /// Waits until a node's vote is not needed any more, as far as this node knows.
    pub async fn until_without(&self, node: u32) {
        let mut metrics = self.local.raft.metrics();
        // Where Raft has stopped there is nothing to wait for.
        drop(metrics.wait_until(|metrics| !votes(metrics, node)).await);
    }

    /// Waits until Raft stops on this node, and says why: after [`ControlPlane::shutdown`], or
    /// because the store failed. Raft does not start again in this process.
    pub async fn stopped(&self) -> String {
        let mut metrics = self.local.raft.metrics();
        let ended = metrics.wait_until(|metrics| metrics.running_state.is_err()).await;
        let fatal = ended.ok().and_then(|metrics| metrics.running_state.err());
        if !self.is_follower() {
            return fatal.unwrap_or(Fatal::Stopped).to_string();
        }
        let mut failure = self.follower.failure.subscribe();
        let failure = failure.wait_for(Option::is_some).await;
        failure.ok().and_then(|why| why.clone()).unwrap_or_default()
    }

    /// Stops Raft on this node.
    pub async fn shutdown(&self) {
        if self.is_follower() {
            self.follower.failure.send_replace(Some(Fatal::<TypeConfig>::Stopped.to_string()));
        } else {
            self.stop_raft().await;
        }
    }

    async fn stop_raft(&self) {
        self.stop.send_replace(true);
        if let Some(keeper) = self.keeper.lock().await.take()
            && let Err(error) = keeper.await
        {
            tracing::error!(%error, "the task that keeps raft's configuration failed");
        }
        if let Err(error) = self.local.raft.shutdown().await {
            tracing::error!(%error, "raft did not stop cleanly");
        }
    }
}

/// Whether a node votes, as far as this one knows.
fn votes(metrics: &RaftMetrics, node: u32) -> bool {
    let mut voters = metrics.membership_config.membership().voter_ids();
    voters.any(|voter| voter == RaftId::from(node))
}

/// The node of an id: they are given out as 32 bits.
fn node(id: RaftId) -> u32 {
    u32::try_from(id).unwrap_or_default()
}

fn config(cluster_id: &str, timing: Timing) -> Result<Config, StartError> {
    let config = Config {
        cluster_name: cluster_id.to_owned(),
        heartbeat_interval: timing.heartbeat_ms,
        election_timeout_min: timing.election_ms,
        election_timeout_max: timing.election_max_ms(),
        install_snapshot_timeout: INSTALL_SNAPSHOT_TIMEOUT_MS,
        max_payload_entries: MESSAGE_ENTRIES_MAX,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(SNAPSHOT_AFTER_ENTRIES),
        // A voter that returns from a partition must not depose a working leader.
        enable_pre_vote: Some(true),
        // A follower may come back with an older copy of its directory.
        allow_log_reversion: Some(true),
        // A restarted voter counts no votes before it knows the other logs: see `restart`.
        enable_leader_restore: Some(false),
        // The voters refuse a removed leader, so it could not commit the commands that it takes.
        removed_leader_step_down: StepDownPolicy::After(0),
        ..Config::default()
    };
    config.validate().map_err(|error| StartError::Raft(error.to_string()))
}
