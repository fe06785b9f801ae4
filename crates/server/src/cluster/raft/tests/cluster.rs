//! Clusters of real stores over real TLS on loopback, of a control plane that keeps accounts.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex as StdMutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use model::Timestamp;
use openraft::async_runtime::WatchReceiver as _;
use rpc::{
    peer::Fingerprint,
    tls,
    v1::raft_server::{Raft, RaftServer},
};
use store::{Store, StoreIdentity};
use tempfile::TempDir;
use tokio::{net::TcpListener, sync::oneshot, task::JoinHandle};
use tonic::{Request, Response, Status, transport::server::TcpIncoming};
use wire::{
    Message as _,
    v1::{
        self, ControlCommand, ControlRefusal, ControlReply, ControlState, RaftMessage, RosterEntry,
        control_command::Command as C, control_reply::Reply as R,
    },
};

use super::super::{
    Caller, ControlMachine, ControlPlane, Malformed, Member, Metrics, Peers, ProposeError,
    RaftRole, RaftService, Start, Timing,
};
use crate::crypto::pki::{Authority, NodeKey, to_pem};

pub(super) const CLUSTER: &str = "c1";
/// Long for a command, short for a test that waits until it is over.
pub(super) const LIMIT: Duration = Duration::from_secs(30);
pub(super) const TIMING: Timing = Timing { heartbeat_ms: 100, election_ms: 600 };

/// Keeps accounts, a roster and answers; everything else is refused.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Toy(pub(super) ControlState);

impl ControlMachine for Toy {
    fn apply(&mut self, command: &[u8]) -> Vec<u8> {
        let refused = |why: ControlRefusal| R::Refused(why.into());
        let ControlCommand { command, request_id } = ControlCommand::decode(command).unwrap();
        let mut answers = self.0.answers.iter();
        let known = answers.find(|known| !request_id.is_empty() && known.request_id == request_id);
        if let Some(known) = known {
            return known.reply.as_ref().unwrap().encode_to_vec();
        }
        let reply = match command {
            Some(C::CreateAccount(new)) => {
                if self.0.accounts.iter().any(|account| account.account == new.account) {
                    refused(ControlRefusal::AccountExists)
                } else {
                    let account = v1::Account { account: new.account, ..v1::Account::default() };
                    self.0.accounts.push(account);
                    R::Done(v1::control_reply::Done {})
                }
            }
            Some(C::AddNode(v1::AddNode { entry: Some(entry), .. })) => {
                self.0.roster.push(entry.clone());
                R::Added(entry)
            }
            Some(C::UpdateNode(new)) => {
                for entry in self.0.roster.iter_mut().filter(|entry| entry.node == new.node) {
                    entry.grpc_address.clone_from(&new.grpc_address);
                }
                R::Done(v1::control_reply::Done {})
            }
            Some(C::RemoveNode(gone)) => {
                self.0.roster.retain(|entry| entry.node != gone.node);
                R::Done(v1::control_reply::Done {})
            }
            _ => refused(ControlRefusal::Malformed),
        };
        let reply = ControlReply { reply: Some(reply) };
        self.0.answers.push(v1::ControlAnswer { request_id, reply: Some(reply.clone()) });
        reply.encode_to_vec()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.encode_to_vec()
    }

    fn restore(&mut self, state: &[u8]) -> Result<(), Malformed> {
        self.0 = ControlState::decode(state).map_err(|_| Malformed)?;
        Ok(())
    }

    fn members(&self) -> Vec<Member> {
        let member =
            |entry: &RosterEntry| Member { node: entry.node, address: entry.grpc_address.clone() };
        self.0.roster.iter().map(member).collect()
    }

    fn is_replica(&self, node: u32) -> bool {
        self.0.roster.iter().any(|it| it.node == node && it.role() == v1::Role::Replica)
    }
}

pub(super) fn store_identity(node: u32) -> StoreIdentity {
    StoreIdentity { cluster_id: CLUSTER.to_owned(), node_id: node }
}

/// What the nodes of a test have in common.
pub(super) struct Cluster {
    pub(super) authority: Authority,
    pub(super) dir: TempDir,
    /// The nodes' certificates.
    pub(super) peers: Arc<StdMutex<BTreeMap<Fingerprint, Caller>>>,
    pub(super) identities: BTreeMap<u32, tls::Identity>,
}

