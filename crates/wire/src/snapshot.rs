//! The replicated state ⇄ bytes, as a stream.
//!
//! ```text
//! stream  "writ state" | format u8 = 4 | head | slot* | part* | end
//! head    dots | (node | seq)* | collected | digest [16]          nodes ascending
//! slot    1 | shared | bytes of the key behind those | siblings | sibling*      keys ascending
//! sibling transaction | 0, or 1 | bytes of the value              dots ascending
//! transaction  0 | node | seq | hlc | 0, or 1 | bytes of the v1::Author | bytes of the action
//!         or how many before was told, 1 for the last
//! part    2 | bytes; all together they are the v1::Doubts message
//! end     0 | slots
//! ```
//!
//! Numbers are LEB128, bytes have their length before them. `shared` is how many bytes the key has
//! in common with the one before it. A transaction is told with the first sibling of it; without an
//! author it has that of the one that was told before it.
//!
//! **Invariants.** Equal states give equal bytes. What decodes is a whole state with the digest it
//! says; whatever is cut off, surplus, changed or unknown is refused. Every version ever released
//! decodes: a sibling or a state that holds more than this gets another format, so that no older
//! reader drops a restriction that it does not know.
//!
//! **Must not know:** what a value means, where the bytes are kept.

use std::{collections::BTreeMap, sync::Arc};

use crdt::{Dot, Hlc, NodeId, Restore, RestoreError, Sibling, State, Summary, VersionVector};
use model::{Author, KeyRef};
use prost::{
    Message,
    encoding::{DecodeContext, decode_key, skip_field},
};
use thiserror::Error;

use crate::{
    Call, Calls,
    transaction::{Meta, decode_author, encode_author},
    v1,
};

const MAGIC: &[u8] = b"writ state";
const FORMAT: u8 = 4;
/// Bytes of a part of the doubts.
const PART_BYTES: usize = 1 << 20;
/// Bytes of the doubts that are decoded at a time, up to the end of a field.
const DOUBTS_BYTES: usize = 64 << 10;
/// No message begins with a zero.
const JOIN: &[u8] = b"\0join\x01";
/// Bytes of the head, or of one slot, that are accepted.
pub const PIECE_BYTES_MAX: usize = 64 << 20;

