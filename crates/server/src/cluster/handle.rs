//! This node's handle on its cluster.
//!
//! **Invariants.** A certificate identifies a node only while the membership lists it. Raft also
//! hears removed and peer-reported members. Until the control plane's state arrives, the
//! membership that this node received when it joined applies.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use crdt::NodeId;
use identity::{Caller, Command, Principal, RequestContext};
use model::{AccountId, Credential};
use node::{Input, Node, NodeState, RosterEntry};
use rpc::{
    client::{ServerName, Target, Trust},
    node_tls::{Credentials, NodeTls},
    peer::Fingerprint,
};
use tokio::sync::{Mutex, Notify, watch};
use wire::v1::{ControlCommand, Profile, control_command::Command as Change};

use super::{
    control::{self, Rules},
    membership::{drain::Leaving, peer_reported::PeerReported, unshared::saved::SavedWrites},
    raft::{self, ControlPlane, Peers},
    read_barrier::ReadBarrier,
    writer_client::WriterClient,
};
use crate::{
    config::{self, Role},
    engine::{
        data_dir::LocalNode,
        handle::{Core, Execute, Stopping},
        lineage::Lineage,
    },
    runtime::random,
};

/// How long a status report waits for a silent writer.
const SURVEY_WITHIN: Duration = Duration::from_secs(1);

/// The local node, the control plane and the connections to other members.
pub struct Cluster {
    /// The replicated state.
    pub core: Core,
    /// The Raft control plane.
    pub control: Arc<ControlPlane<Rules>>,
    /// This node's id, role and certificate.
    pub local: LocalNode,
    /// This process's incarnation, as it was at the start.
    pub(crate) lineage: Lineage,
    pub(super) refused_copies: super::membership::claim::Refused,
    /// Sends requests to writers.
    pub writers: WriterClient,
    /// This node's data directory.
    pub(crate) data_dir: PathBuf,
    /// The address of this node's gRPC listener.
    pub(crate) grpc_listener: SocketAddr,
    /// The read replicas that follow this writer.
    pub(crate) followers: super::fleet::Followers,
    /// The lifetime of the certificates that this node issues.
    pub(crate) certificate_lifetime_s: u64,
    /// The host names in the certificates that this node issues to read replicas.
    pub(crate) replica_names: Vec<config::HostName>,
    /// The issuers that this node's analyses take for shared.
    pub(crate) shared_issuers: policy::issuers::SharedIssuers,
    /// The ways in that the `[gateways]` table opens. A reload replaces them.
    pub(crate) openings: watch::Sender<Arc<[identity::authz::ways_in::Opening]>>,
    /// The key-encryption keys; `None` at a read replica.
    pub(crate) keks: Option<Arc<crate::crypto::kek::Keks>>,
    /// This writer's archive, if it keeps one.
    pub(crate) archive: Option<Arc<super::archive::Archive>>,
    /// The certificate and the trusted CAs that are in the data directory.
    pub(super) saved_credentials: watch::Sender<Arc<Credentials>>,
    /// Set once this node knows that replicas get signing keys for `s3`.
    s3_keys_shared: AtomicBool,
    /// Ends the dialers' pauses, because a writer without a stream has called.
    pub(crate) redial: Notify,
    /// Held while a report reads the disk, so that a hung disk blocks one thread at most.
    pub(crate) report_turn: Arc<Mutex<()>>,
    /// Orders the changes of an emergency.
    pub(super) emergency_turn: Mutex<()>,
    pub(super) emergency_changed: Notify,
    /// The signs of other clusters.
    pub(crate) sightings: super::sightings::Sightings,
    /// Orders the operator's changes of the drain.
    pub(super) drain_turn: Mutex<()>,
    pub(super) leaving: Leaving,
    pub(super) peer_reported: PeerReported,
    pub(crate) read_barrier: ReadBarrier,
    pub(super) saved_writes: SavedWrites,
}

