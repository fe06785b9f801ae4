//! The messages between nodes for which openraft has no stable encoding.
//!
//! **Invariants.** The encoding names no field and no variant, so their order is the format. The
//! previous release reads and writes the same bytes.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};
use wire::v1::RaftMessage;

use super::{
    codec::{self, CodecError},
    types::{LogId, Membership, TypeConfig, Vote},
};

/// A follower's reply to entries or to a heartbeat.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendReply {
    Accepted,
    /// The format reserves this reply, and no node sends it.
    AcceptedUpTo(Option<LogId>),
    Conflict,
    HigherVote(Vote),
}

impl AppendReply {
    pub(super) fn of(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Accepted,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// Fails if no follower can have given this reply to `request`.
    pub(super) fn result(
        self,
        request: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, CodecError> {
        match (self, request.prev_log_id) {
            (Self::Accepted, _) => Ok(Ok(request.last_log_id())),
            (Self::Conflict, Some(log_id)) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
            (Self::HigherVote(vote), _) => Ok(Err(AppendError::HigherVote(vote))),
            (Self::AcceptedUpTo(_) | Self::Conflict, _) => Err(CodecError::Malformed),
        }
    }
}

/// A part of a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) struct Piece {
    pub(super) vote: Vote,
    pub(super) last_log_id: Option<LogId>,
    pub(super) last_membership: Membership,
    /// Pieces with the same text here belong to the same snapshot.
    pub(super) transfer: String,
    pub(super) offset: u64,
    pub(super) data: Vec<u8>,
    pub(super) is_last: bool,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum PieceReply {
    /// With the sender's vote, or with a higher one that refuses the sender.
    Taken(Vote),
    /// The receiver lacks earlier pieces. Each pair is a transfer with an offset.
    OutOfOrder { expected: (String, u64), found: (String, u64) },
}

pub(super) fn pack<T: Serialize>(value: &T) -> Result<RaftMessage, CodecError> {
    Ok(RaftMessage { payload: codec::encode(value)?, transfer_from: Vec::new() })
}

pub(super) fn pack_vote(request: &VoteRequest<TypeConfig>) -> Result<RaftMessage, CodecError> {
    let transfer_from = request.leadership_transfer_from.as_ref().map(codec::encode).transpose()?;
    let payload = codec::encode(&(request.vote, request.last_log_id))?;
    Ok(RaftMessage { payload, transfer_from: transfer_from.unwrap_or_default() })
}

pub(super) fn unpack_vote(message: &RaftMessage) -> Result<VoteRequest<TypeConfig>, CodecError> {
    let (vote, last_log_id) = codec::decode(&message.payload)?;
    let transfer_from = Some(message.transfer_from.as_slice()).filter(|bytes| !bytes.is_empty());
    let leadership_transfer_from = transfer_from.map(codec::decode).transpose()?;
    Ok(VoteRequest { vote, last_log_id, leadership_transfer_from })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::raft::types::log_id;

    #[test]
    fn a_vote_request_keeps_its_payload_during_a_transfer() {
        let ordinary = VoteRequest::new(Vote::new(5, 2), Some(log_id(4, 1, 9)));
        let from = Some(Vote::new_committed(4, 1));
        let transfer = VoteRequest { leadership_transfer_from: from, ..ordinary };
        for request in [ordinary, transfer] {
            let message = pack_vote(&request).unwrap();
            assert_eq!(message.payload, [1, 5, 2, 0, 1, 4, 1, 9]);
            assert_eq!(unpack_vote(&message), Ok(request));
        }
    }

    #[test]
    fn a_follower_cannot_acknowledge_entries_that_it_was_not_sent() {
        let heartbeat = |prev_log_id| AppendEntriesRequest {
            vote: Vote::new_committed(4, 1),
            prev_log_id,
            entries: Vec::new(),
            leader_commit: None,
        };
        let [sent, later] = [8, 9].map(|index| Some(log_id(4, 1, index)));
        assert_eq!(AppendReply::Accepted.result(&heartbeat(sent)), Ok(Ok(sent)));
        assert!(AppendReply::AcceptedUpTo(later).result(&heartbeat(sent)).is_err());
        assert!(AppendReply::Conflict.result(&heartbeat(None)).is_err());
    }
}