/// Bytes that are not a state.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// Not this kind of stream.
    #[error("not a snapshot of the state")]
    Magic,
    /// Written by a release that knows more, or before the first one.
    #[error("a snapshot of format {0}, which this release does not know")]
    Format(u8),
    /// It ends too early.
    #[error("a truncated snapshot")]
    CutOff,
    /// Something behind its end.
    #[error("a snapshot with trailing bytes")]
    Surplus,
    /// A field is malformed.
    #[error("a snapshot whose `{0}` is malformed")]
    Field(&'static str),
    /// A piece of it is over [`PIECE_BYTES_MAX`].
    #[error("a snapshot with a piece of over {PIECE_BYTES_MAX} bytes")]
    TooLarge,
    /// What it holds is no state.
    #[error(transparent)]
    Restore(#[from] RestoreError),
}

/// Encodes a state piece by piece.
#[derive(Debug)]
pub struct Encoder {
    /// The transactions, by when they were told.
    told: BTreeMap<(NodeId, u64), u64>,
    author: Option<Author>,
    last: Vec<u8>,
    slots: u64,
    /// Of the doubts, what does not fill a part yet.
    part: Vec<u8>,
}

impl Encoder {
    /// Begins a stream.
    pub fn new(summary: &Summary, out: &mut Vec<u8>) -> Self {
        let Summary { vector, collected, digest } = summary;
        out.extend(MAGIC);
        out.push(FORMAT);
        put_number(out, vector.dots.len() as u64);
        for (node, seq) in &vector.dots {
            put_number(out, node.0.into());
            put_number(out, *seq);
        }
        put_number(out, *collected);
        out.extend(digest);
        Self { told: BTreeMap::new(), author: None, last: Vec::new(), slots: 0, part: Vec::new() }
    }

    /// The next slot, in the order of the keys.
    pub fn slot(&mut self, key: &[u8], siblings: &[Sibling<Meta>], out: &mut Vec<u8>) {
        let shared = self.last.iter().zip(key).take_while(|(last, next)| last == next).count();
        out.push(1);
        put_number(out, shared as u64);
        put_bytes(out, key.get(shared..).unwrap_or_default());
        put_number(out, siblings.len() as u64);
        for Sibling { dot, meta, value } in siblings {
            self.transaction(dot, meta, out);
            put_option(out, value.as_deref());
        }
        self.last.truncate(shared);
        self.last.extend(key.get(shared..).unwrap_or_default());
        self.slots += 1;
    }

    fn transaction(&mut self, dot: &Dot, Meta { hlc, call }: &Meta, out: &mut Vec<u8>) {
        let Call { author, action } = &**call;
        let count = self.told.len() as u64;
        let at = *self.told.entry((dot.actor, dot.counter)).or_insert(count);
        put_number(out, count - at);
        if at < count {
            return;
        }
        put_number(out, dot.actor.0.into());
        put_number(out, dot.counter);
        put_number(out, hlc.to_bits());
        let is_new = self.author.as_ref() != Some(author);
        let message = is_new.then(|| encode_author(author).encode_to_vec());
        put_option(out, message.as_deref());
        put_bytes(out, action.as_bytes());
        if is_new {
            self.author = Some(author.clone());
        }
    }

    /// After the last slot: the next bytes of what is kept of the transactions that are not stable,
    /// cut anywhere.
    pub fn doubts(&mut self, bytes: &[u8], out: &mut Vec<u8>) {
        self.part.extend(bytes);
        let whole = self.part.len() - self.part.len() % PART_BYTES;
        put_parts(out, self.part.drain(..whole).as_slice());
    }

    /// The end.
    pub fn finish(self, out: &mut Vec<u8>) {
        put_parts(out, &self.part);
        out.push(0);
        put_number(out, self.slots);
    }
}

/// What a stream holds.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The state.
    pub state: State<Meta>,
    /// What is kept of the transactions that are not stable, as [`doubts_in`] reads it.
    pub doubts: Vec<u8>,
    /// The latest time at which something of it was written, by the clocks of the nodes.
    pub newest: Hlc,
}

/// A whole state at once.
pub fn encode(state: &State<Meta>, doubts: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut encoder = Encoder::new(&state.summary(), &mut out);
    for (key, siblings) in state.range(&[]) {
        encoder.slot(&key, siblings, &mut out);
    }
    encoder.doubts(doubts, &mut out);
    encoder.finish(&mut out);
    out
}

/// A whole state at once.
///
/// # Errors
/// When the bytes are no whole state.
pub fn decode(bytes: &[u8]) -> Result<Restored, DecodeError> {
    let mut decoder = Decoder::default();
    decoder.push(bytes)?;
    decoder.finish()
}

/// The bytes of a `v1::Doubts` as many small ones, which merged are that message: decoded as a
/// whole it takes several times its bytes. Nothing follows an error.
pub fn doubts_in(mut bytes: &[u8]) -> impl Iterator<Item = Result<v1::Doubts, prost::DecodeError>> {
    std::iter::from_fn(move || {
        let all = std::mem::take(&mut bytes);
        let mut rest = all;
        while !rest.is_empty() && all.len() - rest.len() < DOUBTS_BYTES {
            let skipped = decode_key(&mut rest)
                .and_then(|(tag, kind)| skip_field(kind, tag, &mut rest, DecodeContext::default()));
            if let Err(error) = skipped {
                return Some(Err(error));
            }
        }
        let some = all.get(..all.len() - rest.len()).filter(|some| !some.is_empty())?;
        Some(v1::Doubts::decode(some).inspect(|_| bytes = rest))
    })
}

/// The record of a node's log that says that a snapshot of a peer was joined at this place.
pub fn encode_join(hash: &[u8; 32]) -> Arc<[u8]> {
    [JOIN, hash].concat().into()
}

/// The snapshot that a record of a node's log names; `None` for a transaction.
pub fn decode_join(record: &[u8]) -> Option<[u8; 32]> {
    record.strip_prefix(JOIN)?.try_into().ok()
}

