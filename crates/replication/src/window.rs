//! The records that a stream has sent and its peer has not acknowledged.
//!
//! A window starts small, and grows while its records arrive in time. On a slow link it holds about
//! a second of data, so that heartbeats and Raft still pass and no stream looks silent.
//!
//! **Invariants.** An empty window has room for one record or slice of any length. A slow disk at
//! the peer does not shrink the window.
//!
//! **Must not know:** which records the peer wants.

use std::collections::VecDeque;

use crdt::{Dot, covers};

use crate::{
    BATCH_BYTES_MAX, Prefix, Progress, SILENCE_MS_MAX, WINDOW_BATCHES_MAX, WINDOW_BYTES_MAX,
};

/// The first and smallest limit: half a second at 64 kbit/s.
pub(crate) const WINDOW_BYTES_MIN: usize = 4 << 10;
/// A record of up to this length travels whole, which saves round trips.
const SLICED_BYTES_MIN: usize = 2 * WINDOW_BYTES_MIN;
/// The time that records may queue in the network, beyond a round trip.
const QUEUE_MS: u64 = 1_000;
/// The most that the limit grows in one round trip, as a multiple of the delivered bytes.
const GROWTH_MAX: usize = 8;

#[derive(Debug)]
pub(crate) struct Window {
    sent: VecDeque<Sent>,
    /// The number of the oldest records that the peer has in memory.
    arrived: usize,
    bytes: usize,
    batches: usize,
    limit: usize,
    /// The bytes that the peer has acknowledged on this stream.
    acknowledged: usize,
    /// The shortest [`Sent::delay_ms`], but at most [`QUEUE_MS`].
    round_trip_ms: u64,
    /// The time at which the oldest record was first sent, if the window has restarted since.
    first_sent_ms: Option<u64>,
    /// The time of the first late acknowledgement, until one is in time again.
    late_ms: Option<u64>,
    was_slow: bool,
}

#[derive(Debug)]
struct Sent {
    dot: Dot,
    /// For a slice that is not the last one: the prefix that it completes.
    prefix: Option<Prefix>,
    bytes: usize,
    ends_batch: bool,
    at_ms: u64,
    /// [`Window::acknowledged`] at that time.
    acknowledged: usize,
    /// The time until the peer reported the record as received; 0 before.
    delay_ms: u64,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            sent: VecDeque::new(),
            arrived: 0,
            bytes: 0,
            batches: 0,
            limit: WINDOW_BYTES_MIN,
            acknowledged: 0,
            round_trip_ms: QUEUE_MS,
            first_sent_ms: None,
            late_ms: None,
            was_slow: false,
        }
    }
}

