//! Limits the replicas that fetch a snapshot from this writer at one time.
//!
//! **Invariants.** A writer never waits for a turn. A replica keeps its turn only briefly while
//! others wait, and it keeps the pieces that it has got.

use std::collections::{BTreeMap, VecDeque};

use crate::{Effect, Fetch, NodeId, Replication};

const TRANSFERS_MAX: usize = 4;
/// While others wait, a turn ends after this time, or after [`PAUSE_MS_MAX`] without a request.
const TURN_MS_MAX: u64 = 10_000;
const PAUSE_MS_MAX: u64 = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Transfers {
    /// The time at which each turn began, and that of its last request.
    turns: BTreeMap<NodeId, (u64, u64)>,
    /// The replicas without a turn, each with its requests.
    queue: VecDeque<(NodeId, Vec<Fetch>)>,
}

impl<P> Replication<P> {
    /// Returns the number of replicas that fetch a snapshot from this node, and that wait to do so.
    pub fn snapshot_transfers(&self) -> (usize, usize) {
        (self.transfers.turns.len(), self.transfers.queue.len())
    }

    /// Reads a piece now, or in the peer's turn.
    pub(crate) fn request_piece(&mut self, peer: NodeId, fetch: Fetch) {
        if !self.is_replica(peer) || self.transfers.turns.contains_key(&peer) {
            self.read_piece(peer, fetch);
        } else if let Some((_, held)) = self.transfers.queue.iter_mut().find(|it| it.0 == peer) {
            held.push(fetch);
        } else {
            self.transfers.queue.push_back((peer, vec![fetch]));
        }
        self.pass_turns();
    }

    pub(crate) fn end_transfer(&mut self, peer: NodeId) {
        self.transfers.turns.remove(&peer);
        self.transfers.queue.retain(|(waiting, _)| *waiting != peer);
    }

    pub(crate) fn pass_turns(&mut self) {
        let (now_ms, is_wanted) = (self.now_ms, !self.transfers.queue.is_empty());
        self.transfers.turns.retain(|_, (began_ms, asked_ms)| {
            now_ms.saturating_sub(*asked_ms) < PAUSE_MS_MAX
                && (!is_wanted || now_ms.saturating_sub(*began_ms) < TURN_MS_MAX)
        });
        while self.transfers.turns.len() < TRANSFERS_MAX
            && let Some((peer, held)) = self.transfers.queue.pop_front()
        {
            self.transfers.turns.insert(peer, (now_ms, now_ms));
            held.into_iter().for_each(|fetch| self.read_piece(peer, fetch));
        }
    }

    fn read_piece(&mut self, peer: NodeId, Fetch { hash, offset, length }: Fetch) {
        let Some(session) = self.streams.get(&peer).map(|stream| stream.session) else { return };
        self.out.push(Effect::ReadSnapshot { peer, session, hash, offset, length });
        self.transfers.turns.entry(peer).and_modify(|(_, asked_ms)| *asked_ms = self.now_ms);
        if self
            .offer()
            .is_some_and(|it| it.hash == hash && offset.saturating_add(length) >= it.bytes)
        {
            self.transfers.turns.remove(&peer);
        }
    }
}