fn put_number(out: &mut Vec<u8>, number: u64) {
    prost::encoding::encode_varint(number, out);
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend(bytes);
}

fn put_parts(out: &mut Vec<u8>, bytes: &[u8]) {
    for part in bytes.chunks(PART_BYTES) {
        out.push(2);
        put_bytes(out, part);
    }
}

fn put_option(out: &mut Vec<u8>, bytes: Option<&[u8]>) {
    out.push(u8::from(bytes.is_some()));
    bytes.into_iter().for_each(|bytes| put_bytes(out, bytes));
}

/// What is known of a transaction, as a message.
pub fn meta_message(meta: &Meta) -> v1::Meta {
    let Meta { hlc, call } = meta;
    let Call { author, action } = &**call;
    v1::Meta { hlc: hlc.to_bits(), author: Some(encode_author(author)), action: action.to_string() }
}

/// From the message; `None` if its author is none.
pub fn meta_of(message: v1::Meta) -> Option<Meta> {
    let v1::Meta { hlc, author, action } = message;
    let (hlc, author) = (Hlc::from_bits(hlc), decode_author(author?)?);
    Some(Meta::new(hlc, author, &action))
}

/// Why a piece does not parse.
enum Stop {
    /// More bytes are needed.
    Short,
    Error(DecodeError),
}

impl From<DecodeError> for Stop {
    fn from(error: DecodeError) -> Self {
        Self::Error(error)
    }
}

/// Decodes a state from pieces of its stream, cut anywhere.
#[derive(Debug, Default)]
pub struct Decoder {
    waiting: Vec<u8>,
    stage: Stage,
}

#[derive(Debug, Default)]
enum Stage {
    #[default]
    Head,
    Slots(Box<Slots>),
    Ended(Box<Restored>),
}

#[derive(Debug)]
struct Slots {
    restore: Restore<Meta>,
    /// The transactions, as they were told.
    told: Vec<(Dot, Arc<Meta>)>,
    calls: Calls,
    newest: Hlc,
    last: Vec<u8>,
    /// Of the slot that is being read; kept for its memory.
    siblings: Vec<Sibling<Meta>>,
    count: u64,
    parts: Vec<u8>,
}

impl Decoder {
    /// The next bytes.
    ///
    /// # Errors
    /// When they cannot be of a state; the decoder is of no further use then.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), DecodeError> {
        self.waiting.extend(bytes);
        let waiting = std::mem::take(&mut self.waiting);
        let mut rest = waiting.as_slice();
        loop {
            let mut reader = Reader(rest);
            match self.piece(&mut reader) {
                Ok(()) => rest = reader.0,
                Err(Stop::Short) if rest.len() > PIECE_BYTES_MAX => {
                    return Err(DecodeError::TooLarge);
                }
                Err(Stop::Short) => break,
                Err(Stop::Error(error)) => return Err(error),
            }
        }
        self.waiting = rest.to_vec();
        Ok(())
    }

    /// After the last bytes: the state.
    ///
    /// # Errors
    /// When it is not whole.
    pub fn finish(self) -> Result<Restored, DecodeError> {
        match self.stage {
            Stage::Ended(restored) => Ok(*restored),
            Stage::Head | Stage::Slots(_) => Err(DecodeError::CutOff),
        }
    }

    fn piece(&mut self, reader: &mut Reader<'_>) -> Result<(), Stop> {
        match std::mem::take(&mut self.stage) {
            Stage::Head => self.stage = Stage::Slots(Box::new(head(reader)?)),
            Stage::Slots(mut slots) => {
                let piece = slots.piece(reader);
                if let Ok(false) = piece {
                    self.stage = Stage::Ended(Box::new(slots.end()?));
                } else {
                    self.stage = Stage::Slots(slots);
                    piece?;
                }
            }
            stage @ Stage::Ended(_) => {
                self.stage = stage;
                let surplus = reader.0.is_empty();
                return Err(if surplus { Stop::Short } else { DecodeError::Surplus.into() });
            }
        }
        Ok(())
    }
}

