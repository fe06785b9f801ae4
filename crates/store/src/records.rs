//! What the log's rules need of whatever keeps its records: sled, or memory that can crash.
//!
//! **Invariants.** A record that is read was checked.
//!
//! **Must not know:** sled, files, threads.

use std::{
    collections::BTreeMap,
    ops::{ControlFlow, Range},
};

use crate::{
    Error, LogRecord,
    frame::{self, ChainHash, Space, State, Stem},
    plan::number_range,
};

/// A record with its stem.
pub(crate) type Record = (Stem, Vec<u8>);

/// A key and its new value, or none if it goes.
pub(crate) type Change<'a> = (&'a Vec<u8>, &'a Option<Vec<u8>>);

/// What one commit changes: new values by key, and keys that go.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes(pub(crate) BTreeMap<Vec<u8>, Option<Vec<u8>>>);

impl Changes {
    pub(crate) fn insert(&mut self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.0.insert(key.into(), Some(value.into()));
    }

    pub(crate) fn remove(&mut self, key: impl Into<Vec<u8>>) {
        self.0.insert(key.into(), None);
    }

    /// What goes into sled before what. The state record is last: it says which commits sled has
    /// whole.
    pub(crate) fn steps(&self) -> [Vec<Change<'_>>; 2] {
        let (state, others) = self.0.iter().partition(|(key, _)| **key == State::key());
        [others, state]
    }

    /// Bytes of all keys and values.
    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum()
    }

    /// `(length u32 | key | length u32 | value)…`, integers big endian; a key that goes has the
    /// length [`Self::GOES`] and no value. Keys and values are below 4 GiB: submissions are limited
    /// far below that.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (key, value) in &self.0 {
            bytes.extend((key.len() as u32).to_be_bytes());
            bytes.extend(key);
            let length = value.as_ref().map_or(Self::GOES, |value| value.len() as u32);
            bytes.extend(length.to_be_bytes());
            bytes.extend(value.as_deref().unwrap_or_default());
        }
        bytes
    }

    /// Reads what [`Self::to_bytes`] made; `None` if it is something else.
    pub(crate) fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let mut changes = Self::default();
        while !bytes.is_empty() {
            let length = take_length(&mut bytes)?;
            let (key, behind) = bytes.split_at_checked(length as usize)?;
            bytes = behind;
            let length = take_length(&mut bytes)?;
            if length == Self::GOES {
                changes.remove(key);
                continue;
            }
            let (value, behind) = bytes.split_at_checked(length as usize)?;
            bytes = behind;
            changes.insert(key, value);
        }
        Some(changes)
    }

    const GOES: u32 = u32::MAX;
}

/// Takes a length off the front.
pub(crate) fn take_length(bytes: &mut &[u8]) -> Option<u32> {
    let (length, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u32::from_be_bytes(*length))
}

