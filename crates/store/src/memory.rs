//! A node's log in memory, with a model of crashes, for whoever simulates nodes.
//!
//! The rules are the store's own: `Plan` makes every commit, `verify` judges what a crash left.
//! Only what lies below is modelled, as sled and a disk do it: the changes of a commit are an entry
//! of a journal. Until it is synced each sector of it may reach the disk or not. An entry that is
//! not whole is cut off when the journal is read again, and all that is behind it.
//!
//! **Invariants.** A crash takes nothing that was synced. The high-water mark is at what was synced
//! last, and no crash sets it back: that is the strictest it can be.
//!
//! **Must not know:** sled, files, Raft.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{ControlFlow, Range},
};

use crate::{
    Batch, Error, LogRecord, Op,
    check::{CHECK_BYTES, check},
    frame::State,
    manifest::HighWater,
    plan::Plan,
    records::{Changes, Records, take_length},
    verify::verify,
};

/// Bytes that reach the disk together or not at all. Real ones are larger, but so are real commits.
const SECTOR_BYTES: usize = 64;

#[derive(Clone, Debug, Default)]
pub(crate) struct Memory(pub(crate) BTreeMap<Vec<u8>, Vec<u8>>);

impl Records for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.0.get(key).cloned())
    }

    fn key_before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.0.range(..key.to_vec()).next_back().map(|(key, _)| key.clone()))
    }

    fn walk_until(
        &self,
        range: Range<Vec<u8>>,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        for (key, value) in self.0.range(range) {
            if each(key, value)?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// A log in memory. One commit is under way at a time: [`Self::write`] begins it, [`Self::sync`]
/// ends it.
#[derive(Debug)]
pub struct MemoryLog {
    records: Memory,
    /// The journal's entries that are not synced, and the values that were before them.
    journal: Vec<u8>,
    before: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// What was synced last.
    state: State,
    mark: HighWater,
}

impl Default for MemoryLog {
    fn default() -> Self {
        let state = State::empty();
        let records = Memory([(State::key(), state.to_bytes())].into());
        let mark = HighWater::of(&state);
        Self { records, journal: Vec::new(), before: BTreeMap::new(), state, mark }
    }
}

impl MemoryLog {
    /// Begins a commit of transactions; they are neither read nor safe before [`Self::sync`].
    ///
    /// # Errors
    /// When they do not follow the last one.
    pub fn write(&mut self, records: Vec<LogRecord>) -> Result<(), Error> {
        self.commit(Op::Append(records), 0)
    }

    /// Removes transactions up to this one, as far as they are `in_snapshots`; not while a commit
    /// is under way.
    ///
    /// # Errors
    /// When the log is damaged.
    pub fn trim(&mut self, upto: u64, in_snapshots: u64) -> Result<(), Error> {
        if self.journal.is_empty() {
            self.commit(Op::TrimLog { upto }, in_snapshots)?;
            self.sync()?;
        }
        Ok(())
    }

    fn commit(&mut self, op: Op, in_snapshots: u64) -> Result<(), Error> {
        let state = self.records.state()?.unwrap_or_else(State::empty);
        let mut plan = Plan::new(&self.records, state, in_snapshots);
        plan.add(&Batch::from(op))?;
        let (changes, _) = plan.finish()?;
        self.journal.extend(to_entry(&changes));
        self.apply(changes);
        Ok(())
    }

    fn apply(&mut self, changes: Changes) {
        for (key, value) in changes.0 {
            let before = match value {
                Some(value) => self.records.0.insert(key.clone(), value),
                None => self.records.0.remove(&key),
            };
            self.before.entry(key).or_insert(before);
        }
    }

    /// Everything written is on the disk from here on.
    ///
    /// # Errors
    /// When the log is damaged.
    pub fn sync(&mut self) -> Result<(), Error> {
        self.journal.clear();
        self.before.clear();
        self.state = self.records.state()?.unwrap_or_else(State::empty);
        self.mark = HighWater::of(&self.state);
        Ok(())
    }

    /// The machine dies, and the journal is read again: `reaches` says of each sector that was not
    /// synced whether it is on the disk.
    ///
    /// # Errors
    /// When the log is damaged.
    pub fn crash(&mut self, mut reaches: impl FnMut() -> bool) -> Result<(), Error> {
        let before = std::mem::take(&mut self.before);
        self.apply(Changes(before));
        let mut journal = std::mem::take(&mut self.journal);
        journal.chunks_mut(SECTOR_BYTES).filter(|_| !reaches()).for_each(|lost| lost.fill(0));
        let mut rest = journal.as_slice();
        while let Some(changes) = take_entry(&mut rest) {
            self.apply(changes);
        }
        self.before.clear();
        self.state = self.records.state()?.unwrap_or_else(State::empty);
        Ok(())
    }

    /// Examines everything, as a store does that is opened.
    ///
    /// # Errors
    /// When something is missing or is not what was written.
    pub fn verify(&self) -> Result<(), Error> {
        verify(&self.records, std::slice::from_ref(&self.mark), &BTreeSet::new()).map(|_| ())
    }

    /// The first transaction kept; `last_lsn() + 1` if none is.
    pub fn first_lsn(&self) -> u64 {
        self.state.first_lsn
    }

    /// The last transaction that is synced, 0 if there was none ever.
    pub fn last_lsn(&self) -> u64 {
        self.state.last_lsn
    }

    /// As `StoreHandle::read_log`.
    ///
    /// # Errors
    /// `Trimmed` if the first asked for is not kept, or when the log is damaged.
    pub fn read_log(
        &self,
        from_lsn: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<LogRecord>, Error> {
        self.records.read_log(from_lsn, self.last_lsn(), records_max, bytes_max)
    }
}

/// A journal's entry: `length u32 | check [8] | changes`.
fn to_entry(changes: &Changes) -> Vec<u8> {
    let body = changes.to_bytes();
    let mut entry = (body.len() as u32).to_be_bytes().to_vec();
    entry.extend(check(&body));
    entry.extend(body);
    entry
}

/// The next entry, if it is whole.
fn take_entry(journal: &mut &[u8]) -> Option<Changes> {
    let mut rest = *journal;
    let length = take_length(&mut rest)?;
    let (kept, behind) = rest.split_at_checked(CHECK_BYTES)?;
    let (body, behind) = behind.split_at_checked(length as usize)?;
    if body.is_empty() || kept != check(body) {
        return None;
    }
    *journal = behind;
    Changes::from_bytes(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three transactions are synced, and two more written, which takes several sectors.
    fn log() -> MemoryLog {
        let mut log = MemoryLog::default();
        log.write((1..=3).map(|lsn| (lsn, vec![lsn as u8; 20].into())).collect()).unwrap();
        log.sync().unwrap();
        log.write((4..=5).map(|lsn| (lsn, vec![lsn as u8; 200].into())).collect()).unwrap();
        log
    }

    #[test]
    fn a_commit_survives_a_crash_whole_or_not_at_all() {
        let sectors = log().journal.len().div_ceil(SECTOR_BYTES);
        assert!(sectors > 4);
        for lost in 0..=sectors {
            let (mut log, mut at) = (log(), 0);
            assert_eq!(log.last_lsn(), 3);
            log.crash(|| {
                at += 1;
                at != lost + 1
            })
            .unwrap();
            log.verify().unwrap();
            let last = if lost == sectors { 5 } else { 3 };
            let read = log.read_log(1, 9, usize::MAX).unwrap();
            assert_eq!((log.last_lsn(), read.len() as u64), (last, last));
            log.write(vec![(last + 1, vec![9].into())]).unwrap();
            log.sync().unwrap();
            log.verify().unwrap();
        }
    }

    #[test]
    fn a_disk_that_lost_what_it_had_synced_is_refused() {
        let mut log = log();
        let (state, records) = (log.state.clone(), log.before.clone());
        log.sync().unwrap();
        log.before = records;
        log.crash(|| true).unwrap();
        assert_eq!(log.state, state);
        let error = log.verify().unwrap_err().to_string();
        assert!(error.contains("transactions 4 to 5 were acknowledged and are missing"), "{error}");
    }

    #[test]
    fn only_what_is_in_snapshots_is_trimmed() {
        let mut log = log();
        log.trim(2, 2).unwrap();
        assert_eq!(log.first_lsn(), 1, "a commit is under way");
        log.sync().unwrap();
        log.trim(4, 2).unwrap();
        log.crash(|| false).unwrap();
        log.verify().unwrap();
        assert_eq!((log.first_lsn(), log.last_lsn()), (3, 5));
        assert!(matches!(log.read_log(2, 9, 9), Err(Error::Trimmed { first: 3 })));
    }
}
