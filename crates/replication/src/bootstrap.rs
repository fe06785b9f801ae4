//! Snapshots on a stream: for who lacks what the log does not hold any more.
//!
//! A sender that cannot serve a subscription from its log offers its newest snapshot. The receiver
//! fetches it piece by piece from one peer at a time, and joins it to its state once it has all of
//! it on its disk; then it subscribes anew, and the log's tail follows.
//!
//! **Invariants.** What was fetched is kept, so that a restart of either side goes on where it was.
//! Nobody is waited for: if the peer that is there does not have that snapshot its own begins, and
//! the first goes on when it is offered again and less is left of it. What is asked for and not
//! written is bounded, at either side. A snapshot that tells of more of this node's transactions
//! than this node has is refused.
//!
//! **Must not know:** what a snapshot holds, besides its version vector.

use std::collections::{BTreeMap, VecDeque};

use crdt::{VersionVector, dominates};

use crate::{Effect, Fetch, Frame, NodeId, Piece, Replication, Snapshot, window::WINDOW_BYTES_MIN};

/// Bytes that are asked for at a time.
pub const FETCH_BYTES: u64 = 256 << 10;
/// Pieces that are asked for and not written, at most.
pub const FETCHES_AHEAD_MAX: u64 = 8;
/// Pieces that a peer may ask for before it got any of them.
pub const FETCHES_MAX: usize = 64;
/// A piece that arrives within this time of the previous one doubles the length of later pieces.
const PIECE_FAST_MS: u64 = 100;
/// A piece that takes longer than this halves it.
const PIECE_SLOW_MS: u64 = 1_000;

#[derive(Debug)]
pub(crate) struct Bootstrap {
    fetch_bytes: u64,
    /// A further limit on a piece, so that one arrives in time over a slow link.
    link_bytes: u64,
    /// The newest snapshot here, and up to which lsn it has the log's effect.
    own: Option<(Snapshot, u64)>,
    /// What peers offer, whose streams are open.
    offers: BTreeMap<NodeId, Snapshot>,
    /// What is on this node's disk of a snapshot, and how much.
    partial: Option<(Snapshot, u64)>,
    /// The same of one that a peer did not have: each takes its snapshots at moments of its own.
    aside: Option<(Snapshot, u64)>,
    fetching: Option<Fetching>,
}

impl Default for Bootstrap {
    fn default() -> Self {
        let (fetch_bytes, offers) = (FETCH_BYTES, BTreeMap::new());
        let link_bytes = FETCH_BYTES;
        Self {
            fetch_bytes,
            link_bytes,
            own: None,
            offers,
            partial: None,
            aside: None,
            fetching: None,
        }
    }
}

impl Bootstrap {
    /// Goes back to what was put aside, if it is offered and nearer to its end.
    fn take_up_aside(&mut self) {
        let Self { fetch_bytes: _, link_bytes: _, own: _, offers, partial, aside, fetching } = self;
        let Some(begun @ (snapshot, _)) = *aside else { return };
        let left = |(snapshot, written): (Snapshot, u64)| snapshot.bytes.saturating_sub(written);
        let asked_for = fetching.as_ref().map(|fetching| (fetching.snapshot, 0));
        let is_nearer = partial.or(asked_for).is_none_or(|other| left(begun) < left(other));
        if is_nearer && offers.values().any(|offer| *offer == snapshot) {
            std::mem::swap(partial, aside);
            *fetching = None;
        }
    }
}

#[derive(Debug)]
struct Fetching {
    peer: NodeId,
    snapshot: Snapshot,
    asked: u64,
    received: u64,
    written: u64,
    /// The lengths of the pieces that were asked for and have not arrived.
    lengths: VecDeque<u64>,
    /// The time of the last piece, or of the first request.
    piece_ms: u64,
    /// All of it is written, and is being read.
    finishing: bool,
}

impl<P> Replication<P> {
    /// The newest snapshot of this node, which has the effect of its log up to `lsn`.
    pub fn set_snapshot(&mut self, now_ms: u64, snapshot: Snapshot, lsn: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        self.bootstrap.own = Some((snapshot, lsn));
        self.pump_all();
        self.take()
    }

    /// Asks for less than [`FETCH_BYTES`] at a time.
    pub fn set_fetch_bytes(&mut self, bytes: u64) {
        self.bootstrap.fetch_bytes = bytes.clamp(1, FETCH_BYTES);
    }

    /// At start-up: so much of a peer's snapshot is on this node's disk.
    pub fn set_partial(&mut self, snapshot: Snapshot, written: u64) {
        self.bootstrap.partial = Some((snapshot, written.min(snapshot.bytes)));
    }

