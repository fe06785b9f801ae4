//! Indexes of the streams, so that an input from one peer does not scan the streams of all.
//!
//! **Invariants.** [`StreamIndex::update`] follows every change of a stream's heartbeat fields.

use std::collections::BTreeSet;

use crate::{NodeId, stream::Stream};

#[derive(Debug, Default)]
pub(crate) struct StreamIndex {
    /// Every peer, by the time of its next heartbeat.
    heartbeats: BTreeSet<(u64, NodeId)>,
    /// The peers that ask for the progress of read replicas.
    pub(crate) asking: BTreeSet<NodeId>,
    /// The peers at which a caller waits.
    pub(crate) waiting: BTreeSet<NodeId>,
}

impl StreamIndex {
    pub(crate) fn update(&mut self, peer: NodeId, stream: &mut Stream) {
        let due_ms = stream.due_ms();
        if stream.indexed_ms != Some(due_ms) {
            if let Some(old_ms) = stream.indexed_ms.replace(due_ms) {
                self.heartbeats.remove(&(old_ms, peer));
            }
            self.heartbeats.insert((due_ms, peer));
        }
    }

    /// As [`Self::update`], after a heartbeat from the peer.
    pub(crate) fn heard(&mut self, peer: NodeId, stream: &mut Stream) {
        let asks = !stream.wanted.is_empty();
        for (set, is_member) in [(&mut self.asking, asks), (&mut self.waiting, stream.is_awaited)] {
            if is_member {
                set.insert(peer);
            } else {
                set.remove(&peer);
            }
        }
        self.update(peer, stream);
    }

    pub(crate) fn remove(&mut self, peer: NodeId, stream: &Stream) {
        self.heartbeats.remove(&(stream.indexed_ms.unwrap_or_default(), peer));
        self.asking.remove(&peer);
        self.waiting.remove(&peer);
    }

    pub(crate) fn first_due_ms(&self) -> Option<u64> {
        self.heartbeats.first().map(|(due_ms, _)| *due_ms)
    }

    /// Returns the peers whose heartbeat is due.
    pub(crate) fn due(&self, now_ms: u64) -> BTreeSet<NodeId> {
        let due = self.heartbeats.iter().take_while(|(due_ms, _)| *due_ms <= now_ms);
        due.map(|(_, peer)| *peer).collect()
    }
}