/// Keys and their values, in order.
pub(crate) trait Records {
    /// One value.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// The greatest key below this one.
    fn key_before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// Gives keys and values in order, until one is refused or there were enough.
    fn walk_until(
        &self,
        range: Range<Vec<u8>>,
        each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error>;

    /// Gives every key and value in order, until one is refused.
    fn walk(
        &self,
        range: Range<Vec<u8>>,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        self.walk_until(range, |key, value| each(key, value).map(ControlFlow::Continue))
    }

    /// The keys in a range, in order.
    fn keys(&self, range: Range<Vec<u8>>) -> Result<Vec<Vec<u8>>, Error> {
        let mut keys = Vec::new();
        self.walk(range, |key, _| {
            keys.push(key.to_vec());
            Ok(())
        })?;
        Ok(keys)
    }

    /// The state record; `None` before anything was written.
    fn state(&self) -> Result<Option<State>, Error> {
        let parse = |bytes: Vec<u8>| {
            State::from_bytes(&bytes)
                .map_err(|error| Error::damaged(format!("the state record: {error}")))
        };
        self.get(&State::key())?.map(parse).transpose()
    }

    /// The number of the record that has a transaction.
    fn record_of(&self, lsn: u64) -> Result<u64, Error> {
        let behind = Stem::number(Space::Transactions, lsn.saturating_add(1)).part(0);
        let stem = self.key_before(&behind)?.and_then(|key| Some(Stem::split(&key)?.0));
        let stem = stem.filter(|stem| stem.space() == Some(Space::Transactions));
        stem.and_then(|stem| stem.as_number()).ok_or_else(|| missing(lsn))
    }

    /// A transaction's chained hash.
    fn chained_hash(&self, lsn: u64) -> Result<ChainHash, Error> {
        let first = self.record_of(lsn)?;
        let stem = Stem::number(Space::Transactions, first);
        let body = self.record(&stem)?.ok_or_else(|| missing(lsn))?;
        let (before, run) = frame::split_run(&body).map_err(|error| broken(&stem, &error))?;
        let upto = usize::try_from(lsn - first).ok().and_then(|last| run.get(..=last));
        let upto = upto.ok_or_else(|| missing(lsn))?;
        Ok(upto.iter().fold(before, |hash, bytes| frame::chain(&hash, bytes)))
    }

    /// A record put together and checked; `None` if it has no parts.
    fn record(&self, stem: &Stem) -> Result<Option<Vec<u8>>, Error> {
        let mut assembler = Assembler::default();
        let mut found = None;
        self.walk(stem.parts(), |key, value| {
            if let Some((_, body)) = assembler.push(key, value)? {
                found = Some(body);
            }
            Ok(())
        })?;
        assembler.finish()?;
        Ok(found)
    }

    /// Transactions from this one on, up to `last`, as `StoreHandle::read_log` says.
    fn read_log(
        &self,
        from_lsn: u64,
        last: u64,
        records_max: usize,
        bytes_max: usize,
    ) -> Result<Vec<LogRecord>, Error> {
        let from_lsn = from_lsn.max(1);
        // A commit that was applied but not yet published may have trimmed further.
        let first = self.state()?.map_or(0, |state| state.first_lsn);
        if from_lsn < first && first > 1 {
            return Err(Error::Trimmed { first });
        }
        let (mut found, mut bytes) = (Vec::new(), 0);
        if from_lsn > last || records_max == 0 {
            return Ok(found);
        }
        let mut next = self.record_of(from_lsn)?;
        let mut assembler = Assembler::default();
        let records = number_range(Space::Transactions, next..last.saturating_add(1));
        self.walk_until(records, |key, value| {
            let Some((stem, body)) = assembler.push(key, value)? else {
                return Ok(ControlFlow::Continue(()));
            };
            if stem.as_number() != Some(next) {
                return Err(missing(next));
            }
            let (_, run) = frame::split_run(&body).map_err(|error| broken(&stem, &error))?;
            for record in run {
                if next >= from_lsn {
                    bytes += record.len();
                    found.push((next, record.into()));
                }
                next += 1;
                if found.len() >= records_max || (bytes >= bytes_max && !found.is_empty()) {
                    return Ok(ControlFlow::Break(()));
                }
            }
            Ok(ControlFlow::Continue(()))
        })?;
        assembler.finish()?;
        let enough = found.len() >= records_max || (bytes >= bytes_max && !found.is_empty());
        if enough || next > last { Ok(found) } else { Err(missing(next)) }
    }
}

/// Puts records together from their parts as they come by in key order.
#[derive(Default)]
pub(crate) struct Assembler {
    pending: Option<Pending>,
}

struct Pending {
    stem: Stem,
    frame: Vec<u8>,
    parts: u32,
    next: u32,
}

impl Assembler {
    /// Takes the next part; gives the record that it completes.
    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) -> Result<Option<Record>, Error> {
        let (stem, part) =
            Stem::split(key).ok_or_else(|| Error::damaged("a key has an unknown format"))?;
        let pending = match self.pending.take() {
            None if part == 0 => {
                let parts = frame::part_count(value).map_err(|error| broken(&stem, &error))?;
                Pending { stem, frame: value.to_vec(), parts, next: 1 }
            }
            Some(mut pending) if pending.stem == stem && pending.next == part => {
                pending.frame.extend(value);
                pending.next += 1;
                pending
            }
            None => return Err(broken(&stem, &frame::FrameError::Length)),
            Some(pending) => return Err(broken(&pending.stem, &frame::FrameError::Length)),
        };
        if pending.next < pending.parts {
            self.pending = Some(pending);
            return Ok(None);
        }
        let Pending { stem, frame, .. } = pending;
        let body = frame::open(&stem, frame).map_err(|error| broken(&stem, &error))?;
        Ok(Some((stem, body)))
    }

    /// After the last part: nothing may be left half.
    pub(crate) fn finish(self) -> Result<(), Error> {
        match self.pending {
            None => Ok(()),
            Some(pending) => Err(broken(&pending.stem, &frame::FrameError::Length)),
        }
    }
}

/// The error for a transaction that is not there.
pub(crate) fn missing(lsn: u64) -> Error {
    Error::damaged(format!("transaction {lsn} is missing"))
}

/// The error for a record that does not open.
pub(crate) fn broken(stem: &Stem, error: &frame::FrameError) -> Error {
    Error::damaged(format!("{stem}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_that_are_missing_doubled_or_foreign_are_damage() {
        let stem = Stem::number(frame::Space::Transactions, 1);
        let parts = frame::seal(&stem, &[&[7; 3 * frame::PART_BYTES_MAX]]);
        let read = |order: &[usize]| {
            let mut assembler = Assembler::default();
            let mut records = 0;
            for at in order {
                let (key, value) = &parts[*at];
                records += usize::from(assembler.push(key, value)?.is_some());
            }
            assembler.finish().map(|()| records)
        };
        assert_eq!(read(&[0, 1, 2, 3]).unwrap(), 1);
        for order in [&[0, 1, 2][..], &[1, 2, 3], &[0, 2, 3], &[0, 1, 1, 2], &[0, 1, 2, 3, 3]] {
            assert!(matches!(read(order), Err(Error::Damaged { .. })), "{order:?}");
        }
        assert!(Assembler::default().push(b"\x09odd", b"").is_err());
    }
}