fn head(reader: &mut Reader<'_>) -> Result<Slots, Stop> {
    if reader.take(MAGIC.len())? != MAGIC {
        return Err(DecodeError::Magic.into());
    }
    match reader.byte()? {
        FORMAT => {}
        other => return Err(DecodeError::Format(other).into()),
    }
    let mut vector = VersionVector::new();
    for _ in 0..reader.number()? {
        let dot = reader.dot()?;
        let ascends = vector.dots.keys().next_back().is_none_or(|last| *last < dot.actor);
        if !ascends {
            return Err(DecodeError::Field("vector").into());
        }
        crdt::advance(&mut vector, dot);
    }
    let collected = reader.number()?;
    let digest = reader.take(16)?.try_into().map_err(|_| DecodeError::Field("digest"))?;
    let restore = Restore::new(Summary { vector, collected, digest });
    Ok(Slots {
        restore,
        told: Vec::new(),
        calls: Calls::default(),
        newest: Hlc::default(),
        last: Vec::new(),
        siblings: Vec::new(),
        count: 0,
        parts: Vec::new(),
    })
}

impl Slots {
    /// Takes a slot, or the end: then `false`.
    fn piece(&mut self, reader: &mut Reader<'_>) -> Result<bool, Stop> {
        match reader.byte()? {
            0 => {
                let whole = reader.number()? == self.count;
                return if whole { Ok(false) } else { Err(DecodeError::Field("end").into()) };
            }
            1 if self.parts.is_empty() => {}
            2 => {
                let part = reader.bytes()?;
                if part.is_empty() {
                    return Err(DecodeError::Field("part").into());
                }
                self.parts.extend(part);
                return Ok(true);
            }
            _ => return Err(DecodeError::Field("piece").into()),
        }
        let told = self.told.len();
        let slot = self.slot(reader);
        if slot.is_err() {
            // It may come again, with more behind it.
            self.told.truncate(told);
        }
        slot.map(|()| true)
    }

    fn slot(&mut self, reader: &mut Reader<'_>) -> Result<(), Stop> {
        let shared = usize::try_from(reader.number()?).unwrap_or(usize::MAX);
        if shared > self.last.len() {
            return Err(DecodeError::Field("key").into());
        }
        let rest = reader.bytes()?;
        self.siblings.clear();
        for _ in 0..reader.number()? {
            let (dot, meta) = self.transaction(reader)?;
            let value = reader.option()?.map(Into::into);
            self.siblings.push(Sibling { dot, meta, value });
        }
        self.last.truncate(shared);
        self.last.extend(rest);
        KeyRef::from_bytes(&self.last).map_err(|_| DecodeError::Field("key"))?;
        self.restore.slot(&self.last, &mut self.siblings).map_err(DecodeError::Restore)?;
        self.count += 1;
        Ok(())
    }

    fn transaction(&mut self, reader: &mut Reader<'_>) -> Result<(Dot, Arc<Meta>), Stop> {
        const MALFORMED: DecodeError = DecodeError::Field("transaction");
        let back = usize::try_from(reader.number()?).unwrap_or(usize::MAX);
        if back > 0 {
            let at = self.told.len().checked_sub(back);
            let known = at.and_then(|at| self.told.get(at)).ok_or(MALFORMED)?;
            return Ok(known.clone());
        }
        let (dot, hlc) = (reader.dot()?, Hlc::from_bits(reader.number()?));
        let author = match reader.option()? {
            Some(bytes) => v1::Author::decode(bytes).ok().and_then(decode_author),
            None => self.told.last().map(|(_, last)| last.call.author.clone()),
        };
        let author = author.ok_or(MALFORMED)?;
        let action = std::str::from_utf8(reader.bytes()?).map_err(|_| MALFORMED)?.into();
        let call = self.calls.shared(&Arc::new(Call { author, action }));
        let meta = Arc::new(Meta { hlc, call });
        self.newest = self.newest.max(hlc);
        self.told.push((dot, Arc::clone(&meta)));
        Ok((dot, meta))
    }