/// A node that runs.
pub(super) struct Running {
    pub(super) node: u32,
    pub(super) address: String,
    pub(super) plane: Arc<ControlPlane<Toy>>,
    store: Store,
    stop: oneshot::Sender<()>,
    /// How many answers to proposals are still to be lost on their way.
    pub(super) lose: Arc<AtomicUsize>,
    server: JoinHandle<()>,
}

/// The service, some of whose answers to proposals are lost.
struct Lossy {
    inner: RaftService<Toy>,
    lose: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl Raft for Lossy {
    async fn append_entries(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.inner.append_entries(request).await
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        self.inner.vote(request).await
    }

    async fn install_snapshot(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.inner.install_snapshot(request).await
    }

    async fn pre_vote(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.inner.pre_vote(request).await
    }

    async fn transfer_leader(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        self.inner.transfer_leader(request).await
    }

    async fn offer_lead(
        &self,
        request: Request<v1::OfferLeadRequest>,
    ) -> Result<Response<v1::OfferLeadReply>, Status> {
        self.inner.offer_lead(request).await
    }

    async fn propose(
        &self,
        request: Request<v1::ProposeRequest>,
    ) -> Result<Response<v1::ProposeReply>, Status> {
        let reply = self.inner.propose(request).await?;
        let left = |left: usize| left.checked_sub(1);
        match self.lose.try_update(Ordering::SeqCst, Ordering::SeqCst, left) {
            Ok(_) => Err(Status::unavailable("lost on the way")),
            Err(_) => Ok(reply),
        }
    }
}

pub(super) fn command(command: C) -> ControlCommand {
    ControlCommand { command: Some(command), request_id: Vec::new() }
}

pub(super) fn create_account(account: u64) -> ControlCommand {
    command(C::CreateAccount(v1::CreateAccount { account, created_ms: 1 }))
}

pub(super) fn done() -> Result<ControlReply, ProposeError> {
    Ok(ControlReply { reply: Some(R::Done(v1::control_reply::Done {})) })
}

impl Cluster {
    pub(super) fn new(nodes: u32) -> Self {
        let now = Timestamp::from_secs(1_795_000_000);
        let authority = Authority::create(CLUSTER, now).unwrap();
        let mut identities = BTreeMap::new();
        let mut peers = BTreeMap::new();
        for node in 1..=nodes {
            let key = NodeKey::create().unwrap();
            let request = key.request().unwrap();
            let certificate = authority.sign(&request, node, CLUSTER, now).unwrap();
            let caller = Caller { node, part: RaftRole::Voter, removed: false };
            peers.insert(Fingerprint::of_certificate(&certificate).unwrap(), caller);
            identities.insert(node, key.identity(&certificate, authority.certificate()));
        }
        let peers = Arc::new(StdMutex::new(peers));
        Self { authority, dir: TempDir::new().unwrap(), peers, identities }
    }

