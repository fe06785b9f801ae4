//! Receives a leader's snapshot piece by piece, and installs it.
//!
//! **Invariants.** A node holds at most one partial snapshot, of at most [`SNAPSHOT_BYTES_MAX`].

use std::sync::{Mutex, PoisonError};

use openraft::{
    LogIdOptionExt as _, async_runtime::WatchReceiver as _, raft::AppendEntriesRequest,
};
use tonic::Status;

use super::{
    ControlMachine, Local,
    machine::SNAPSHOT_BYTES_MAX,
    messages::{Piece, PieceReply},
    service::stopped,
    types::{Entry, LogId, Snapshot, SnapshotMeta, Vote},
};

/// The latest transfer, and its bytes so far.
#[derive(Default)]
pub(super) struct Incoming(Mutex<(String, Vec<u8>)>);

impl Incoming {
    pub(super) async fn receive<M: ControlMachine>(
        &self,
        local: &Local<M>,
        piece: Piece,
    ) -> Result<PieceReply, Status> {
        check(&piece)?;
        let state = match self.add(&piece) {
            Ok(state) => state,
            Err(reply) => return Ok(reply),
        };
        let Piece { vote, last_log_id, last_membership, .. } = piece;
        if let Some(end) = last_log_id {
            drop_contradicted(local, vote, end).await?;
        }
        let meta = SnapshotMeta { last_log_id, last_membership };
        let installed = local.raft.install_full_snapshot(vote, Snapshot { meta, snapshot: state });
        Ok(PieceReply::Taken(installed.await.map_err(|error| stopped(&error))?.vote))
    }

    /// Returns the whole state after the last piece, or else the reply to this piece.
    fn add(&self, piece: &Piece) -> Result<Vec<u8>, PieceReply> {
        let mut partial = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (transfer, state) = &mut *partial;
        let offset = usize::try_from(piece.offset).unwrap_or(usize::MAX);
        if offset > 0 && (*transfer != piece.transfer || offset > state.len()) {
            let at = |offset| (piece.transfer.clone(), offset);
            return Err(PieceReply::OutOfOrder { expected: at(0), found: at(piece.offset) });
        }
        transfer.clone_from(&piece.transfer);
        // A sender repeats a piece whose reply it has missed.
        state.truncate(offset);
        state.extend_from_slice(&piece.data);
        if piece.is_last { Ok(std::mem::take(state)) } else { Err(PieceReply::Taken(piece.vote)) }
    }
}

fn check(piece: &Piece) -> Result<(), Status> {
    let offset = usize::try_from(piece.offset).unwrap_or(usize::MAX);
    if offset.saturating_add(piece.data.len()) > SNAPSHOT_BYTES_MAX {
        let message = format!("a snapshot over {SNAPSHOT_BYTES_MAX} bytes");
        return Err(Status::resource_exhausted(message));
    }
    if piece.last_log_id.is_some_and(|end| end.leader_id > piece.vote.leader_id) {
        return Err(Status::invalid_argument("a snapshot from a later term than its sender's"));
    }
    Ok(())
}

/// Deletes the entries that lie before a snapshot's `end` but come from a later term. They can
/// never be committed. openraft 0.10.2 keeps them if the log is shorter than the snapshot, and a
/// crash during the installation would then leave a log that seems to be ahead of the state.
async fn drop_contradicted<M: ControlMachine>(
    local: &Local<M>,
    vote: Vote,
    end: LogId,
) -> Result<(), Status> {
    let first_open = local.raft.metrics().borrow_watched().local_committed.next_index();
    let open = local.disk.entries::<Entry>(first_open..end.index.max(first_open)).await;
    let open = open.map_err(|error| stopped(&error))?;
    if let Some(entry) = open.iter().find(|entry| entry.log_id > end) {
        // A follower deletes its log from the entry that differs from the leader's previous one.
        let prev_log_id = Some(LogId::new(end.leader_id, entry.log_id.index));
        let entries = Vec::new();
        let probe = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit: None };
        let _conflict = local.raft.append_entries(probe).await.map_err(|error| stopped(&error))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::raft::types::log_id;

    fn piece(transfer: &str, offset: u64, data: &[u8], is_last: bool) -> Piece {
        Piece {
            vote: Vote::new_committed(1, 1),
            last_log_id: None,
            last_membership: Default::default(),
            transfer: transfer.to_owned(),
            offset,
            data: data.to_vec(),
            is_last,
        }
    }

    #[test]
    fn snapshots_are_taken_up_to_their_limit_and_their_senders_term() {
        let is_taken = |offset, data: &[u8]| check(&piece("a", offset, data, true)).is_ok();
        let max = u64::try_from(SNAPSHOT_BYTES_MAX).unwrap();
        assert!(is_taken(max - 1, b"x") && is_taken(max, b""));
        assert!(!is_taken(max, b"x") && !is_taken(u64::MAX, b"x"));
        let later = Piece { last_log_id: Some(log_id(2, 1, 5)), ..piece("a", 0, b"", true) };
        assert!(check(&later).is_err());
    }

    #[test]
    fn pieces_join_only_in_order_and_within_one_transfer() {
        let incoming = Incoming::default();
        let is_taken = |piece| matches!(incoming.add(&piece), Err(PieceReply::Taken(_)));
        assert!(is_taken(piece("a", 0, b"abandoned", false)));
        assert!(!is_taken(piece("b", 2, b"cd", false)), "another transfer");
        assert!(is_taken(piece("b", 0, b"ab", false)));
        assert!(!is_taken(piece("b", 4, b"ef", false)), "a hole");
        assert!(is_taken(piece("b", 2, b"cd", false)) && is_taken(piece("b", 2, b"cd", false)));
        assert_eq!(incoming.add(&piece("b", 4, b"e", true)), Ok(b"abcde".to_vec()));
        assert!(incoming.add(&piece("b", 4, b"e", true)).is_err(), "the last piece again");
    }
}
