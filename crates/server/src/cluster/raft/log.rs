//! Raft's log and vote in the store.
//!
//! **Invariants.** Votes and entries are durable before openraft is told so. Writes are made one
//! after the other. The last purged id is written in the batch that removes the entries: whatever a
//! crash leaves, the log has no hole.
//!
//! **Must not know:** what an entry carries.

use std::{
    fmt::Debug,
    io,
    ops::{Bound, Range, RangeBounds},
};

use openraft::{
    LogIdOptionExt as _, LogState, OptionalSend, RaftLogReader,
    storage::{IOFlushed, RaftLogStorage},
};
use store::{Op, StoreHandle};

use super::{
    codec,
    disk::{Disk, set},
    types::{Entry, LogId, TypeConfig, Vote},
};

pub(super) const VOTE: &str = "vote";
pub(super) const PURGED: &str = "purged";
pub(super) const COMMITTED: &str = "committed";
/// How many entries a replication task reads at a time.
const READ_ENTRIES_MAX: u64 = 64;

/// The log store; clones read the same log.
#[derive(Clone)]
pub(crate) struct LogStore {
    disk: Disk,
}

impl LogStore {
    pub(crate) fn new(store: StoreHandle) -> Self {
        Self { disk: Disk::new(store) }
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        self.disk.entries(bounds(&range)).await
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.try_get_log_entries(start..end.min(start.saturating_add(READ_ENTRIES_MAX))).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        self.disk.value(VOTE).await
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let last_purged_log_id: Option<LogId> = self.disk.value(PURGED).await?;
        let last = match self.disk.last_index() {
            None => None,
            Some(index) => self.try_get_log_entries(index..=index).await?.pop(),
        };
        let last_log_id = last.map(|entry| entry.log_id).or(last_purged_log_id);
        Ok(LogState { last_purged_log_id, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.disk.commit(vec![set(VOTE, vote)?]).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // Other nodes may learn of the roster that this node applies next, and rely on it. So the
        // node must not restart with an older roster, and hear a node that was removed.
        self.disk.commit(vec![set(COMMITTED, &committed)?]).await
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.disk.value::<Option<LogId>>(COMMITTED).await?.flatten())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let encoded: Result<Vec<_>, _> = entries
            .into_iter()
            .map(|entry| codec::encode(&entry).map(|bytes| (entry.log_id.index, bytes)))
            .collect();
        // The entries must be readable on return, and the store shows only durable ones.
        self.disk.commit(vec![Op::RaftAppend(encoded.map_err(io::Error::other)?)]).await?;
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.disk.commit(vec![Op::RaftTruncate { from: last.next_index() }]).await
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        self.disk.commit(vec![set(PURGED, &last)?, Op::RaftPurge { upto: last.index }]).await
    }
}