impl Cluster {
    /// Returns the handle of the node that runs in `data_dir`.
    pub fn new(
        core: Core,
        control: Arc<ControlPlane<Rules>>,
        local: LocalNode,
        data_dir: &Path,
    ) -> Self {
        Self {
            core,
            certificate_lifetime_s: config::Cluster::default().certificate_lifetime_s,
            replica_names: Vec::new(),
            shared_issuers: policy::issuers::SharedIssuers::default(),
            openings: watch::Sender::default(),
            saved_credentials: watch::Sender::new(control.tls().current()),
            control,
            data_dir: data_dir.to_owned(),
            leaving: Leaving::new(data_dir.to_owned(), local.leaving),
            local,
            lineage: Lineage::default(),
            refused_copies: Default::default(),
            grpc_listener: config::Listen::default().grpc,
            followers: Default::default(),
            keks: None,
            archive: None,
            redial: Notify::new(),
            report_turn: Arc::default(),
            emergency_turn: Mutex::default(),
            emergency_changed: Notify::new(),
            drain_turn: Mutex::default(),
            writers: WriterClient::default(),
            s3_keys_shared: AtomicBool::new(false),
            peer_reported: PeerReported::default(),
            sightings: Default::default(),
            read_barrier: ReadBarrier::default(),
            saved_writes: SavedWrites::load(data_dir),
        }
    }

    /// The member that a certificate is of.
    ///
    /// # Errors
    /// When the node is stopping.
    pub fn member(&self, fingerprint: &Fingerprint) -> Result<Option<RosterEntry>, Stopping> {
        member(&self.core, &self.local, fingerprint)
    }

    /// Whether this node may answer clients ([`Core::check_serving`]).
    ///
    /// # Errors
    /// When the node is stopping.
    pub fn serves(&self) -> Result<bool, Stopping> {
        self.core.peek(|node| self.core.check_serving(node).is_ok())
    }

    /// Updates a replica's view of the other replicas. Writers always have a current view.
    pub(crate) async fn survey(&self) -> Result<(), Stopping> {
        if self.local.role == Role::Writer {
            return Ok(());
        }
        let since = self.core.now();
        self.core.input(Input::Survey).await?;
        let answered = self.core.until(|node| node.is_surveyed(since));
        tokio::time::timeout(SURVEY_WITHIN, answered).await.unwrap_or(Ok(()))
    }

    /// Returns this node's current certificate and trusted CAs.
    pub fn tls(&self) -> &NodeTls {
        self.control.tls()
    }

    /// Returns the control state that Raft has applied on this node.
    pub(crate) fn rules(&self) -> Arc<Rules> {
        self.control.watch().borrow().clone()
    }

    /// Whether this process's end says anything about its node. That of a mere copy does not.
    pub(crate) fn may_confirm_stop(&self) -> bool {
        self.lineage.is_in_place() || self.core.peek(Node::may_connect).unwrap_or(false)
    }

    /// How to reach another node.
    pub fn target(&self, node: NodeId, address: String) -> Target {
        let cluster_id = self.local.cluster_id.clone();
        Target {
            address: self.control.moves().resolve(node.0, address),
            trust: Trust::Member(self.tls().clone()),
            name: ServerName::Node { node: node.0, cluster_id },
            identity: None,
        }
    }

    /// Records a writer's view of the profile. A replica calls this before it uses a key from that
    /// writer.
    pub(crate) fn note_s3_keys(&self, are_shared: bool) {
        self.s3_keys_shared.fetch_or(are_shared, Ordering::SeqCst);
    }

    /// Whether a replica could forge an S3 request outside the reserved region.
    pub(crate) fn shares_s3_keys(&self) -> bool {
        let lists_s3 = |profile: &Profile| profile.services.iter().any(|service| service == "s3");
        self.note_s3_keys(self.rules().0.profile().is_some_and(lists_s3));
        self.s3_keys_shared.load(Ordering::SeqCst)
    }

