//! Raft's messages to other nodes, over mutual TLS.
//!
//! **Invariants.** A message reaches only the node it is for: the server is verified under that
//! node's name. Whatever fails on the way, openraft is told that the node is unreachable.
//!
//! **Must not know:** what messages mean.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use openraft::{
    RPCTypes, RaftNetwork, RaftNetworkFactory,
    error::{
        InstallSnapshotError, RPCError, RaftError, RemoteError, SnapshotMismatch, Timeout,
        Unreachable,
    },
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest,
        InstallSnapshotResponse, VoteRequest, VoteResponse,
    },
};
use rpc::{
    MESSAGE_BYTES_MAX,
    client::{self, ConnectError, ServerName, Target, Trust},
    node_tls::NodeTls,
    v1::raft_client::RaftClient,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thiserror::Error;
use tonic::{Request, Status, transport::Channel};
use wire::v1::RaftMessage;

use super::{
    codec::{self, CodecError},
    in_flight::{InFlight, Span},
    types::{RaftId, RaftNode, TypeConfig},
};

/// The first wait after a node was unreachable; each further one is twice as long.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(20))
    .with_max_delay(Duration::from_millis(500))
    .without_max_times();

type Client = RaftClient<Channel>;
type Clients = BTreeMap<RaftId, (String, Client)>;
type Failed<E> = RPCError<RaftId, RaftNode, RaftError<RaftId, E>>;

/// Finds a node's address in the newest roster.
pub(crate) type Addresses = Arc<dyn Fn(RaftId) -> Option<String> + Send + Sync>;

/// What this node shows to others, and how it knows them.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) me: RaftId,
    pub(crate) cluster_id: String,
    pub(crate) tls: NodeTls,
    pub(crate) addresses: Addresses,
    pub(crate) is_replica: Arc<dyn Fn(RaftId) -> bool + Send + Sync>,
    /// The time limit of a call, including a new connection.
    pub(crate) timeout: Duration,
    /// The connection to each node, with its address. openraft makes a new [`Peer`] for each
    /// election, whose time limit may be too short for a handshake.
    pub(crate) clients: Arc<Mutex<Clients>>,
    pub(crate) moves: super::moves::Moves,
    pub(crate) floor: super::restart::Floor,
}

impl Network {
    fn clients(&self) -> MutexGuard<'_, Clients> {
        self.clients.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn client(&self, node: RaftId, address: String) -> Result<Client, ConnectError> {
        let target = self.target(node, address);
        if let Some((at, client)) = self.clients().get(&node)
            && *at == target.address
        {
            return Ok(client.clone());
        }
        let client = limited(client::connect_lazy(&target)?);
        let mut clients = self.clients();
        clients.retain(|node, _| (self.addresses)(*node).is_some());
        clients.insert(node, (target.address, client.clone()));
        Ok(client)
    }

    pub(crate) fn target(&self, node: RaftId, address: String) -> Target {
        // Ids are given out as 32 bits; another one is no node's name.
        let node = u32::try_from(node).unwrap_or_default();
        Target {
            address: self.moves.resolve(node, address),
            trust: Trust::Member(self.tls.clone()),
            name: ServerName::Node { node, cluster_id: self.cluster_id.clone() },
            identity: None,
        }
    }
}

/// A client with the limits both sides keep.
pub(crate) fn limited(channel: Channel) -> Client {
    RaftClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: RaftId, node: &RaftNode) -> Peer {
        let fallback = node.address.clone();
        let appends = InFlight::new(2 * self.timeout);
        Peer { network: self.clone(), target, fallback, appends }
    }
}

/// Another node.
pub(crate) struct Peer {
    network: Network,
    target: RaftId,
    /// Where it was when it was added to Raft's configuration.
    fallback: String,
    appends: InFlight<CallError>,
}

/// What the receiver of a snapshot's piece answers.
#[derive(Serialize, Deserialize)]
pub(crate) enum SnapshotAnswer {
    Taken(InstallSnapshotResponse<RaftId>),
    Mismatch(SnapshotMismatch),
}

