//! What a node keeps beside its slots: a node whose slots were wrong takes it over from a peer.
//!
//! It follows from all transactions, and from what the slots held when each was applied. Who had
//! wrong slots meanwhile can neither trust its own nor compare it slot by slot: it takes a peer's,
//! whole, at a moment when both have applied the same.
//!
//! **Invariants.** While a peer is asked, nothing is applied here that the peer's copy does not
//! have: what comes is early. So the two meet at one moment, however much is written, and what
//! follows is applied to what was taken. One peer is asked at a time, for a bounded time.
//!
//! **Must not know:** what is kept.

use crdt::{Dot, VersionVector, covers, dominates};

use crate::{AskKept, Digest, Effect, Frame, Kept, NodeId, Replication, repair::Rounds};

/// Bytes of what a node keeps that it copies for a peer.
pub const KEPT_BYTES_MAX: u64 = 64 << 20;
/// Bytes of a piece of it.
pub const KEPT_PIECE_BYTES_MAX: usize = 256 << 10;
/// How long a peer is waited for, from one piece to the next, and this node held up for it.
const ANSWER_MS_MAX: u64 = 5_000;

/// What became of a peer's copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taken {
    /// It stands in the place of this node's.
    Whole,
    /// One of the two has yet to be collected by the other's barrier.
    NotYet,
    /// The slots of the two differ.
    Different,
    /// It is nothing that a node keeps.
    Malformed,
}

#[derive(Debug, Default)]
pub(crate) struct Keeping {
    /// Whether this node's own cannot be trusted.
    is_needed: bool,
    rounds: Rounds,
    asked: Option<Asked>,
}

#[derive(Debug)]
struct Asked {
    peer: NodeId,
    session: u64,
    until_ms: u64,
    /// What may be applied meanwhile.
    upto: VersionVector,
    copy: Option<Copy>,
}

#[derive(Debug)]
struct Copy {
    of: Digest,
    length: u64,
    bytes: Vec<u8>,
}

impl Copy {
    fn is_whole(&self) -> bool {
        self.bytes.len() as u64 == self.length
    }
}

impl Keeping {
    /// Whether a transaction may be applied at the moment.
    pub(crate) fn lets_in(&self, dot: &Dot) -> bool {
        self.asked.as_ref().is_none_or(|asked| covers(&asked.upto, dot))
    }

    pub(crate) fn is_asking(&self) -> bool {
        self.asked.is_some()
    }
}

impl<P> Replication<P> {
    /// Whether what this node keeps beside its slots may be wrong. Such a node must answer nobody.
    pub fn distrusts_kept(&self) -> bool {
        self.keeping.is_needed
    }

    /// The slots were wrong, or may have been: what was kept meanwhile may be, too.
    pub fn distrust_kept(&mut self) {
        self.keeping.is_needed = true;
    }

    /// What a peer kept stands in the place of this node's own.
    pub fn trust_kept(&mut self) {
        self.keeping.is_needed = false;
    }

    /// Goes on with taking over what a peer keeps, or begins, if that is due.
    pub(crate) fn keep_on(&mut self) {
        let now_ms = self.now_ms;
        if let Some(asked) = &self.keeping.asked {
            let session = self.streams.get(&asked.peer).map(|stream| stream.session);
            if session != Some(asked.session) || now_ms >= asked.until_ms || self.is_outvoted() {
                self.stop_asking();
            }
        }
        if !self.keeping.is_needed || self.is_outvoted() {
            return;
        }
        if self.keeping.asked.is_none() {
            self.ask_for_kept();
        }
        let Some(Asked { peer, copy: Some(copy), .. }) = &self.keeping.asked else { return };
        if copy.is_whole() && copy.of.at == *self.log.applied() {
            let (of, bytes) = (copy.of.clone(), copy.bytes.as_slice().into());
            self.out.push(Effect::TakeKept { peer: *peer, of, bytes });
        }
    }

    fn ask_for_kept(&mut self) {
        let open: Vec<_> =
            self.origins.iter().copied().filter(|peer| self.is_open(*peer)).collect();
        let Some(peer) = self.keeping.rounds.next(self.now_ms, &open) else { return };
        let Some(session) = self.streams.get(&peer).map(|stream| stream.session) else { return };
        let upto = self.log.applied().clone();
        let until_ms = self.now_ms.saturating_add(ANSWER_MS_MAX);
        self.send(peer, Frame::AskKept(AskKept { at: upto.clone(), offset: 0 }));
        self.keeping.asked = Some(Asked { peer, session, until_ms, upto, copy: None });
    }

    /// Lets in what was held up.
    fn stop_asking(&mut self) {
        if self.keeping.asked.take().is_some() {
            self.keeping.rounds.end(self.now_ms);
            self.deliver_early();
            self.after_applying();
        }
    }

    /// A peer asks for what this node keeps.
    pub(crate) fn ask_kept(&mut self, peer: NodeId, ask: AskKept) {
        if let Some(stream) = self.streams.get(&peer) {
            self.out.push(Effect::CopyKept { peer, session: stream.session, ask });
        }
    }

    /// A piece of what a peer keeps.
    pub(crate) fn kept(&mut self, peer: NodeId, kept: Kept) {
        let Kept { of, length, offset, bytes: piece } = kept;
        let Some(asked) = self.keeping.asked.as_mut().filter(|asked| asked.peer == peer) else {
            return;
        };
        let copy = asked.copy.get_or_insert_with(|| Copy { of, length, bytes: Vec::new() });
        if offset != copy.bytes.len() as u64 {
            return;
        }
        copy.bytes.extend_from_slice(&piece);
        let is_more = copy.bytes.len() as u64 <= copy.length && copy.length <= KEPT_BYTES_MAX;
        let goes_on = !piece.is_empty() || copy.is_whole();
        if !is_more || !goes_on || !dominates(&copy.of.at, &asked.upto) {
            self.stop_asking();
            return self.refuse_peer(peer, "its transaction metadata does not match the request");
        }
        asked.upto.clone_from(&copy.of.at);
        asked.until_ms = self.now_ms.saturating_add(ANSWER_MS_MAX);
        if !copy.is_whole() {
            let (at, offset) = (copy.of.at.clone(), copy.bytes.len() as u64);
            self.send(peer, Frame::AskKept(AskKept { at, offset }));
        }
        self.deliver_early();
        self.after_applying();
        self.keep_on();
    }

    /// The answer to [`Effect::TakeKept`].
    pub fn kept_taken(&mut self, now_ms: u64, taken: Taken) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        let peer = self.keeping.asked.as_ref().map(|asked| asked.peer);
        match (taken, peer) {
            (Taken::Whole, _) => {
                self.trust_kept();
                // Its digests were those of another state.
                self.digests.forget_own();
                self.stop_asking();
                self.keeping.rounds = Rounds::default();
            }
            (Taken::NotYet, _) | (_, None) => {}
            (Taken::Different, Some(peer)) => {
                self.digests.side_with(peer);
                self.stop_asking();
                self.repair_on();
            }
            (Taken::Malformed, Some(peer)) => {
                self.stop_asking();
                self.refuse_peer(peer, "its transaction metadata is malformed");
            }
        }
        self.take()
    }
}