impl Window {
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= self.limit || self.batches >= WINDOW_BATCHES_MAX
    }

    /// Returns the bytes that one batch or one read of the log may have, at most `bytes_max`.
    pub(crate) fn share(&self, bytes_max: usize) -> usize {
        bytes_max.min(self.limit / 4)
    }

    /// Whether records wait for a link that is so slow that heartbeats would take much of it. They
    /// may also wait at the peer, for another writer's backlog on the same link.
    pub(crate) fn is_slow(&self, now_ms: u64) -> bool {
        let oldest_ms =
            self.sent.get(self.arrived).map(|it| self.first_sent_ms.unwrap_or(it.at_ms));
        self.was_slow && !self.sent.is_empty()
            || oldest_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) > 2 * QUEUE_MS)
    }

    pub(crate) fn push(&mut self, dot: Dot, bytes: usize, at_ms: u64) {
        self.push_slice((dot, None), bytes, at_ms);
    }

    pub(crate) fn push_slice(&mut self, part: (Dot, Option<Prefix>), bytes: usize, at_ms: u64) {
        self.bytes += bytes;
        let ((dot, prefix), acknowledged, ends_batch) = (part, self.acknowledged, false);
        let sent = Sent { dot, prefix, bytes, ends_batch, at_ms, acknowledged, delay_ms: 0 };
        self.sent.push_back(sent);
    }

    /// Whether a record would hold the link for longer than the whole window does.
    pub(crate) fn is_too_small_for(&self, bytes: usize) -> bool {
        bytes > self.limit.max(SLICED_BYTES_MIN)
    }

    /// Returns the prefixes that the slices under way complete.
    pub(crate) fn prefixes(&self) -> impl Iterator<Item = &Prefix> {
        self.sent.iter().filter_map(|sent| sent.prefix.as_ref())
    }

    /// Marks the last record as the end of its batch.
    pub(crate) fn end_batch(&mut self) {
        if let Some(last) = self.sent.back_mut() {
            last.ends_batch = true;
            self.batches += 1;
        }
    }

    /// Forgets the records that the peer asks for again, unless the link is so slow that they may
    /// still be on their way.
    pub(crate) fn restart(&mut self, now_ms: u64) {
        let is_overdue = |sent: &Sent| now_ms.saturating_sub(sent.at_ms) >= SILENCE_MS_MAX;
        if !self.was_slow || self.sent.front().is_some_and(is_overdue) {
            self.clear();
        }
    }

    /// Forgets the records, but not the time since which the peer has acknowledged none.
    pub(crate) fn clear(&mut self) {
        let oldest_ms = self.sent.front().map(|sent| sent.at_ms);
        self.first_sent_ms = oldest_ms.and(self.first_sent_ms).or(oldest_ms);
        (self.sent, self.arrived, self.bytes, self.batches) = (VecDeque::new(), 0, 0, 0);
    }

    /// Returns the records of which every byte is under way.
    pub(crate) fn dots(&self) -> impl Iterator<Item = Dot> {
        self.sent.iter().filter(|sent| sent.prefix.is_none()).map(|sent| sent.dot)
    }

    pub(crate) fn acknowledge(&mut self, peer: &Progress, prefixes: &[Prefix], now_ms: u64) {
        let (was_full, first_sent_ms) = (self.is_full(), self.first_sent_ms);
        // A slice is not written to the peer's disk before the last one has arrived.
        let is_done = |sent: &Sent| {
            covers(&peer.durable, &sent.dot)
                || sent.prefix.is_some_and(|it| it.longest_in(prefixes) >= it.bytes)
        };
        let has = |sent: &Sent| covers(&peer.received, &sent.dot) || is_done(sent);
        while let Some(sent) = self.sent.get_mut(self.arrived).filter(|sent| has(sent)) {
            sent.delay_ms = now_ms.saturating_sub(first_sent_ms.unwrap_or(sent.at_ms));
            (self.arrived, self.first_sent_ms) = (self.arrived + 1, None);
        }
        let mut newest = None;
        while let Some(sent) = self.sent.pop_front_if(|sent| is_done(sent)) {
            self.arrived -= 1;
            self.bytes -= sent.bytes;
            self.batches -= usize::from(sent.ends_batch);
            self.acknowledged = self.acknowledged.wrapping_add(sent.bytes);
            newest = Some(sent);
        }
        let Some(sent) = newest else { return };
        self.set_limit(&sent, now_ms);
        self.was_slow = (was_full || self.was_slow)
            && self.limit < BATCH_BYTES_MAX
            && sent.delay_ms > QUEUE_MS * 3 / 4;
    }

    /// Sets the limit from the rate at which the peer took records while `sent` was under way.
    fn set_limit(&mut self, sent: &Sent, now_ms: u64) {
        let delay_ms = sent.delay_ms.max(1);
        self.round_trip_ms = self.round_trip_ms.min(delay_ms);
        let wanted_ms = self.round_trip_ms + QUEUE_MS;
        let delivered = self.acknowledged.wrapping_sub(sent.acknowledged);
        let fitting = (delivered as u64).saturating_mul(wanted_ms) / delay_ms;
        let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
        let fitting = fitting.min(delivered.saturating_mul(GROWTH_MAX));
        if delay_ms <= wanted_ms {
            (self.limit, self.late_ms) = (self.limit.max(fitting), None);
        } else if sent.at_ms >= *self.late_ms.get_or_insert(now_ms) {
            // One pause of the peer delays all records that are under way, but no later one.
            self.limit = fitting;
        }
        self.limit = self.limit.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX);
    }
}
