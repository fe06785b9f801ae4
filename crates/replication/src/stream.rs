//! Streams: how they open and close, what is subscribed to on them, and what is sent.
//!
//! **Invariants.** At most one stream a peer, told apart from its predecessors by its session; what
//! comes on any other session is ignored. Nothing is followed on a stream before a `Hello` that
//! names this cluster and a member of it.
//!
//! **Must not know:** who dials, which transport carries frames.

use std::{collections::BTreeSet, sync::Arc};

use crdt::{Dot, VersionVector};
use tracing::debug;

use crate::{
    BATCH_BYTES_MAX, Effect, Frame, HEARTBEAT_AWAITED_MS, HEARTBEAT_COALESCE_MS, HEARTBEAT_IDLE_MS,
    Hello, Incarnation, NodeId, READ_BYTES_MAX, Replication, Subscribe,
    quiet::HEARTBEAT_QUIET_MS,
    sender::{Sender, Step},
};

/// A stream on which nothing was heard for so long is closed; a living one has heartbeats.
pub const SILENCE_MS_MAX: u64 = 5_000;
/// A full batch that takes longer than this shows that the sender's window is far too large.
const BATCH_MS_MAX: u64 = 900;

#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) session: u64,
    pub(crate) heard_ms: u64,
    /// The time of the last bytes of a frame that is still arriving.
    pub(crate) bytes_ms: Option<u64>,
    /// The epoch of the peer's roster, once it has said `Hello`.
    pub(crate) epoch: Option<u64>,
    /// The incarnation in that `Hello`.
    pub(crate) incarnation: Incarnation,
    /// What was last excluded, once there was a `Subscribe`.
    pub(crate) exclude: Option<BTreeSet<NodeId>>,
    pub(crate) generation: u64,
    pub(crate) sender: Sender,
    /// Whether something that the peer waits for has changed since the last heartbeat.
    pub(crate) dirty: bool,
    /// Since when the peer has not been told of something that was taken in. It is told at once
    /// when that is durable, which mostly follows soon: a heartbeat before would hold up that one.
    pub(crate) taken_in_ms: Option<u64>,
    pub(crate) beat_ms: u64,
    /// Whether idle heartbeats have the pace of a quiet node.
    pub(crate) is_slowed: bool,
    /// The pace of a large fleet, on a stream between a replica and a writer.
    pub(crate) pace_ms: u64,
    /// The least time between any two heartbeats, while the link is congested.
    pub(crate) pause_ms: Option<u64>,
    /// Whether the last heartbeat answered a probe.
    pub(crate) has_answered: bool,
    /// The time under which the index lists this stream's next heartbeat.
    pub(crate) indexed_ms: Option<u64>,
    /// Whether somebody waits at the peer for what others have.
    pub(crate) is_awaited: bool,
    /// The last record that waited for the disk when somebody began to wait at the peer.
    pub(crate) awaited_lsn: Option<u64>,
    /// Whether the peer may lack what waits said to be everywhere, once it has told under this
    /// node's roster: of origins that an older one lacked nothing was kept.
    pub(crate) is_newcomer: Option<bool>,
    /// Whether the peer was last told that somebody waits here.
    pub(crate) told_waits: bool,
    /// Whether transactions from it were dropped, so that it must be asked again.
    pub(crate) dropped: bool,
    /// Whether the last batch took longer than [`BATCH_MS_MAX`].
    was_batch_slow: bool,
    /// Pieces of a snapshot that the peer asked for and did not get.
    pub(crate) fetches: usize,
    /// The peer's newest freshness probe.
    pub(crate) probe_ms: u64,
    pub(crate) silences: Option<crate::lapse::Silences>,
    /// The newest probe of this node on this stream.
    pub(crate) asked_ms: u64,
    /// The newest probe of this node that the peer has answered.
    pub(crate) echo_ms: u64,
    /// The number of checkpoints that this node had taken at its last heartbeat.
    pub(crate) checkpoints_sent: usize,
    /// The nodes whose progress the peer wants relayed, besides the writers'.
    pub(crate) wanted: BTreeSet<NodeId>,
    /// A replica's hashes of transactions that this node has not applied yet.
    pub(crate) claims: Vec<(Dot, u64)>,
}

