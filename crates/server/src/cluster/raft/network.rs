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
    OptionalSend, RaftNetworkFactory, RaftNetworkV2,
    errors::{RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, RPCOption},
    raft::{
        AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
        TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use rpc::{
    MESSAGE_BYTES_MAX,
    client::{self, ConnectError, ServerName, Target, Trust},
    node_tls::NodeTls,
    v1::raft_client::RaftClient,
};
use serde::de::DeserializeOwned;
use thiserror::Error;
use tonic::{Code, Response, Status, transport::Channel};
use wire::v1::RaftMessage;

use super::{
    codec::{self, CodecError},
    messages::{AppendReply, Piece, PieceReply, pack, pack_vote},
    types::{RaftId, RaftNode, Snapshot, SnapshotMeta, TypeConfig, Vote},
};

/// The first wait after a node was unreachable; each further one is twice as long.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(20))
    .with_max_delay(Duration::from_millis(500))
    .without_max_times();
/// Half of the limit of a message.
const PIECE_BYTES: usize = 2 << 20;

type Client = RaftClient<Channel>;
type Clients = BTreeMap<RaftId, (String, Client)>;
type Failed = RPCError<TypeConfig>;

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
    /// The connection to each node, with its address. All [`Peer`]s of a node share it.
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
        Peer { network: self.clone(), target, fallback: node.address.clone() }
    }
}

/// Another node.
pub(crate) struct Peer {
    network: Network,
    target: RaftId,
    /// Where it was when it was added to Raft's configuration.
    fallback: String,
}

#[derive(Debug, Error)]
enum CallError {
    #[error("no answer in time")]
    Timeout,
    #[error("a read replica takes no part in Raft")]
    Replica,
    #[error("the node has lost a piece of the snapshot")]
    OutOfOrder,
    #[error(transparent)]
    Connect(#[from] ConnectError),
    #[error(transparent)]
    Status(#[from] Status),
    #[error(transparent)]
    Codec(#[from] CodecError),
}

impl From<CallError> for Failed {
    fn from(error: CallError) -> Self {
        Unreachable::new(&error).into()
    }
}

impl Peer {
    /// Sends a message with `send`, and decodes the reply.
    async fn call<
        A: DeserializeOwned,
        F: Future<Output = Result<Response<RaftMessage>, Status>>,
    >(
        &self,
        message: Result<RaftMessage, CodecError>,
        option: &RPCOption,
        send: impl FnOnce(Client, RaftMessage) -> F,
    ) -> Result<A, CallError> {
        let Self { network, target, fallback } = self;
        // INVARIANT: openraft trusts every reply, so no replica may give one.
        if (network.is_replica)(*target) {
            return Err(CallError::Replica);
        }
        let address = (network.addresses)(*target).unwrap_or_else(|| fallback.clone());
        let answer = send(network.client(*target, address)?, message?);
        let limit = option.hard_ttl().max(network.timeout);
        let Ok(answer) = tokio::time::timeout(limit, answer).await else {
            // After a partition, a new connection recovers sooner than TCP's retransmissions.
            network.clients().remove(target);
            return Err(CallError::Timeout);
        };
        Ok(codec::decode(&answer?.into_inner().payload)?)
    }

    /// Returns the node's vote after the last piece, or after the first one that it refuses.
    async fn send_pieces(
        &self,
        vote: Vote,
        Snapshot { meta, snapshot: state }: Snapshot,
        option: &RPCOption,
    ) -> Result<Vote, CallError> {
        let SnapshotMeta { last_log_id, last_membership } = meta;
        let transfer = format!("{vote} {last_log_id:?}");
        let mut offset = 0;
        loop {
            let end = state.len().min(offset + PIECE_BYTES);
            let piece = Piece {
                vote,
                last_log_id,
                last_membership: last_membership.clone(),
                transfer: transfer.clone(),
                offset: offset as u64,
                data: state[offset..end].to_vec(),
                is_last: end == state.len(),
            };
            let send = |mut client: Client, it| async move { client.install_snapshot(it).await };
            match self.call(pack(&piece), option, send).await? {
                PieceReply::Taken(theirs) if piece.is_last || theirs > vote => return Ok(theirs),
                PieceReply::Taken(_) => offset = end,
                PieceReply::OutOfOrder { .. } => return Err(CallError::OutOfOrder),
            }
        }
    }

    /// Withdraws a vote for this node while it may have lost a part of its log.
    fn counted(
        &self,
        request: &VoteRequest<TypeConfig>,
        mut answer: VoteResponse<TypeConfig>,
    ) -> VoteResponse<TypeConfig> {
        answer.vote_granted &= self.network.floor.admits(request.last_log_id);
        answer
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = Vec<u8>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, Failed> {
        let send = |mut client: Client, it| async move { client.append_entries(it).await };
        let reply: AppendReply = self.call(pack(&rpc), &option, send).await?;
        Ok(reply.result(&rpc).map_err(CallError::from)?)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failed> {
        let send = |mut client: Client, it| async move { client.vote(it).await };
        Ok(self.counted(&rpc, self.call(pack_vote(&rpc), &option, send).await?))
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Failed> {
        let send = |mut client: Client, it| async move { client.pre_vote(it).await };
        let answer = match self.call(pack_vote(&rpc), &option, send).await {
            // During a rolling upgrade, a voter without this call decides in the real election.
            Err(CallError::Status(status)) if status.code() == Code::Unimplemented => {
                VoteResponse::new(rpc.vote, None, true)
            }
            answer => answer?,
        };
        Ok(self.counted(&rpc, answer))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            closed = cancel => Err(closed.into()),
            sent = self.send_pieces(vote, snapshot, &option) => {
                sent.map(SnapshotResponse::new).map_err(|error| Unreachable::new(&error).into())
            }
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Failed> {
        let send = |mut client: Client, it| async move { client.transfer_leader(it).await };
        Ok(self.call(pack(&rpc), &option, send).await?)
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(PAUSES.build()))
    }
}
