//! What is kept of the transactions that are not stable, between nodes: a copy for a peer that was
//! mended, and a peer's in the place of this node's own.
//!
//! **Invariants.** What a peer gets is durable here, and of a node that trusts its own. What is
//! taken is of the very state that it is taken to. It stands in the log at its place: else members
//! that were all mended lately, and all start again, would have nobody to ask.
//!
//! **Must not know:** whose writes are doubted.

use std::sync::Arc;

use crdt::{VersionVector, dominates};
use model::Timestamp;
use replication::{
    AskKept, Digest, Frame, KEPT_BYTES_MAX, KEPT_PIECE_BYTES_MAX, Kept, NodeId, Taken,
};
use wire::repair::encode_kept;

use crate::{Effect, Node, frame};

/// A copy for a peer; at most one each.
pub(crate) struct KeptCopy {
    peer: NodeId,
    session: u64,
    /// It is made once all of this is applied.
    at: VersionVector,
    /// Where the piece begins that is waited for.
    offset: Option<u64>,
    made: Option<Made>,
    is_sent: bool,
}

struct Made {
    of: Digest,
    /// What it waits for to be durable.
    lsn: u64,
    bytes: Arc<[u8]>,
}

impl Node {
    pub(crate) fn copy_kept(&mut self, peer: NodeId, session: u64, ask: AskKept) {
        let AskKept { at, offset } = ask;
        let known = self.kept_copies.iter_mut().find(|copy| copy.peer == peer);
        match known {
            Some(copy) if copy.session == session && offset > 0 => copy.offset = Some(offset),
            Some(_) | None if offset > 0 => {}
            Some(_) | None => {
                self.kept_copies.retain(|copy| copy.peer != peer);
                let offset = Some(offset);
                self.kept_copies.push(KeptCopy {
                    peer,
                    session,
                    at,
                    offset,
                    made: None,
                    is_sent: false,
                });
            }
        }
    }

    pub(crate) fn forget_kept_copy(&mut self, peer: NodeId) {
        self.kept_copies.retain(|copy| copy.peer != peer);
    }

    /// The pieces that are due.
    pub(crate) fn kept_pieces(&mut self) -> Vec<Effect> {
        if self.kept_copies.is_empty() || self.is_mending() {
            return Vec::new();
        }
        let mut copies = std::mem::take(&mut self.kept_copies);
        let out = copies.iter_mut().filter_map(|copy| self.kept_piece(copy)).collect();
        copies.retain(|copy| !copy.is_sent);
        self.kept_copies = copies;
        out
    }

    fn kept_piece(&self, copy: &mut KeptCopy) -> Option<Effect> {
        if copy.made.is_none() && dominates(self.vector(), &copy.at) {
            copy.made = Some(self.make_kept());
        }
        let durable = self.durable_lsn();
        let Made { of, lsn: _, bytes } = copy.made.as_ref().filter(|made| made.lsn <= durable)?;
        // Who asks for more than can be copied waits in vain, and asks another.
        let length = Some(bytes.len() as u64).filter(|length| *length <= KEPT_BYTES_MAX)?;
        let offset = copy.offset.take()?;
        let rest = bytes.get(usize::try_from(offset).ok()?..)?;
        let piece = rest.chunks(KEPT_PIECE_BYTES_MAX).next().unwrap_or_default();
        let kept = Kept { of: of.clone(), length, offset, bytes: piece.into() };
        copy.is_sent = offset + kept.bytes.len() as u64 == length;
        let frame = frame::to_message(Frame::Kept(kept), self.features, Default::default());
        Some(Effect::Send { peer: copy.peer, session: copy.session, frame })
    }

    fn make_kept(&self) -> Made {
        let bytes = self.identity.keep().to_bytes().into();
        Made { of: self.slots_digest(), lsn: self.applied_lsn(), bytes }
    }

    /// The digest of the slots alone.
    fn slots_digest(&self) -> Digest {
        let state = self.identity.state();
        let (at, collected) = (state.vector().clone(), state.collected());
        Digest { at, collected, total: state.digest().total() }
    }

    pub(crate) fn take_kept(&mut self, now: Timestamp, of: &Digest, bytes: &[u8]) -> Vec<Effect> {
        let taken = self.taken(of, bytes);
        let mut out = Vec::new();
        if taken == Taken::Whole {
            // The digest that was taken is that of another state.
            (self.probe, self.noted) = (None, Default::default());
            out.extend(encode_kept(bytes).map(|bytes| {
                let lsn = self.replication.note(Arc::clone(&bytes));
                Effect::Persist { lsn, bytes }
            }));
            self.record_repair(self.applied_lsn());
        }
        let effects = self.replication.kept_taken(now.ms(), taken);
        out.extend(self.perform(now, effects));
        out
    }

    fn taken(&mut self, of: &Digest, bytes: &[u8]) -> Taken {
        let ours = self.slots_digest();
        if (&ours.at, ours.collected) != (&of.at, of.collected) {
            return Taken::NotYet;
        }
        if ours.total != of.total {
            return Taken::Different;
        }
        match self.identity.take_kept(bytes) {
            Ok(news) => {
                self.conflicts.extend(news);
                Taken::Whole
            }
            Err(_) => Taken::Malformed,
        }
    }
}