    fn end(self) -> Result<Restored, DecodeError> {
        let Self { restore, newest, parts, .. } = self;
        Ok(Restored { state: restore.finish()?, doubts: parts, newest })
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], Stop> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or(Stop::Short)?;
        self.0 = rest;
        Ok(taken)
    }

    fn byte(&mut self) -> Result<u8, Stop> {
        self.take(1)?.first().copied().ok_or(Stop::Short)
    }

    fn flag(&mut self) -> Result<bool, Stop> {
        match self.byte()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(DecodeError::Field("flag").into()),
        }
    }

    /// A number in its shortest form.
    fn number(&mut self) -> Result<u64, Stop> {
        let mut number: u64 = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            let fits = bits << shift >> shift == bits;
            if !fits || (byte == 0 && shift > 0) {
                break;
            }
            number |= bits << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(DecodeError::Field("number").into())
    }

    fn bytes(&mut self) -> Result<&'a [u8], Stop> {
        let length = usize::try_from(self.number()?).unwrap_or(usize::MAX);
        if length > PIECE_BYTES_MAX {
            return Err(DecodeError::TooLarge.into());
        }
        self.take(length)
    }

    fn option(&mut self) -> Result<Option<&'a [u8]>, Stop> {
        Ok(if self.flag()? { Some(self.bytes()?) } else { None })
    }

    fn dot(&mut self) -> Result<Dot, Stop> {
        let node = u32::try_from(self.number()?).map_err(|_| DecodeError::Field("node"))?;
        let seq = self.number()?;
        if seq == 0 {
            return Err(DecodeError::Field("seq").into());
        }
        Ok(Dot::new(NodeId(node), seq))
    }
}

#[cfg(test)]
mod tests {
    use model::{Credential, Key, UniqueId};

    use super::*;
    use crate::transaction::Transaction;

    /// Two nodes that write, at times concurrently, and remove.
    fn sample() -> State<Meta> {
        let account = "123456789012".parse().unwrap();
        let root = UniqueId::root(account);
        let author = Author { principal: root, credential: Credential::Node(2) };
        let mut state = State::default();
        let mut clocks = [VersionVector::new(), VersionVector::new()];
        for step in 0..40_u64 {
            let node = NodeId(1 + u32::try_from(step % 2).unwrap());
            let mut deps = clocks[(step % 2) as usize].clone();
            if step % 5 == 0 {
                deps = state.vector().clone();
            }
            let meta = Meta::new(Hlc::from_bits(step << 20), author.clone(), &format!("Act{step}"));
            let key = |tag| Key::new(account, root, tag, "x").to_bytes();
            let value = (step % 7 != 0).then(|| vec![7; (step * step) as usize].into());
            let writes = [1, 2, u8::try_from(step % 9).unwrap() + 3]
                .map(|tag| crdt::Write { key: key(tag.into()), value: value.clone() });
            let dot = deps.inc(node);
            let meta = Arc::new(meta);
            let transaction = Transaction { dot, deps: deps.clone(), meta, writes: writes.into() };
            state.apply(&transaction).unwrap();
            crdt::advance(&mut deps, dot);
            clocks[(step % 2) as usize] = deps;
        }
        assert!(state.range(&[]).any(|(_, siblings)| siblings.len() > 1));
        state
    }

    fn unsettled(count: usize) -> v1::Doubts {
        let keys = vec![vec![7; 40]];
        let unsettled = v1::Unsettled { keys, ..v1::Unsettled::default() };
        v1::Doubts { unsettled: vec![unsettled; count], ..v1::Doubts::default() }
    }

    fn doubts() -> Vec<u8> {
        unsettled(1).encode_to_vec()
    }

    #[test]
    fn doubts_leave_the_encoder_as_they_come_and_alike_however_they_are_cut() {
        let (state, doubts) = (State::default(), unsettled(60_000).encode_to_vec());
        let mut bytes = Vec::new();
        let mut encoder = Encoder::new(&state.summary(), &mut bytes);
        doubts.chunks(70_001).for_each(|piece| encoder.doubts(piece, &mut bytes));
        assert!(bytes.len() > 2 * PART_BYTES, "{} of {}", bytes.len(), doubts.len());
        encoder.finish(&mut bytes);
        assert!(bytes == encode(&state, &doubts));
        assert!(decode(&bytes).unwrap().doubts == doubts);
    }

