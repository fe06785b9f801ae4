//! The recent changes at one node, and the rule that selects those after a cursor.
//!
//! **Invariants.** The journal holds every entry after its floor, up to its head. A read returns
//! all of an entry's events or none of them.

use std::{collections::VecDeque, sync::Arc};

use crdt::{Dot, NodeId, advance, covers, dominates};
use identity::feed::{CALL, EXPIRY, root_arn};
use model::{AccountId, Timestamp};
use thiserror::Error;
use wire::{Message as _, v1};

use super::{Cursor, Mark};
use crate::Tokens;

/// The most entries of an account that one read decodes. A writer waits for that long.
const DECODED_MAX: usize = 1024;
/// The memory that an entry needs besides its encoded form.
const ENTRY_BYTES: u64 = 80;

/// The events of one log record, encoded.
#[derive(Clone, Debug)]
pub struct Entry {
    lsn: u64,
    /// `None` if several accounts have events in it.
    account: Option<AccountId>,
    bytes: Arc<[u8]>,
}

/// The recent entries of one node.
#[derive(Debug, Default)]
pub struct Journal {
    floor: Mark,
    head: Mark,
    /// Each entry, with the time from which its age counts.
    entries: VecDeque<(Entry, Timestamp)>,
    bytes: u64,
}

/// The result of one read.
#[derive(Debug, Default)]
pub struct Page {
    /// The events, causes first.
    pub events: Vec<v1::ChangeEvent>,
    /// The events that this node applied before a change that the consumer already has. Each is an
    /// index into `events`, with the unique id of its entity.
    pub overtaken: Vec<(usize, String)>,
    /// False if more entries wait.
    pub is_complete: bool,
}

/// The journal has dropped an entry that the consumer may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the cursor is older than this node's journal of changes")]
pub struct Expired;

impl Entry {
    pub(super) fn new(message: &v1::ChangeEntry) -> Self {
        Self::with_bytes(message, message.encode_to_vec().into())
    }

    /// Reads the stored form. Returns `None` if it is malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Some(Self::with_bytes(&v1::ChangeEntry::decode(bytes).ok()?, bytes.into()))
    }

    /// Returns the stored form.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the number of the log record.
    pub fn lsn(&self) -> u64 {
        self.lsn
    }

    /// Returns the only account with events in this entry, or `None` if there may be several.
    pub fn account(&self) -> Option<AccountId> {
        self.account
    }

    fn with_bytes(message: &v1::ChangeEntry, bytes: Arc<[u8]>) -> Self {
        let first = message.changes.first().and_then(|change| change.account);
        let only = first.filter(|_| message.changes.iter().all(|change| change.account == first));
        let lsn = message.mark.as_ref().map_or(0, |mark| mark.lsn);
        Self { lsn, account: only.and_then(AccountId::from_number), bytes }
    }

    fn decode(&self) -> (Mark, v1::ChangeEntry) {
        let message = v1::ChangeEntry::decode(&*self.bytes).expect("both constructors check it");
        (message.mark.as_ref().map(Mark::from_message).unwrap_or_default(), message)
    }

    fn size(&self) -> u64 {
        self.bytes.len() as u64 + ENTRY_BYTES
    }

    fn is_known_to(&self, cursor: &Cursor) -> bool {
        let (mark, entry) = self.decode();
        if entry.is_repair { cursor.includes_repair(&mark) } else { cursor.includes(&mark) }
    }
}

impl Journal {
    /// Returns a journal that knows no change up to `floor`.
    pub fn starting_at(floor: Mark) -> Self {
        Self { head: floor.clone(), floor, ..Self::default() }
    }

    /// Returns the state before the oldest entry.
    pub fn floor(&self) -> &Mark {
        &self.floor
    }

    /// Returns the state up to which the journal is complete.
    pub fn head(&self) -> &Mark {
        &self.head
    }

    /// Returns the size of the entries in memory.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Adds all entries between the current head and `head`.
    pub fn extend(&mut self, entries: Vec<Entry>, head: Mark, now: Timestamp) {
        self.bytes += entries.iter().map(Entry::size).sum::<u64>();
        self.entries.extend(entries.into_iter().map(|entry| (entry, now)));
        self.head = head;
    }

