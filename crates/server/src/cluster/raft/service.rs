//! Raft's messages from other nodes.
//!
//! **Invariants.** Only nodes that the closures know are heard, and only as themselves: a leader's
//! or candidate's message must come with that node's certificate, and a node that never votes is
//! neither. Who was removed is heard until Raft's own configuration is without it: the others may
//! need its vote to change that, and a leader takes itself out. A command is taken only from who
//! may propose it. What openraft would assert of a message is checked before it sees it.
//!
//! **Must not know:** the roster; the closures it is given do.

use std::{sync::Arc, time::Instant};

use openraft::{
    async_runtime::WatchReceiver as _,
    raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest},
};
use rpc::{
    MESSAGE_BYTES_MAX,
    peer::{self, Fingerprint},
    v1::raft_server::{self, RaftServer},
};
use serde::Serialize;
use tonic::{Request, Response, Status};
use wire::{
    Message as _,
    v1::{
        ControlCommand, OfferLeadReply, OfferLeadRequest, ProposeReply, ProposeRequest, RaftMessage,
    },
};

use super::{
    COMMAND_BYTES_MAX, ControlMachine, Local, NOT_LEADER, ProposeError,
    codec::{self, CodecError},
    incoming::Incoming,
    messages::{AppendReply, Piece, pack, unpack_vote},
    replicas::ProposalBudgets,
    types::{LogId, Raft, RaftId, RaftRole, TypeConfig, Vote},
    votes,
};

/// A node that calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// Its id.
    pub node: u32,
    /// How it takes part in Raft.
    pub part: RaftRole,
    /// Whether it was removed.
    pub removed: bool,
}

type Find = dyn Fn(&Fingerprint) -> Option<Caller> + Send + Sync;
type MayPropose = dyn Fn(u32, &ControlCommand) -> Result<(), String> + Send + Sync;

/// What is known of callers.
#[derive(Clone)]
pub struct Peers {
    /// Finds the node that a certificate is of.
    pub find: Arc<Find>,
    /// Whether a node may propose a command, or why not.
    pub may_propose: Arc<MayPropose>,
}

/// The gRPC service.
pub struct RaftService<M: ControlMachine> {
    local: Local<M>,
    peers: Peers,
    incoming: Incoming,
    budgets: ProposalBudgets,
}