    /// The snapshots of which anything on the disk is still needed, besides those that were joined.
    pub fn fetched(&self) -> impl Iterator<Item = Snapshot> {
        let Bootstrap { partial, aside, fetching, .. } = &self.bootstrap;
        let begun = partial.iter().chain(aside).map(|(snapshot, _)| *snapshot);
        begun.chain(fetching.iter().map(|fetching| fetching.snapshot))
    }

    /// What can be offered to a peer who lacks what the log does not hold.
    pub(crate) fn offer(&self) -> Option<Snapshot> {
        let (snapshot, lsn) = self.bootstrap.own?;
        let behind = lsn < self.log.whole_lsn().max(self.repair.changed_lsn);
        let is_sound = !self.is_outvoted() && !self.distrusts_kept();
        (!behind && is_sound).then_some(snapshot)
    }

    pub(crate) fn offered(&mut self, peer: NodeId, snapshot: Snapshot) {
        self.bootstrap.offers.insert(peer, snapshot);
        self.fetch_on();
    }

    /// Begins to fetch, or goes on.
    pub(crate) fn fetch_on(&mut self) {
        self.bootstrap.take_up_aside();
        let Bootstrap { fetch_bytes, link_bytes, offers, partial, fetching, .. } =
            &mut self.bootstrap;
        let fetch_bytes = *fetch_bytes.min(link_bytes);
        if fetching.is_none() {
            let begun = partial.map(|(snapshot, _)| snapshot);
            let best = offers.iter().find(|(_, offer)| Some(**offer) == begun);
            let Some((peer, offer)) = best.or_else(|| offers.first_key_value()) else { return };
            let (snapshot, written) = partial.unwrap_or((*offer, 0));
            // Its end is asked for again, so that it is somebody's who is a member now.
            let written = written.min(snapshot.bytes.saturating_sub(1));
            let (asked, received) = (written, written);
            let (peer, lengths, piece_ms, finishing) = (*peer, VecDeque::new(), self.now_ms, false);
            let begun =
                Fetching { peer, snapshot, asked, received, written, lengths, piece_ms, finishing };
            *fetching = Some(begun);
        }
        let Some(fetching) = fetching else { return };
        let Fetching { peer, snapshot, asked, written, lengths, finishing, .. } = fetching;
        let (peer, mut frames) = (*peer, Vec::new());
        if *written >= snapshot.bytes {
            if !std::mem::replace(finishing, true) {
                self.out.push(Effect::FinishSnapshot { snapshot: *snapshot });
            }
            return;
        }
        while *asked < snapshot.bytes
            && asked.saturating_sub(*written) < FETCHES_AHEAD_MAX * fetch_bytes
        {
            let length = fetch_bytes.min(snapshot.bytes - *asked);
            frames.push(Fetch { hash: snapshot.hash, offset: *asked, length });
            lengths.push_back(length);
            *asked += length;
        }
        for fetch in frames {
            self.send(peer, Frame::Fetch(fetch));
        }
    }

    pub(crate) fn fetch(&mut self, peer: NodeId, fetch: Fetch) {
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        if stream.fetches >= FETCHES_MAX || fetch.length > FETCH_BYTES {
            return self.refuse_peer(peer, "its snapshot requests exceed the limit");
        }
        stream.fetches += 1;
        self.request_piece(peer, fetch);
    }

