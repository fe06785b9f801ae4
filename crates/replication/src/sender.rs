//! The sending half of a stream: a cursor in the log, and a [`Window`] of unacknowledged records.
//!
//! **Invariants.** Only durable records are sent, in log order, each once a subscription. At most
//! [`WINDOW_BYTES_MAX`] and at most [`WINDOW_BATCHES_MAX`] batches, each plus one read, are
//! unacknowledged, so a slow peer costs no memory: the cursor waits, and the sender reads older
//! records from disk. A record that is longer than the window travels in slices, and the cursor
//! stays at it until the last one.
//!
//! **Must not know:** other streams.

use std::sync::Arc;

use crdt::{Dot, VersionVector, covers};

use crate::{
    Prefix, Progress, Slice, Snapshot, Subscribe, join,
    log::{self, Log},
    window::Window,
};

/// Transactions in a batch, at most.
pub const BATCH_ITEMS_MAX: usize = 128;
/// Bytes in a batch after which no more are added; a single transaction may be longer.
pub const BATCH_BYTES_MAX: usize = 64 << 10;
/// Bytes that are sent and not known to be on the peer's disk, after which sending pauses.
pub const WINDOW_BYTES_MAX: usize = 4 << 20;
/// Batches likewise. Writes come one by one, and one by one they would fill a slow peer's queue.
pub const WINDOW_BATCHES_MAX: usize = 384;
/// Bytes asked of the log in one read.
pub const READ_BYTES_MAX: usize = 256 << 10;

#[derive(Debug, Default)]
pub(crate) struct Sender {
    wanted: Option<Subscribe>,
    /// The lsn that is looked at next.
    cursor: u64,
    pub(crate) window: Window,
    read: Read,
    /// What the peer is known to have on its disk.
    durable: VersionVector,
    /// The snapshot that was offered for this subscription.
    offered: Option<Snapshot>,
    pub(crate) may_slice: bool,
    /// The transactions that the peer has in part.
    pub(crate) prefixes: Vec<Prefix>,
    /// The record at the cursor, with the part of it that was sent.
    sliced: Option<(Prefix, Arc<[u8]>)>,
}

/// Returns a record before its first slice.
fn unsent(dot: Dot, record: Arc<[u8]>) -> (Prefix, Arc<[u8]>) {
    (Prefix { dot, hash: log::hash(&record), bytes: 0 }, record)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Read {
    #[default]
    None,
    /// Asked for the subscription of this generation.
    Asked(u64),
    /// The log gave nothing useful: asked again at the next tick.
    Failed,
}

/// What a sender does next.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Send(Vec<Arc<[u8]>>),
    Slice(Slice),
    ReadFrom {
        lsn: u64,
    },
    /// The peer lacks what the log does not hold.
    Offer,
    Rest,
}

impl Sender {
    pub(crate) fn is_subscribed(&self) -> bool {
        self.wanted.is_some()
    }

    /// Whether the peer gets a node's transactions, and so its progress, from that node itself.
    pub(crate) fn peer_hears(&self, node: crate::NodeId) -> bool {
        self.wanted.as_ref().is_some_and(|wanted| wanted.exclude.contains(&node))
    }

    pub(crate) fn subscribe(&mut self, mut subscribe: Subscribe, log: &Log, now_ms: u64) {
        let known = self.wanted.as_ref().map_or(0, |wanted| wanted.generation);
        if subscribe.generation <= known {
            return;
        }
        // A subscription that changes the origins asks for no second copies.
        let changed = self.wanted.take().filter(|last| last.exclude != subscribe.exclude);
        let Subscribe { have, exclude, .. } = &mut subscribe;
        match &changed {
            Some(last) => join(have, &last.have),
            None => self.window.restart(now_ms),
        }
        self.window.dots().for_each(|dot| crdt::advance(have, dot));
        let passed = std::mem::replace(&mut self.cursor, log.rewind(have, exclude));
        let next = log.next_wanted(self.cursor, have, exclude);
        if changed.is_some() && next.is_some_and(|(lsn, _)| lsn < passed) {
            // The window's records may wait at the peer for that one, so they must not hold it up.
            self.window.clear();
        }
        if log.lacks_base(have, exclude) {
            self.cursor = 0;
        }
        (self.offered, self.sliced) = (None, None);
        self.prefixes = std::mem::take(&mut subscribe.prefixes);
        self.wanted = Some(subscribe);
    }

    /// Records the peer's own report, and skips the records that other writers have delivered.
    pub(crate) fn acknowledge(&mut self, peer: &Progress, now_ms: u64) {
        self.durable.clone_from(&peer.durable);
        if let Some(wanted) = &mut self.wanted {
            join(&mut wanted.have, &peer.durable);
        }
        self.window.acknowledge(peer, &self.prefixes, now_ms);
    }

    pub(crate) fn retry_read(&mut self) {
        if self.read == Read::Failed {
            self.read = Read::None;
        }
    }

    /// Whether a snapshot was not offered for this subscription before.
    pub(crate) fn offers(&mut self, snapshot: Snapshot) -> bool {
        self.offered.replace(snapshot) != Some(snapshot)
    }