impl<M: ControlMachine> RaftService<M> {
    pub(crate) fn server(local: Local<M>, peers: Peers) -> RaftServer<Self> {
        RaftServer::new(Self::new(local, peers)).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(crate) fn new(local: Local<M>, peers: Peers) -> Self {
        Self { local, peers, incoming: Incoming::default(), budgets: ProposalBudgets::default() }
    }

    fn raft(&self) -> &Raft<M> {
        &self.local.raft
    }

    fn identify<T>(
        &self,
        request: &Request<T>,
        is_heard: impl Fn(&Caller) -> bool,
    ) -> Result<Caller, Status> {
        peer::identify(request, |fingerprint| (self.peers.find)(fingerprint).filter(&is_heard))
    }

    /// The caller, as a node that may lead: a stolen replica must not win an election.
    fn identify_voter<T>(&self, request: &Request<T>) -> Result<RaftId, Status> {
        let is_heard = |caller: &Caller| {
            !caller.removed || votes(&self.raft().metrics().borrow_watched(), caller.node)
        };
        let Caller { node, part, removed: _ } = self.identify(request, is_heard)?;
        match part {
            RaftRole::Voter => Ok(RaftId::from(node)),
            RaftRole::Learner => {
                Err(Status::permission_denied("a node that never votes never leads"))
            }
        }
    }

    /// Returns a candidate's request, or one that Raft will refuse if its log may be too short.
    fn candidacy(&self, request: &Request<RaftMessage>) -> Result<VoteRequest<TypeConfig>, Status> {
        let sender = self.identify_voter(request)?;
        let rpc = unpack_vote(request.get_ref()).map_err(malformed)?;
        check_sender(sender, &rpc.vote)?;
        let is_admitted = self.local.floor.admits(rpc.last_log_id);
        Ok(if is_admitted { rpc } else { super::restart::hopeless(sender) })
    }
}

fn malformed(error: CodecError) -> Status {
    Status::invalid_argument(error.to_string())
}

fn decode<T: serde::de::DeserializeOwned>(message: &RaftMessage) -> Result<T, Status> {
    codec::decode(&message.payload).map_err(malformed)
}

fn encode<T: Serialize>(answer: &T) -> Result<Response<RaftMessage>, Status> {
    pack(answer).map(Response::new).map_err(|error| Status::internal(error.to_string()))
}

/// A vote is sent by the node it is for.
fn check_sender(sender: RaftId, vote: &Vote) -> Result<(), Status> {
    if vote.leader_id.node_id == sender {
        return Ok(());
    }
    Err(Status::permission_denied("a raft message in another node's name"))
}

fn check_entries(rpc: &AppendEntriesRequest<TypeConfig>) -> Result<(), Status> {
    let mut previous: Option<LogId> = rpc.prev_log_id;
    for entry in &rpc.entries {
        let follows = match previous {
            None => entry.log_id.index == 0,
            Some(previous) => {
                previous.index.checked_add(1) == Some(entry.log_id.index)
                    && previous.leader_id <= entry.log_id.leader_id
            }
        };
        if !follows || entry.log_id.index == u64::MAX {
            return Err(Status::invalid_argument("raft entries that do not follow each other"));
        }
        previous = Some(entry.log_id);
    }
    Ok(())
}

pub(super) fn stopped(error: &dyn std::error::Error) -> Status {
    Status::unavailable(format!("raft does not run here: {error}"))
}

#[tonic::async_trait]
impl<M: ControlMachine> raft_server::Raft for RaftService<M> {
    async fn append_entries(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let sender = self.identify_voter(&request)?;
        let rpc: AppendEntriesRequest<TypeConfig> = decode(request.get_ref())?;
        check_sender(sender, &rpc.vote)?;
        check_entries(&rpc)?;
        self.local.heard_leader();
        let result = self.raft().append_entries(rpc).await.map_err(|error| stopped(&error))?;
        encode(&AppendReply::of(result))
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Result<Response<RaftMessage>, Status> {
        let rpc = self.candidacy(&request)?;
        encode(&self.raft().vote(rpc).await.map_err(|error| stopped(&error))?)
    }

    async fn pre_vote(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let rpc = self.candidacy(&request)?;
        encode(&self.raft().pre_vote(rpc).await.map_err(|error| stopped(&error))?)
    }

    async fn install_snapshot(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let sender = self.identify_voter(&request)?;
        let piece: Piece = decode(request.get_ref())?;
        check_sender(sender, &piece.vote)?;
        encode(&self.incoming.receive(&self.local, piece).await?)
    }

    async fn transfer_leader(
        &self,
        request: Request<RaftMessage>,
    ) -> Result<Response<RaftMessage>, Status> {
        let sender = self.identify_voter(&request)?;
        let rpc: TransferLeaderRequest<TypeConfig> = decode(request.get_ref())?;
        check_sender(sender, rpc.from_leader())?;
        encode(&self.raft().handle_transfer_leader(rpc).await.map_err(|error| stopped(&error))?)
    }

    async fn offer_lead(
        &self,
        request: Request<OfferLeadRequest>,
    ) -> Result<Response<OfferLeadReply>, Status> {
        self.identify_voter(&request)?;
        self.local.accept_lead().await?;
        Ok(Response::new(OfferLeadReply {}))
    }

    async fn propose(
        &self,
        request: Request<ProposeRequest>,
    ) -> Result<Response<ProposeReply>, Status> {
        let caller = self.identify(&request, |caller| !caller.removed)?;
        // Only a leader's roster is new enough to judge by.
        if !self.local.leads() {
            return Err(Status::failed_precondition(NOT_LEADER));
        }
        let command = request.into_inner().command.unwrap_or_default();
        if let Err(why) = (self.peers.may_propose)(caller.node, &command) {
            tracing::warn!(node = caller.node, why, "a proposal is refused");
            return Err(Status::permission_denied(why));
        }
        let command = command.encode_to_vec();
        if command.len() > COMMAND_BYTES_MAX {
            let message = format!("a command over the limit of {COMMAND_BYTES_MAX} bytes");
            return Err(Status::invalid_argument(message));
        }
        if caller.part == RaftRole::Learner && !self.budgets.take(caller.node, Instant::now()) {
            return Err(too_often());
        }
        reply_to(self.local.write(command).await)
    }
}

pub(super) fn too_often() -> Status {
    Status::resource_exhausted("this replica proposes commands too often")
}

/// Encodes the result of another node's proposal.
pub(super) fn reply_to(
    result: Result<wire::v1::ControlReply, ProposeError>,
) -> Result<Response<ProposeReply>, Status> {
    match result {
        Ok(reply) => Ok(Response::new(ProposeReply { reply: Some(reply) })),
        Err(ProposeError::NoLeader) => Err(Status::failed_precondition(NOT_LEADER)),
        Err(error @ (ProposeError::Unknown | ProposeError::Stopped)) => {
            Err(Status::unavailable(error.to_string()))
        }
        Err(error @ ProposeError::Forbidden) => Err(Status::permission_denied(error.to_string())),
        Err(error @ ProposeError::TooLarge { .. }) => {
            Err(Status::invalid_argument(error.to_string()))
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::cluster::raft::types::{self, Entry};

    #[test]
    fn entries_must_follow_what_they_say_they_follow() {
        let log_id = |(term, index)| types::log_id(term, 1, index);
        let check = |previous: Option<(u64, u64)>, entries: &[(u64, u64)]| {
            let entry =
                |at: &(u64, u64)| Entry { log_id: log_id(*at), payload: EntryPayload::Blank };
            let rpc = AppendEntriesRequest {
                vote: Vote::new_committed(9, 1),
                prev_log_id: previous.map(log_id),
                entries: entries.iter().map(entry).collect(),
                leader_commit: None,
            };
            check_entries(&rpc).is_ok()
        };
        assert!(check(None, &[(1, 0), (1, 1), (2, 2)]));
        assert!(check(Some((1, 4)), &[(1, 5)]));
        assert!(check(Some((1, u64::MAX)), &[]));
        assert!(!check(None, &[(1, 1)]), "the first has index 0");
        assert!(!check(Some((1, 4)), &[(1, 6)]), "a hole");
        assert!(!check(Some((1, 4)), &[(1, 5), (1, 5)]), "one twice");
        assert!(!check(Some((2, 4)), &[(1, 5)]), "an older term");
        assert!(!check(Some((1, u64::MAX)), &[(1, 0)]), "past the last index");
        assert!(!check(Some((1, u64::MAX - 1)), &[(1, u64::MAX)]), "the last index");
    }

    #[test]
    fn a_message_in_another_nodes_name_is_refused() {
        assert!(check_sender(2, &Vote::new(5, 2)).is_ok());
        assert!(check_sender(3, &Vote::new(5, 2)).is_err());
        assert!(check_sender(3, &Vote::new_committed(5, 2)).is_err());
    }
}
