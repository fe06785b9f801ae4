//! The recent changes at one node, and the rule that selects those after a cursor.
//!
//! **Invariants.** The journal holds every event of an account after both the common floor and
//! that account's floor, up to its head. A read returns all of an entry's events or none of them.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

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
/// A full journal frees this fraction of its size at once, because a trim passes the kept entries.
const TRIM_DIVISOR: u64 = 64;

/// The events of one log record, encoded.
#[derive(Clone, Debug)]
pub struct Entry {
    lsn: u64,
    /// The account of the first event, whose share of the journal holds the entry. `None` if an
    /// event is for all accounts.
    owner: Option<AccountId>,
    /// True if other accounts have events in it too.
    is_shared: bool,
    bytes: Arc<[u8]>,
}

/// The recent entries of one node.
#[derive(Debug, Default)]
pub struct Journal {
    floor: Mark,
    /// The last dropped entry of each account. It matters only above the common floor.
    account_floors: BTreeMap<AccountId, Mark>,
    head: Mark,
    /// Each entry, with the time from which its age counts.
    entries: VecDeque<(Entry, Timestamp)>,
    bytes: u64,
    /// The part of `bytes` that each owner has.
    shares: BTreeMap<Option<AccountId>, u64>,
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
        self.owner.filter(|_| !self.is_shared)
    }

    /// Returns the state after the log record.
    pub fn mark(&self) -> Mark {
        self.decode().0
    }

    fn with_bytes(message: &v1::ChangeEntry, bytes: Arc<[u8]>) -> Self {
        let first = message.changes.first().and_then(|change| change.account);
        let owner = first.filter(|_| message.changes.iter().all(|change| change.account.is_some()));
        let is_shared = message.changes.iter().any(|change| change.account != first);
        let lsn = message.mark.as_ref().map_or(0, |mark| mark.lsn);
        Self { lsn, owner: owner.and_then(AccountId::from_number), is_shared, bytes }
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

    /// Returns the common floor: the journal has no entry up to this state.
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
        for entry in &entries {
            self.bytes += entry.size();
            *self.shares.entry(entry.owner).or_default() += entry.size();
        }
        self.entries.extend(entries.into_iter().map(|entry| (entry, now)));
        self.head = head;
    }

    /// Drops the entries that were added before `oldest`. If the rest exceed `bytes_max`, the
    /// largest accounts lose their oldest entries.
    pub fn trim(&mut self, oldest: Timestamp, bytes_max: u64) {
        self.trim_front(|(_, added)| *added < oldest);
        if self.bytes > bytes_max {
            self.trim_shares(self.fair_share(bytes_max - bytes_max / TRIM_DIVISOR));
        }
    }

    /// Notes that the journal may lack an account's events up to `floor`.
    pub fn raise_floor(&mut self, account: AccountId, floor: Mark) {
        if self.account_floors.get(&account).is_none_or(|known| known.lsn < floor.lsn) {
            self.account_floors.insert(account, floor);
        }
    }

    /// Returns the floors of the accounts that lost an entry after a log record.
    pub fn floors_after(&self, lsn: u64) -> impl Iterator<Item = (AccountId, &Mark)> {
        let floors = self.account_floors.iter().map(|(account, floor)| (*account, floor));
        floors.filter(move |(_, floor)| floor.lsn > lsn)
    }

    /// Returns the entries after a log record.
    pub fn after(&self, lsn: u64) -> impl Iterator<Item = &Entry> {
        self.dated_after(lsn).map(|(entry, _)| entry)
    }

    /// As [`Self::after`], with the time from which each entry's age counts.
    pub fn dated_after(&self, lsn: u64) -> impl Iterator<Item = &(Entry, Timestamp)> {
        self.entries.range(self.entries.partition_point(|(entry, _)| entry.lsn <= lsn)..)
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
        // A floor may be a repair.
        let lacks = |floor: &Mark| !cursor.includes(floor) || cursor.stops_short_of(floor);
        if lacks(&self.floor) || self.account_floors.get(&cursor.account()).is_some_and(lacks) {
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
        let own = own.filter(|entry| entry.account().is_none_or(|only| only == account));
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

    /// Drops the oldest entries of each owner with more than `share_max`.
    fn trim_shares(&mut self, share_max: u64) {
        let mut owners_over = self.shares.values().filter(|share| **share > share_max).count();
        let (mut kept, mut last_dropped, mut common) = (Vec::new(), BTreeMap::new(), None);
        while let Some((entry, added)) = self.entries.pop_front_if(|_| owners_over > 0) {
            if self.shares.get(&entry.owner).is_none_or(|share| *share <= share_max) {
                kept.push((entry, added));
                continue;
            }
            owners_over -= usize::from(self.release(&entry) <= share_max);
            match entry.owner {
                None => common = Some(entry),
                Some(_) if entry.is_shared => {
                    let accounts = entry.decode().1.changes.into_iter();
                    let accounts = accounts.filter_map(|it| AccountId::from_number(it.account?));
                    last_dropped.extend(accounts.map(|account| (account, entry.clone())));
                }
                Some(owner) => _ = last_dropped.insert(owner, entry),
            }
        }
        kept.into_iter().rev().for_each(|entry| self.entries.push_front(entry));
        for (account, entry) in last_dropped {
            self.raise_floor(account, entry.mark());
        }
        if let Some(common) = common {
            self.trim_front(|(entry, _)| entry.lsn <= common.lsn);
            self.floor = common.mark();
        }
    }

    /// Drops the oldest entries of all accounts, and raises the common floor.
    fn trim_front(&mut self, is_dropped: impl Fn(&(Entry, Timestamp)) -> bool) {
        let mut last = None;
        while let Some((entry, _)) = self.entries.pop_front_if(|first| is_dropped(first)) {
            self.release(&entry);
            last = Some(entry);
        }
        if let Some(last) = last {
            self.floor = last.mark();
        }
    }

    /// Returns the greatest limit on each owner's share with which the journal fits in `room`.
    fn fair_share(&self, mut room: u64) -> u64 {
        let mut shares: Vec<u64> = self.shares.values().copied().collect();
        shares.sort_unstable();
        for (share, owners) in shares.iter().zip((1..=shares.len() as u64).rev()) {
            if *share > room / owners {
                return room / owners;
            }
            room -= share;
        }
        u64::MAX
    }

    /// Subtracts a dropped entry's size, and returns the rest of its owner's share.
    fn release(&mut self, entry: &Entry) -> u64 {
        let share = self.shares.entry(entry.owner).or_default();
        *share -= entry.size();
        self.bytes -= entry.size();
        *share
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