    /// Drops the entries that were added before `oldest`, and then those over `bytes_max`.
    pub fn trim(&mut self, oldest: Timestamp, bytes_max: u64) {
        let mut last = None;
        while let Some((entry, _)) =
            self.entries.pop_front_if(|(_, added)| *added < oldest || self.bytes > bytes_max)
        {
            self.bytes -= entry.size();
            last = Some(entry);
        }
        if let Some(last) = last {
            self.floor = last.decode().0;
        }
    }

    /// Returns the entries after a log record.
    pub fn after(&self, lsn: u64) -> impl Iterator<Item = &Entry> {
        let start = self.entries.partition_point(|(entry, _)| entry.lsn <= lsn);
        self.entries.range(start..).map(|(entry, _)| entry)
    }

    /// Returns the next events up to the state `upto`, and moves the cursor past them. There are
    /// more than `limit` only if a single entry has more.
    ///
    /// `upto` must cover [`Cursor::seen`], and must not be beyond the head.
    ///
    /// # Errors
    /// When the cursor is too old. It is then unchanged.
    pub fn read(
        &self,
        cursor: &mut Cursor,
        upto: &Mark,
        limit: usize,
        tokens: &Tokens,
    ) -> Result<Page, Expired> {
        // The floor may be a repair.
        if !cursor.includes(&self.floor) || cursor.stops_short_of(&self.floor) {
            return Err(Expired);
        }
        let (account, mut page) = (cursor.account(), Page::default());
        let is_idle = self.entries.back().is_none_or(|(last, _)| last.is_known_to(cursor));
        let start = match is_idle {
            true => self.entries.len(),
            false => self.entries.partition_point(|(entry, _)| entry.is_known_to(cursor)),
        };
        let own = self.entries.range(start..).map(|(entry, _)| entry);
        let own = own.take_while(|entry| entry.lsn <= upto.lsn);
        let own = own.filter(|entry| entry.account.is_none_or(|only| only == account));
        let mut reached = None;
        for (count, entry) in own.enumerate() {
            let (mark, entry) = entry.decode();
            let events = unseen(cursor, &mark, entry, tokens);
            let is_full = !page.events.is_empty() && page.events.len() + events.len() > limit;
            if let Some(reached) = reached.take_if(|_| is_full || count >= DECODED_MAX) {
                cursor.advance(reached);
                return Ok(page);
            }
            let is_overtaken = !dominates(&mark.vector, cursor.seen());
            for (event, entity) in events {
                if is_overtaken && !entity.is_empty() {
                    page.overtaken.push((page.events.len(), entity));
                }
                page.events.push(event);
            }
            reached = Some(mark);
        }
        cursor.advance(upto.clone());
        Ok(Page { is_complete: true, ..page })
    }
}

/// Returns the events of an entry that the consumer may see and may lack, each with its entity.
fn unseen(
    cursor: &Cursor,
    mark: &Mark,
    entry: v1::ChangeEntry,
    tokens: &Tokens,
) -> Vec<(v1::ChangeEvent, String)> {
    let dot = entry.dot.map(|dot| Dot::new(NodeId(dot.node), dot.seq));
    // INVARIANT: `seen` proves nothing about other events. A doubt may need two transactions that
    // the consumer got from two nodes, neither of which had both.
    let has_call = dot.is_some_and(|dot| covers(cursor.seen(), &dot));
    // The token also covers earlier events, so a read with it never goes back in time.
    let mut vector = cursor.seen().clone();
    mark.vector.clone().into_iter().for_each(|dot| advance(&mut vector, dot));
    let token = dot.map_or_else(|| tokens.seal(&vector), |dot| tokens.seal_write(dot, &vector));
    let account = Some(cursor.account().number());
    let is_known = |event: &v1::ChangeEvent| match &*event.cause {
        CALL => has_call,
        EXPIRY => has_call || event.time_ms <= cursor.expired.ms(),
        _ => false,
    };
    let deliver = |v1::AddressedChange { event, account: only, except, entity }| {
        let is_addressed = (only.is_none() || only == account) && except != account;
        let mut event = event.filter(|it| is_addressed && !is_known(it))?;
        event.token = token.clone().unwrap_or_default();
        if event.arn.is_empty() {
            event.arn = root_arn(cursor.account());
        }
        Some((event, entity))
    };
    entry.changes.into_iter().filter_map(deliver).collect()
}