impl Stream {
    /// Whether the peer has asked for the progress of `node`.
    pub(crate) fn wants(&self, node: NodeId) -> bool {
        self.wanted.contains(&node)
    }

    /// Records a frame's arrival. Returns true for the second slow, full batch in a row.
    fn hear<P>(&mut self, now_ms: u64, frame: &Frame<crate::Item<P>>) -> bool {
        let took_ms = now_ms.saturating_sub(std::mem::replace(&mut self.heard_ms, now_ms));
        self.bytes_ms = None;
        let Frame::Batch(items) = frame else { return false };
        let bytes = || items.iter().skip(1).map(|item| item.bytes.len()).sum::<usize>();
        let is_slow = took_ms > BATCH_MS_MAX && bytes() >= BATCH_BYTES_MAX / 4;
        std::mem::replace(&mut self.was_batch_slow, is_slow) && is_slow
    }

    /// Returns the least time between two heartbeats with news, which grows with the fleet.
    pub(crate) fn paced_ms(&self, least_ms: u64) -> u64 {
        least_ms.max(self.pace_ms / 3)
    }

    /// When a heartbeat is due.
    pub(crate) fn due_ms(&self) -> u64 {
        if let Some(pause_ms) = self.pause_ms {
            return self.beat_ms.saturating_add(pause_ms);
        }
        let news_ms = if self.dirty { Some(self.beat_ms) } else { self.taken_in_ms };
        let coalesce_ms = if self.is_awaited {
            HEARTBEAT_AWAITED_MS
        } else {
            self.paced_ms(HEARTBEAT_COALESCE_MS)
        };
        let idle_ms = if self.is_slowed { HEARTBEAT_QUIET_MS } else { HEARTBEAT_IDLE_MS };
        let idle_ms = idle_ms.max(self.pace_ms);
        let (since_ms, after) = match news_ms {
            Some(news_ms) => (news_ms.max(self.beat_ms), coalesce_ms),
            // The peer's next probe comes after `idle_ms`, and the answer replaces this heartbeat.
            None if self.has_answered => (self.beat_ms, idle_ms + idle_ms / 10),
            None => (self.beat_ms, idle_ms),
        };
        since_ms.saturating_add(after)
    }
}

/// What outlives a stream.
#[derive(Debug, Default)]
pub(crate) struct Link {
    /// When anything was heard of the node, directly or by relay.
    pub(crate) heard_ms: Option<u64>,
    /// The incarnation that last reported directly, and the transactions on its disk.
    pub(crate) told_durable: Option<(Incarnation, VersionVector)>,
    /// Since when there is no stream; unset if there never was one.
    pub(crate) down_since_ms: Option<u64>,
    /// The time of the last frame from the node itself.
    pub(crate) frame_ms: Option<u64>,
    /// The time of the last such frame that carried data.
    pub(crate) data_ms: Option<u64>,
    /// The time of the first frame after the last long silence.
    pub(crate) talks_since_ms: Option<u64>,
}

impl<P> Replication<P> {
    /// A stream to a peer is there; the transport has proved who the peer is. If there is one
    /// already, it is replaced: the transport must see to it that only one side dials.
    pub fn peer_up(&mut self, now_ms: u64, peer: NodeId, session: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if self.streams.get(&peer).is_some_and(|stream| stream.session == session) {
            return self.take();
        }
        self.close(peer, "replaced by a newer stream");
        let refusal = (peer == self.me).then_some("a node does not replicate with itself");
        if let Some(why) = refusal.or(self.is_forked.then_some("the writers went back in time")) {
            self.out.push(Effect::CloseStream { peer, session, why: why.to_owned() });
            return self.take();
        }
        let mut stream = Stream {
            session,
            heard_ms: now_ms,
            bytes_ms: None,
            epoch: None,
            incarnation: Incarnation::default(),
            exclude: None,
            generation: 0,
            sender: Sender::default(),
            dirty: true,
            taken_in_ms: None,
            beat_ms: now_ms,
            is_slowed: self.is_replica(peer),
            pace_ms: 0,
            pause_ms: None,
            has_answered: false,
            indexed_ms: None,
            is_awaited: false,
            awaited_lsn: None,
            is_newcomer: None,
            told_waits: false,
            dropped: false,
            was_batch_slow: false,
            fetches: 0,
            probe_ms: 0,
            silences: None,
            asked_ms: 0,
            echo_ms: 0,
            checkpoints_sent: self.digests.checkpoints_taken,
            wanted: BTreeSet::new(),
            claims: Vec::new(),
        };
        self.index.update(peer, &mut stream);
        self.streams.insert(peer, stream);
        self.send_hello(peer);
        self.take()
    }