    /// The answer to [`Effect::ReadSnapshot`]; without bytes if the snapshot is not kept.
    pub fn snapshot_read(
        &mut self,
        now_ms: u64,
        peer: NodeId,
        session: u64,
        piece: Piece,
    ) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if let Some(stream) = self.streams.get_mut(&peer)
            && stream.session == session
        {
            stream.fetches = stream.fetches.saturating_sub(1);
            self.send(peer, Frame::Piece(piece));
        }
        self.take()
    }

    pub(crate) fn piece(&mut self, peer: NodeId, piece: Piece) {
        let Piece { hash, offset, bytes } = piece;
        let Some(fetching) = &mut self.bootstrap.fetching else { return };
        let Fetching { snapshot, received, lengths, piece_ms, .. } = fetching;
        // What was asked for before this stream, or before another snapshot, is not waited for.
        if fetching.peer != peer || snapshot.hash != hash || offset != *received {
            return;
        }
        if bytes.is_empty() {
            return self.snapshot_is_gone(peer, hash);
        }
        let due = lengths.pop_front().unwrap_or_default();
        if bytes.len() as u64 != due {
            return self.refuse_peer(peer, "it sent a snapshot chunk of the wrong length");
        }
        *received += due;
        let (snapshot, link_bytes) = (*snapshot, self.bootstrap.link_bytes);
        let link_bytes = match self.now_ms.saturating_sub(std::mem::replace(piece_ms, self.now_ms))
        {
            ..PIECE_FAST_MS => link_bytes.max(2 * due),
            PIECE_FAST_MS..PIECE_SLOW_MS => link_bytes,
            PIECE_SLOW_MS.. => link_bytes / 2,
        };
        self.bootstrap.link_bytes = link_bytes.clamp(WINDOW_BYTES_MIN as u64, FETCH_BYTES);
        self.out.push(Effect::WriteSnapshot { snapshot, offset, bytes });
    }

    /// The peer does not have what was begun: what it offers is fetched instead.
    fn snapshot_is_gone(&mut self, peer: NodeId, hash: [u8; 32]) {
        let Bootstrap { offers, partial, aside, fetching, .. } = &mut self.bootstrap;
        *fetching = None;
        if offers.get(&peer).is_some_and(|offer| offer.hash == hash) {
            offers.remove(&peer);
        }
        if let Some(begun) = partial.take() {
            let is_offered = |snapshot| offers.values().any(|offer| *offer == snapshot);
            *partial = aside.replace(begun).filter(|(earlier, _)| is_offered(*earlier));
        }
        self.fetch_on();
    }

    /// The answer to [`Effect::WriteSnapshot`]: everything before `upto` is written.
    pub fn snapshot_written(&mut self, now_ms: u64, hash: [u8; 32], upto: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if let Some(fetching) = &mut self.bootstrap.fetching
            && fetching.snapshot.hash == hash
        {
            // What was on its way to the disk when another peer was asked is not that one's word.
            fetching.written = upto.min(fetching.received).max(fetching.written);
            self.bootstrap.partial = Some((fetching.snapshot, fetching.written));
            self.fetch_on();
        }
        self.take()
    }

    /// A snapshot could not be written, or turned out to be none.
    pub fn snapshot_failed(&mut self, now_ms: u64, hash: [u8; 32], why: &str) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if let Some(fetching) = self.bootstrap.fetching.take_if(|f| f.snapshot.hash == hash) {
            self.bootstrap.partial = None;
            self.close(fetching.peer, why);
        }
        self.take()
    }

    /// Takes up everything that a fetched snapshot covers, if that is news and can be believed;
    /// under which lsn the log says so. The state joins the snapshot's at once;
    /// [`Self::after_join`] follows.
    pub fn join(&mut self, now_ms: u64, hash: [u8; 32], vector: &VersionVector) -> Option<u64> {
        self.now_ms = now_ms;
        let fetching = self.bootstrap.fetching.take_if(|f| f.snapshot.hash == hash)?;
        (self.bootstrap.partial, self.bootstrap.aside) = (None, None);
        self.bootstrap.offers.clear();
        let peer = fetching.peer;
        if !self.roster.has(peer) {
            // Nobody waited for what only it had: others may have forgotten what that undoes.
            return None;
        }
        if vector.get(&self.me) > self.log.applied().get(&self.me) {
            self.cut_off_by(peer);
            return None;
        }
        if !vector.iter().all(|dot| self.roster.is_origin(*dot.actor)) {
            // Of a roster that this node has not seen yet, or forged.
            self.close(peer, "its snapshot refers to nodes that are not writers of this cluster");
            return None;
        }
        if dominates(self.log.applied(), vector) {
            return None;
        }
        Some(self.log.join(vector))
    }

    /// The state has what a snapshot brought, or there was nothing new in it.
    pub fn after_join(&mut self, now_ms: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        self.deliver_early();
        for peer in self.streams.keys().copied().collect::<Vec<_>>() {
            self.resubscribe(peer);
        }
        self.pump_all();
        self.own_progress_changed();
        self.check_waits();
        self.take()
    }

    /// A stream is gone, and with it what its peer offered.
    pub(crate) fn stop_fetching_from(&mut self, peer: NodeId) {
        self.bootstrap.offers.remove(&peer);
        self.end_transfer(peer);
        let ended = self.bootstrap.fetching.take_if(|it| it.peer == peer && !it.finishing);
        if ended.is_some_and(|it| self.now_ms.saturating_sub(it.piece_ms) > 2 * PIECE_SLOW_MS) {
            self.bootstrap.link_bytes = WINDOW_BYTES_MIN as u64;
        }
    }

    /// Lets go of the log's records up to `upto`, as far as all members have them on their disks;
    /// of `bytes_max` bytes' worth behind them at most, whoever has what. `records_max` at a time.
    /// What is gone now.
    pub fn trim(&mut self, upto: u64, bytes_max: u64, records_max: u64) -> u64 {
        let base = self.log.base_lsn();
        let upto = upto.min(self.log.durable_lsn()).min(base.saturating_add(records_max));
        let members = self.tracked().into_iter().map(|node| self.progress_of(node).durable);
        let by_all = crdt::meet(&members.collect::<Vec<_>>());
        let covered = self.log.covered_lsn(&by_all, upto);
        let too_much = self.log.kept_bytes().saturating_sub(bytes_max);
        self.log.trim(covered.max(self.log.lsn_behind_bytes(too_much, upto)).min(upto));
        self.log.base_lsn()
    }
}