    /// Starts a node on its directory, on a free port.
    pub(super) async fn start(&self, node: u32) -> Running {
        let dir = self.dir.path().join(node.to_string());
        let store = if dir.exists() {
            Store::open_expecting(&dir, &store_identity(node)).unwrap()
        } else {
            Store::create(&dir, store_identity(node)).unwrap()
        };
        let identity = self.identities[&node].clone();
        let plane = ControlPlane::start(Start {
            node,
            cluster_id: CLUSTER.to_owned(),
            ca_certificate: self.authority.certificate().to_vec(),
            identity: identity.clone(),
            store: store.handle(),
            machine: Toy::default(),
            timing: TIMING,
        });
        let plane = Arc::new(plane.await.unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let (peers, state) = (Arc::clone(&self.peers), plane.watch());
        let find = move |fingerprint: &Fingerprint| {
            let caller = peers.lock().unwrap().get(fingerprint).copied()?;
            let roster = &state.borrow().0.roster;
            let removed =
                !roster.is_empty() && roster.iter().all(|entry| entry.node != caller.node);
            Some(Caller { removed, ..caller })
        };
        let peers = Peers {
            find: Arc::new(find),
            may_propose: Arc::new(|_, command| match &command.command {
                Some(C::InitCluster(_)) => Err("no".to_owned()),
                _ => Ok(()),
            }),
        };
        let lose = Arc::new(AtomicUsize::new(0));
        let inner = RaftService::new(plane.local.clone(), peers);
        let service = RaftServer::new(Lossy { inner, lose: Arc::clone(&lose) });
        let ca_pem = to_pem(self.authority.certificate());
        let router = tls::server(&identity, &ca_pem).unwrap().add_service(service);
        let (stop, stopped) = oneshot::channel::<()>();
        let server = tokio::spawn(async move {
            let incoming = TcpIncoming::from(listener);
            let serve = router.serve_with_incoming(incoming);
            // Connections are cut, as a killed process's are.
            tokio::select! {
                served = serve => served.unwrap(),
                _ = stopped => {}
            }
        });
        Running { node, address, plane, store, stop, lose, server }
    }

    /// Starts a node again and tells the others where it is.
    pub(super) async fn restart(&self, node: u32) -> Running {
        let running = self.start(node).await;
        let update = command(C::UpdateNode(v1::UpdateNode {
            node,
            grpc_address: running.address.clone(),
            aws_address: String::new(),
            feature_level: 1,
        }));
        // Who led when it was killed believes for a moment that it still does.
        let mut told = Err(ProposeError::Unknown);
        while told == Err(ProposeError::Unknown) {
            told = running.plane.propose(&update, LIMIT).await;
        }
        assert_eq!(told, done());
        running
    }

    /// Nodes 1 to `nodes`, all voters.
    pub(super) async fn form(&self, nodes: u32) -> Vec<Running> {
        let first = self.start(1).await;
        first.plane.bootstrap(&first.address).await.unwrap();
        let mut all = vec![first];
        all[0].join(&all[0], v1::Role::Writer).await;
        for node in 2..=nodes {
            let next = self.start(node).await;
            all[0].join(&next, v1::Role::Writer).await;
            all.push(next);
        }
        let voters: Vec<u32> = (1..=nodes).collect();
        for node in &all {
            node.until(|metrics| metrics.voters == voters && metrics.leader.is_some()).await;
        }
        all
    }
}

impl Running {
    /// Has another node in the roster.
    pub(super) async fn join(&self, other: &Running, role: v1::Role) {
        let entry = RosterEntry {
            node: other.node,
            role: role.into(),
            grpc_address: other.address.clone(),
            ..RosterEntry::default()
        };
        let add = v1::AddNode { entry: Some(entry), ..v1::AddNode::default() };
        let reply = self.plane.propose(&command(C::AddNode(add)), LIMIT).await.unwrap();
        assert!(matches!(reply.reply, Some(R::Added(_))), "{reply:?}");
    }

    /// Waits until Raft here is so.
    pub(super) async fn until(&self, is: impl Fn(&Metrics) -> bool) {
        let mut metrics = self.plane.local.raft.metrics();
        // Not by `wait_until`, which has them borrowed while it asks: who borrows them again then
        // waits for Raft, which waits for whoever has them.
        let waited = async {
            while !is(&self.plane.metrics()) {
                metrics.changed().await.unwrap();
            }
        };
        let waited = tokio::time::timeout(LIMIT, waited).await;
        assert!(waited.is_ok(), "{:?}", self.plane.metrics());
    }

    /// Waits until the state here has these accounts.
    pub(super) async fn until_accounts(&self, accounts: &[u64]) {
        let mut state = self.plane.watch();
        let has = |toy: &Arc<Toy>| toy.0.accounts.iter().map(|a| a.account).eq(accounts.to_vec());
        let waited = tokio::time::timeout(LIMIT, state.wait_for(has)).await;
        assert!(waited.is_ok_and(|waited| waited.is_ok()), "{:?}", self.plane.watch().borrow());
    }

    pub(super) async fn kill(self) {
        assert!(self.stop.send(()).is_ok(), "the server stopped by itself");
        self.server.await.unwrap();
        self.plane.shutdown().await;
        self.store.close().unwrap();
    }
}