    /// The stream is gone.
    pub fn peer_down(&mut self, now_ms: u64, peer: NodeId, session: u64) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if self.streams.get(&peer).is_some_and(|stream| stream.session == session) {
            self.forget(peer);
            self.resubscribe_where_changed();
            self.check_waits();
        }
        self.take()
    }

    /// Takes a part of a frame as a sign of life.
    pub fn peer_bytes(&mut self, now_ms: u64, peer: NodeId, session: u64) -> Vec<Effect<P>> {
        if let Some(stream) = self.streams.get_mut(&peer).filter(|it| it.session == session) {
            stream.bytes_ms = Some(now_ms);
        }
        self.take()
    }

    /// A frame has come.
    pub fn frame(
        &mut self,
        now_ms: u64,
        peer: NodeId,
        session: u64,
        frame: Frame<crate::Item<P>>,
    ) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        let Some(stream) = self.streams.get_mut(&peer) else { return self.take() };
        if stream.session != session {
            return self.take();
        }
        let is_flooded = stream.hear(now_ms, &frame);
        let greeted = stream.epoch.is_some();
        self.note_frame(peer, frame.is_data());
        if greeted && frame.is_data() && !self.roster.is_origin(peer) {
            self.refuse_peer(peer, "it sent data, and only writers may send data");
            return self.take();
        }
        match frame {
            Frame::Hello(hello) => self.hello(peer, hello),
            Frame::Subscribe(_)
            | Frame::Batch(_)
            | Frame::Slice(_)
            | Frame::Heartbeat(_)
            | Frame::Offer(_)
            | Frame::Fetch(_)
            | Frame::Piece(_)
            | Frame::Compare(_)
            | Frame::Part(_)
            | Frame::AskKept(_)
            | Frame::Kept(_)
            | Frame::Forked { .. }
                if !greeted =>
            {
                self.close(peer, "the first frame was not a hello");
            }
            Frame::Subscribe(subscribe) if !self.has_made(&subscribe) => self.cut_off_by(peer),
            Frame::Subscribe(subscribe) => {
                let claims = self.claims(peer, &subscribe);
                if let Some(stream) = self.streams.get_mut(&peer) {
                    stream.claims = claims;
                    stream.sender.subscribe(subscribe, &self.log, now_ms);
                }
                self.pump(peer);
            }
            Frame::Batch(items) => {
                self.batch(peer, items);
                self.repair_on();
                if is_flooded {
                    // Only a new stream is rid of the queue, and its window starts small.
                    self.close(peer, "the link is too slow for the data that waits for it");
                }
            }
            Frame::Slice(slice) => self.slice(peer, slice),
            Frame::Heartbeat(heartbeat) => self.heartbeat(peer, heartbeat),
            Frame::Offer(snapshot) => self.offered(peer, snapshot),
            Frame::Fetch(fetch) => self.fetch(peer, fetch),
            Frame::Piece(piece) => self.piece(peer, piece),
            Frame::Compare(compare) => self.compare(peer, compare),
            Frame::Part(part) => self.part(peer, part),
            Frame::AskKept(ask) => self.ask_kept(peer, ask),
            Frame::Kept(kept) => self.kept(peer, kept),
            Frame::Forked { is_confirmed } => self.forked(peer, is_confirmed),
        }
        self.take()
    }

    /// A frame that could not be decoded has come: the stream is closed and someone must look.
    pub fn refuse(&mut self, now_ms: u64, peer: NodeId, session: u64, why: &str) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if self.streams.get(&peer).is_some_and(|stream| stream.session == session) {
            self.refuse_peer(peer, why);
        }
        self.take()
    }

    /// Closes the stream to a peer, if there is one.
    pub fn hang_up(&mut self, now_ms: u64, peer: NodeId, why: &str) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        self.close(peer, why);
        self.take()
    }

    /// The answer to [`Effect::ReadLog`]: records by lsn, ascending and without a hole. An empty
    /// one says that reading failed; it is repeated at the next tick.
    pub fn log_read(
        &mut self,
        now_ms: u64,
        peer: NodeId,
        session: u64,
        records: Vec<(u64, Arc<[u8]>)>,
    ) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if let Some(stream) = self.streams.get_mut(&peer)
            && stream.session == session
        {
            for batch in stream.sender.records(records, &self.log, now_ms) {
                self.out.push(Effect::Send { peer, session, frame: Frame::Batch(batch) });
            }
            self.pump(peer);
        }
        self.take()
    }

    /// Whether a stream to the peer is open and the peer is a member.
    pub(crate) fn is_open(&self, peer: NodeId) -> bool {
        self.roster.has(peer)
            && self.streams.get(&peer).is_some_and(|stream| stream.epoch.is_some())
    }

    fn hello(&mut self, peer: NodeId, hello: Hello) {
        let Hello { cluster_id, node, epoch, incarnation, takes_slices } = hello;
        if cluster_id != self.cluster_id {
            return self.close(peer, "the peer is from another cluster");
        }
        if node != peer {
            return self.refuse_peer(peer, "its hello names another node");
        }
        // A peer that knows a newer roster may be right to be here: this node waits for that
        // roster.
        let removed = self.roster.members.contains_key(&peer);
        if !self.roster.has(peer) && (removed || epoch <= self.roster.epoch) {
            return self.close(peer, "the peer is not a member");
        }
        if self.incarnations.is_superseded(peer, incarnation) {
            return self.close(peer, "another process has taken the peer's place");
        }
        if let Some(stream) = self.streams.get_mut(&peer) {
            (stream.incarnation, stream.sender.may_slice) = (incarnation, takes_slices);
            stream.epoch = Some(stream.epoch.map_or(epoch, |known| known.max(epoch)));
        }
        self.resubscribe_where_changed();
        self.send_heartbeat(peer);
    }

    fn send_hello(&mut self, peer: NodeId) {
        let hello = Hello {
            cluster_id: self.cluster_id.clone(),
            node: self.me,
            epoch: self.roster.epoch,
            incarnation: self.incarnations.own,
            takes_slices: true,
        };
        self.send(peer, Frame::Hello(hello));
    }

    pub(crate) fn send(&mut self, peer: NodeId, frame: Frame<Arc<[u8]>>) {
        if let Some(stream) = self.streams.get(&peer) {
            self.out.push(Effect::Send { peer, session: stream.session, frame });
        }
    }

    pub(crate) fn refuse_peer(&mut self, peer: NodeId, why: &str) {
        self.alarm(format!("node {peer} was refused: {why}"));
        self.close(peer, why);
    }

    /// Closes the stream to a peer, if there is one.
    pub(crate) fn close(&mut self, peer: NodeId, why: &str) {
        let Some(session) = self.forget(peer) else { return };
        debug!(%peer, session, why, "stream closed");
        self.out.push(Effect::CloseStream { peer, session, why: why.to_owned() });
        self.resubscribe_where_changed();
        self.check_waits();
    }

    fn forget(&mut self, peer: NodeId) -> Option<u64> {
        let stream = self.streams.remove(&peer)?;
        self.index.remove(peer, &stream);
        self.note_activity(self.now_ms);
        self.stop_fetching_from(peer);
        if stream.epoch.is_some() {
            self.links.entry(peer).or_default().down_since_ms = Some(self.now_ms);
        }
        Some(stream.session)
    }

    pub(crate) fn close_silent_streams(&mut self) {
        let silent = self.streams.iter().filter(|(_, stream)| {
            self.now_ms.saturating_sub(stream.bytes_ms.unwrap_or(stream.heard_ms)) >= SILENCE_MS_MAX
        });
        for peer in silent.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.close(peer, "the peer was silent for too long");
        }
    }

    /// What is excluded from the subscription at `peer`: the writers that send their own.
    fn exclusions(&self, peer: NodeId) -> BTreeSet<NodeId> {
        let direct =
            self.origins.iter().copied().filter(|node| {
                *node != peer && self.is_open(*node) && !self.gaps.is_suspect(*node)
            });
        // Nobody else can have more of this node's own transactions than it has.
        direct.chain([self.me]).collect()
    }

    /// Subscribes wherever the set of directly heard origins is another than before.
    pub(crate) fn resubscribe_where_changed(&mut self) {
        for peer in self.origins.clone() {
            self.subscribe_if_changed(peer);
        }
    }

    /// The writer goes on after the transactions that it has sent.
    fn subscribe_if_changed(&mut self, peer: NodeId) {
        let exclude = self.exclusions(peer);
        if self.streams.get(&peer).is_some_and(|stream| stream.exclude != Some(exclude)) {
            self.subscribe(peer);
        }
    }

    /// Subscribes again at a writer, which resends the transactions that this node lacks.
    pub(crate) fn resubscribe(&mut self, peer: NodeId) {
        let is_open = self.is_open(peer);
        let Some(stream) = self.streams.get_mut(&peer).filter(|_| is_open) else { return };
        stream.dropped = false;
        // Only a subscription with the same origins as the last one asks for second copies.
        if stream.exclude.is_some() {
            self.subscribe_if_changed(peer);
        }
        self.subscribe(peer);
    }

    fn subscribe(&mut self, peer: NodeId) {
        if !self.is_open(peer) || !self.roster.is_origin(peer) {
            return;
        }
        let exclude = self.exclusions(peer);
        let have = self.log.applied().clone();
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        stream.generation += 1;
        stream.exclude = Some(exclude.clone());
        let generation = stream.generation;
        let newest_hash = self.log.hash(&have.dot(peer));
        let (other_hashes, prefixes) = (self.other_hashes(peer), self.parts.prefixes());
        let subscribe =
            Subscribe { have, exclude, generation, newest_hash, other_hashes, prefixes };
        self.send(peer, Frame::Subscribe(subscribe));
    }

    /// Closes the streams of removed nodes, and greets the peers in `told` again.
    pub(crate) fn roster_changed(&mut self, told: &BTreeSet<NodeId>) {
        let gone = self.streams.iter().filter(|(peer, stream)| {
            let ahead = stream.epoch.is_none_or(|epoch| epoch > self.roster.epoch);
            let removed = self.roster.members.contains_key(peer);
            !self.roster.has(**peer) && (removed || !ahead)
        });
        for peer in gone.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.close(peer, "the peer is not a member");
        }
        // A removed node's transaction counts only if a member has applied it, and sends it again.
        let roster = &self.roster;
        if self.early.keep_of(|origin| !roster.members.contains_key(&origin) || roster.has(origin))
        {
            let writers = self.streams.iter_mut().filter(|(peer, _)| roster.is_origin(**peer));
            writers.for_each(|(_, stream)| stream.dropped = true);
        }
        // Before anything of a new member is relayed, the peer learns that this node's roster is
        // newer.
        for peer in told.iter().copied() {
            self.streams.entry(peer).and_modify(|stream| stream.is_newcomer = None);
            self.send_hello(peer);
            if self.streams.get(&peer).is_some_and(|stream| stream.dropped) {
                self.resubscribe(peer);
            }
        }
        self.resubscribe_where_changed();
        told.iter().for_each(|peer| self.pump(*peer));
    }

    pub(crate) fn pump_all(&mut self) {
        for peer in self.streams.keys().copied().collect::<Vec<_>>() {
            self.pump(peer);
        }
    }

    /// Sends what the peer lacks, as far as its window goes.
    pub(crate) fn pump(&mut self, peer: NodeId) {
        if !self.is_open(peer) || self.rejects_claims(peer) {
            return;
        }
        let offer = self.offer();
        let Some(stream) = self.streams.get_mut(&peer) else { return };
        let session = stream.session;
        loop {
            match stream.sender.step(&self.log, self.now_ms) {
                Step::Send(batch) => {
                    let frame = Frame::Batch(batch);
                    self.out.push(Effect::Send { peer, session, frame });
                }
                Step::Slice(slice) => {
                    self.out.push(Effect::Send { peer, session, frame: Frame::Slice(slice) });
                }
                Step::ReadFrom { lsn } => {
                    self.out.push(Effect::ReadLog {
                        peer,
                        session,
                        from_lsn: lsn,
                        max_bytes: stream.sender.window.share(READ_BYTES_MAX),
                    });
                    return;
                }
                Step::Offer => {
                    let news = offer.filter(|offer| stream.sender.offers(*offer));
                    let frame = news.map(Frame::Offer);
                    self.out.extend(frame.map(|frame| Effect::Send { peer, session, frame }));
                    return;
                }
                Step::Rest => return,
            }
        }
    }
}