#[derive(Debug, Error)]
enum CallError {
    #[error("no answer in time")]
    Timeout,
    #[error("a read replica takes no part in Raft")]
    Replica,
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Status(#[from] Status),
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl Peer {
    /// Returns a call that can outlive this peer.
    fn call<Q: Serialize, A: DeserializeOwned>(
        &self,
        method: RPCTypes,
        question: Q,
        limit: Duration,
    ) -> impl Future<Output = Result<A, CallError>> + use<Q, A> {
        let (network, target) = (self.network.clone(), self.target);
        let address = (network.addresses)(target).unwrap_or_else(|| self.fallback.clone());
        async move {
            // INVARIANT: openraft trusts every reply, so no replica may give one.
            if (network.is_replica)(target) {
                return Err(CallError::Replica);
            }
            let request = Request::new(RaftMessage { payload: codec::encode(&question)? });
            let mut client = network.client(target, address)?;
            let answer = async {
                match method {
                    RPCTypes::Vote => client.vote(request).await,
                    RPCTypes::AppendEntries => client.append_entries(request).await,
                    RPCTypes::InstallSnapshot => client.install_snapshot(request).await,
                }
            };
            let Ok(answer) = tokio::time::timeout(limit.max(network.timeout), answer).await else {
                // After a partition, a new connection recovers sooner than TCP's retransmissions.
                network.clients().remove(&target);
                return Err(CallError::Timeout);
            };
            Ok(codec::decode(&answer?.into_inner().payload)?)
        }
    }

    fn failed<E: std::error::Error>(
        &self,
        error: &CallError,
        action: RPCTypes,
        limit: Duration,
    ) -> Failed<E> {
        match error {
            CallError::Timeout => RPCError::Timeout(Timeout {
                action,
                id: self.network.me,
                target: self.target,
                timeout: limit,
            }),
            CallError::Replica
            | CallError::Connect(_)
            | CallError::Status(_)
            | CallError::Codec(_)
            | CallError::Task(_) => RPCError::Unreachable(Unreachable::new(error)),
        }
    }
}

impl RaftNetwork<TypeConfig> for Peer {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<RaftId>, RPCError<RaftId, RaftNode, RaftError<RaftId>>> {
        let (action, limit) = (RPCTypes::AppendEntries, option.hard_ttl());
        let (span, call) = (Span::of(&rpc), self.call(action, rpc, limit));
        let answer = self.appends.reply(span, call).await;
        answer.map_err(|error| self.failed(&error, action, limit))
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<RaftId>, Failed<InstallSnapshotError>> {
        let (action, limit) = (RPCTypes::InstallSnapshot, option.hard_ttl());
        let answer = self.call(action, rpc, limit).await;
        match answer.map_err(|error| self.failed(&error, action, limit))? {
            SnapshotAnswer::Taken(response) => Ok(response),
            SnapshotAnswer::Mismatch(mismatch) => {
                let mismatch = RaftError::APIError(InstallSnapshotError::from(mismatch));
                Err(RPCError::RemoteError(RemoteError::new(self.target, mismatch)))
            }
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<RaftId>,
        option: RPCOption,
    ) -> Result<VoteResponse<RaftId>, RPCError<RaftId, RaftNode, RaftError<RaftId>>> {
        let (action, limit) = (RPCTypes::Vote, option.hard_ttl());
        let own_log = rpc.last_log_id;
        // If openraft gives up, the task still completes the handshake for the next election.
        let answer = tokio::spawn(self.call(action, rpc, limit)).await;
        let answer = answer.unwrap_or_else(|error| Err(error.into()));
        let mut answer: VoteResponse<RaftId> =
            answer.map_err(|error| self.failed(&error, action, limit))?;
        answer.vote_granted &= self.network.floor.admits(own_log);
        Ok(answer)
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(PAUSES.build())
    }
}
