//! Assembles the transactions that are too long for a stream's window, and so travel in slices.
//!
//! **Invariants.** The bytes that have arrived outlive their stream, and any writer can send the
//! rest. At most [`PARTS_MAX`] transactions are kept in part.
//!
//! **Must not know:** how a transaction is decoded.

use crdt::{Dot, covers};

use crate::{Effect, NodeId, Prefix, Replication, Slice};

const PARTS_MAX: usize = 16;
/// Above the length of any transaction, and that of the longest frame.
const LENGTH_MAX: u64 = 4 << 20;

/// The transactions that have arrived in part, the most recently extended one last.
#[derive(Debug, Default)]
pub(crate) struct Parts(Vec<Part>);

#[derive(Debug)]
struct Part {
    dot: Dot,
    hash: u64,
    bytes: Vec<u8>,
    /// The sender of the last slice, and its time.
    last: (NodeId, u64),
}

impl Parts {
    pub(crate) fn prefixes(&self) -> Vec<Prefix> {
        let prefix =
            |it: &Part| Prefix { dot: it.dot, hash: it.hash, bytes: it.bytes.len() as u64 };
        self.0.iter().map(prefix).collect()
    }

    /// Returns the time of the last slice that `writer` has made or sent.
    pub(crate) fn last_ms(&self, writer: NodeId) -> Option<u64> {
        let own = self.0.iter().filter(|part| [part.dot.actor, part.last.0].contains(&writer));
        own.map(|part| part.last.1).max()
    }
}

impl<P> Replication<P> {
    pub(crate) fn slice(&mut self, peer: NodeId, Slice { after, length, bytes }: Slice) {
        let end = after.bytes.saturating_add(bytes.len() as u64);
        if end > length || length > LENGTH_MAX {
            return self.refuse_peer(peer, "it sent a slice outside its transaction");
        }
        let (Parts(parts), Some(stream)) = (&mut self.parts, self.streams.get_mut(&peer)) else {
            return;
        };
        stream.taken_in_ms.get_or_insert(self.now_ms);
        self.index.update(peer, stream);
        if covers(self.log.applied(), &after.dot) || self.early.get(&after.dot).is_some() {
            return;
        }
        let known = parts.iter().position(|it| (it.dot, it.hash) == (after.dot, after.hash));
        let mut whole = known.map(|at| parts.remove(at).bytes).unwrap_or_default();
        match (whole.len() as u64).checked_sub(after.bytes).map(usize::try_from) {
            Some(Ok(known)) => whole.extend_from_slice(bytes.get(known..).unwrap_or_default()),
            Some(Err(_)) | None => stream.dropped = true,
        }
        if whole.len() as u64 == length {
            self.out.push(Effect::Decode { peer, session: stream.session, bytes: whole });
        } else {
            let last = (peer, self.now_ms);
            parts.push(Part { dot: after.dot, hash: after.hash, bytes: whole, last });
            parts.drain(..parts.len().saturating_sub(PARTS_MAX));
        }
    }

    pub(crate) fn forget_applied_parts(&mut self) {
        self.parts.0.retain(|part| !covers(self.log.applied(), &part.dot));
    }
}