    /// Whether what comes next is not kept in the log any more.
    fn is_behind(&self, wanted: &Subscribe, log: &Log) -> bool {
        if self.cursor > log.whole_lsn() {
            return false;
        }
        let mut have = wanted.have.clone();
        join(&mut have, &self.durable);
        log.lacks_base(&have, &wanted.exclude)
    }

    pub(crate) fn step(&mut self, log: &Log, now_ms: u64) -> Step {
        let Some(wanted) = &self.wanted else { return Step::Rest };
        if self.is_behind(wanted, log) {
            return Step::Offer;
        }
        if self.window.is_full() {
            return Step::Rest;
        }
        self.sliced.take_if(|(sent, _)| covers(&wanted.have, &sent.dot));
        let mut batch = Vec::new();
        let mut bytes = 0;
        let room = if self.sliced.is_some() { 0 } else { self.window.share(BATCH_BYTES_MAX) };
        while batch.len() < BATCH_ITEMS_MAX && bytes < room {
            let next = log.next_wanted(self.cursor, &wanted.have, &wanted.exclude);
            let Some((lsn, dot)) = next else {
                self.cursor = self.cursor.max(log.durable_lsn().saturating_add(1));
                break;
            };
            self.cursor = lsn;
            let Some(record) = log.recent(lsn) else { break };
            if self.may_slice && self.window.is_too_small_for(record.len()) {
                self.sliced = Some(unsent(dot, Arc::clone(record)));
                break;
            }
            bytes += record.len();
            batch.push(Arc::clone(record));
            self.window.push(dot, record.len(), now_ms);
            self.cursor = lsn.saturating_add(1);
        }
        if !batch.is_empty() {
            self.window.end_batch();
            return Step::Send(batch);
        }
        let generation = wanted.generation;
        if let Some(slice) = self.next_slice(now_ms) {
            return Step::Slice(slice);
        }
        if self.cursor > log.durable_lsn() || self.read != Read::None {
            return Step::Rest;
        }
        self.read = Read::Asked(generation);
        Step::ReadFrom { lsn: self.cursor }
    }

    /// Goes on after the bytes that the peer has from any stream, and those that are under way.
    fn next_slice(&mut self, now_ms: u64) -> Option<Slice> {
        let (mut after, record) = self.sliced.take()?;
        let known = after.longest_in(self.window.prefixes().chain(&self.prefixes));
        let length = record.len() as u64;
        after.bytes = after.bytes.max(known).min(length.saturating_sub(1));
        let rest = record.get(usize::try_from(after.bytes).ok()?..)?;
        let bytes = rest.get(..self.window.share(BATCH_BYTES_MAX)).unwrap_or(rest).to_vec();
        let sent = Prefix { bytes: after.bytes + bytes.len() as u64, ..after };
        let unfinished = (sent.bytes < length).then_some(sent);
        self.window.push_slice((after.dot, unfinished), bytes.len(), now_ms);
        self.window.end_batch();
        self.sliced = unfinished.map(|sent| (sent, record));
        self.cursor += u64::from(unfinished.is_none());
        Some(Slice { after, length, bytes })
    }

    /// Records that the log gave, by lsn, ascending; the batches to send. What the cursor has moved
    /// away from meanwhile is dropped.
    pub(crate) fn records(
        &mut self,
        records: Vec<(u64, Arc<[u8]>)>,
        log: &Log,
        now_ms: u64,
    ) -> Vec<Vec<Arc<[u8]>>> {
        let from = self.cursor;
        let mut batches: Vec<Vec<Arc<[u8]>>> = Vec::new();
        let mut room = 0;
        let Some(wanted) = &self.wanted else { return batches };
        if self.is_behind(wanted, log) || self.sliced.is_some() {
            self.read = Read::None;
            return batches;
        }
        let stale = self.read != Read::Asked(wanted.generation);
        self.read = Read::Failed;
        for (lsn, record) in records {
            let next = log.next_wanted(self.cursor, &wanted.have, &wanted.exclude);
            let Some((next, dot)) = next else { break };
            if lsn < next {
                continue;
            }
            if lsn > next {
                break;
            }
            if self.may_slice && self.window.is_too_small_for(record.len()) {
                (self.cursor, self.sliced) = (lsn, Some(unsent(dot, record)));
                break;
            }
            if room == 0 || batches.last().is_none_or(|batch| batch.len() >= BATCH_ITEMS_MAX) {
                if !batches.is_empty() {
                    self.window.end_batch();
                }
                batches.push(Vec::new());
                room = self.window.share(BATCH_BYTES_MAX);
            }
            room = room.saturating_sub(record.len());
            self.window.push(dot, record.len(), now_ms);
            if let Some(batch) = batches.last_mut() {
                batch.push(record);
            }
            self.cursor = lsn.saturating_add(1);
        }
        if !batches.is_empty() {
            self.window.end_batch();
        }
        if stale || self.cursor != from || self.sliced.is_some() {
            self.read = Read::None;
        }
        batches
    }
}