    /// The resource that actions on the cluster are authorized for.
    pub fn cluster_arn(&self) -> String {
        format!("arn:aws:writ:::cluster/{}", self.local.cluster_id)
    }

    /// Returns the author of the commands that the node runs by itself in an account.
    pub(crate) fn as_node(&self, account: AccountId) -> Caller {
        let credential = Credential::Node(self.local.node);
        Caller { account, principal: Principal::Root, credential, session: None }
    }

    /// Returns a call of that author, which no client requested.
    pub(crate) fn own_call(&self, account: AccountId, command: Command) -> Execute {
        let (caller, request) = (self.as_node(account), RequestContext::default());
        Execute { caller, request, request_id: random::uuid(), command }
    }
}

/// As [`Cluster::member`], before there is a [`Cluster`].
///
/// # Errors
/// When the node is stopping.
pub fn member(
    core: &Core,
    local: &LocalNode,
    fingerprint: &Fingerprint,
) -> Result<Option<RosterEntry>, Stopping> {
    core.peek(|node| {
        let control = node.control();
        if !control.cluster_id().is_empty() {
            return control.by_certificate(fingerprint.as_str()).cloned();
        }
        let entries = local.first_roster.iter().filter_map(RosterEntry::from_message);
        entries
            .filter(|entry| entry.state != NodeState::Removed)
            .find(|entry| entry.certificate == fingerprint.as_str())
    })
}

/// Returns a member from the time of this node's join that its control state does not list yet. A
/// new node replays Raft's log from the start, and the leader may appear only late in that log.
fn member_at_join(cluster: &Cluster, fingerprint: &Fingerprint) -> Option<RosterEntry> {
    let mut entries = cluster.local.first_roster.iter().filter_map(RosterEntry::from_message);
    let entry = entries.find(|entry| entry.certificate == fingerprint.as_str())?;
    cluster.core.peek(|node| node.control().next_node() <= entry.node).ok()?.then_some(entry)
}

/// Returns the functions with which Raft identifies and authorizes its callers.
pub fn raft_peers(cluster: &Arc<Cluster>) -> Peers {
    let find = {
        let cluster = Arc::clone(cluster);
        Arc::new(move |fingerprint: &Fingerprint| {
            let removed = |node: &Node| node.control().removed(fingerprint.as_str()).cloned();
            let member = cluster.member(fingerprint).ok()?;
            let known = member.or_else(|| cluster.core.peek(removed).ok()?);
            let known = known.or_else(|| member_at_join(&cluster, fingerprint));
            let entry = known.or_else(|| cluster.peer_reported.find(fingerprint))?;
            Some(raft::Caller {
                node: entry.node.0,
                part: control::part(entry.role),
                removed: entry.state == NodeState::Removed,
            })
        })
    };
    let core = cluster.core.clone();
    let may_propose = Arc::new(move |caller, command: &ControlCommand| {
        let verdict = core.peek(|node| {
            // A writer passes on the commands of its replicas.
            let is_writer = |it: &RosterEntry| it.role == node::Role::Writer;
            let caller = node.control().node(NodeId(caller));
            let owner = match &command.command {
                Some(Change::SetLease(lease)) => node.control().node(NodeId(lease.node)),
                Some(Change::UpdateNode(update)) => node.control().node(NodeId(update.node)),
                Some(Change::TakeOver(take)) => node.control().node(NodeId(take.node)),
                Some(_) | None => None,
            };
            let owner = owner.filter(|it| !is_writer(it) && caller.is_some_and(is_writer));
            let caller = owner.or(caller);
            caller.map(|caller| node::control::may_propose(caller, command))
        });
        match verdict.map_err(|error| error.to_string())? {
            Some(verdict) => verdict.map_err(|refusal| refusal.to_string()),
            None => Err("this node does not know the caller".to_owned()),
        }
    });
    Peers { find, may_propose }
}