    #[test]
    fn doubts_are_decoded_few_at_a_time() {
        let bytes = unsettled(5_000).encode_to_vec();
        let read: Vec<_> = doubts_in(&bytes).map(Result::unwrap).collect();
        assert!(read.iter().all(|some| some.encoded_len() < DOUBTS_BYTES + 50));
        assert!(read.iter().flat_map(Message::encode_to_vec).eq(bytes.iter().copied()));
        assert_eq!(doubts_in(&[]).count(), 0);
        let cut_off: Vec<_> = doubts_in(&bytes[..bytes.len() - 1]).map(|s| s.is_ok()).collect();
        assert_eq!(cut_off, [true, true, true, false]);
        // Its metas are numbers.
        let wrong = [&[8, 1], &bytes[..]].concat();
        assert_eq!(doubts_in(&wrong).map(|some| some.is_ok()).collect::<Vec<_>>(), [false]);
    }

    #[test]
    fn a_state_decodes_to_itself_however_its_bytes_are_cut() {
        let state = sample();
        let bytes = encode(&state, &doubts());
        for size in [1, 2, 7, 100, bytes.len()] {
            let mut decoder = Decoder::default();
            bytes.chunks(size).for_each(|piece| decoder.push(piece).unwrap());
            let Restored { state: restored, doubts, newest } = decoder.finish().unwrap();
            assert_eq!(newest, Hlc::from_bits(39 << 20));
            assert_eq!(doubts, self::doubts());
            assert_eq!(restored.canonical_bytes(), state.canonical_bytes());
            assert_eq!(restored.digest(), state.digest());
            // The metas are not in the canonical bytes.
            assert!(restored.range(&[]).eq(state.range(&[])));
            assert_eq!(encode(&restored, &doubts), bytes);
        }
        let empty = State::default();
        let decoded = decode(&encode(&empty, &[])).unwrap();
        assert_eq!(decoded.state.canonical_bytes(), empty.canonical_bytes());
        assert!(decoded.doubts.is_empty());
    }

    #[test]
    fn a_record_of_a_join_is_no_transaction() {
        let record = encode_join(&[7; 32]);
        assert_eq!(decode_join(&record), Some([7; 32]));
        assert!(crate::transaction::decode(&record).is_err());
        let short = record.get(..record.len() - 1).unwrap_or_default();
        assert_eq!((decode_join(short), decode_join(b"")), (None, None));
    }

    #[test]
    fn a_transaction_s_meta_is_written_once() {
        let bytes = encode(&sample(), &doubts());
        let of = |id: &[u8]| bytes.windows(id.len()).filter(|window| *window == id).count();
        assert_eq!(of(b"Act39"), 1);
    }

    #[test]
    fn what_is_cut_off_changed_or_surplus_is_refused() {
        let state = sample();
        let bytes = encode(&state, &doubts());
        for cut in 0..bytes.len() {
            assert_eq!(decode(&bytes[..cut]).unwrap_err(), DecodeError::CutOff, "{cut}");
        }
        assert_eq!(decode(&[&bytes[..], &[0]].concat()).unwrap_err(), DecodeError::Surplus);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            // The digest does not cover metas, doubts, nor the number of the barrier: the file's own
            // check does.
            if let Ok(other) = decode(&flipped) {
                assert_eq!(other.state.digest(), state.digest(), "{at}");
            }
        }
        for other in [FORMAT - 1, FORMAT + 1] {
            let stream = [MAGIC, &[other]].concat();
            assert_eq!(decode(&stream).unwrap_err(), DecodeError::Format(other));
        }
        assert_eq!(decode(b"writ stats\x02").unwrap_err(), DecodeError::Magic);
        let long = [MAGIC, &[FORMAT, 0x80, 0]].concat();
        assert_eq!(decode(&long).unwrap_err(), DecodeError::Field("number"));
        let last = [0xff; 9].into_iter().chain([1]).collect::<Vec<_>>();
        assert!(matches!(Reader(&last).number(), Ok(u64::MAX)));
        let over = [0xff; 9].into_iter().chain([2]).collect::<Vec<_>>();
        assert!(matches!(Reader(&over).number(), Err(Stop::Error(_))));
    }
}
