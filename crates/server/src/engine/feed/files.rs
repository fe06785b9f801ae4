//! The files of the journal of changes.
//!
//! A file is named by an increasing number. It is a series of frames: a length (8 bytes, big
//! endian), the first 8 bytes of the chunk's SHA-256, and a `ChangeChunk`.
//!
//! **Invariants.** A loaded journal has no hole: it starts anew at a chunk that does not continue
//! the one before. No process appends to a file that it did not create.

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::PathBuf,
};

use crdt::NodeId;
use model::Timestamp;
use node::feed::{Entry, Journal, Mark};
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

use crate::engine::data_dir;

/// The version of the chunks that this release writes and reads.
const FORMAT: u32 = 1;
/// A file holds about this fraction of a full journal.
const FILES_PER_JOURNAL: u64 = 8;

pub(super) struct Files {
    directory: PathBuf,
    cluster_id: String,
    /// The last lsn of an entry in each file, by the file's number.
    last_entries: BTreeMap<u64, u64>,
    open: Option<Open>,
    /// The files are complete up to this state.
    saved: Mark,
}

struct Open {
    file: File,
    number: u64,
    after_lsn: u64,
    bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    /// Writes new entries, if there are any.
    Entries,
    /// Also writes the journal's head, and syncs.
    Everything,
}

/// The part of a journal that its files lack.
pub(super) struct Unsaved {
    floor_lsn: u64,
    after: Mark,
    upto: Mark,
    entries: Vec<Entry>,
}

impl Files {
    pub(super) fn load(directory: PathBuf, cluster_id: &str, node: NodeId) -> (Self, Journal) {
        let names = fs::read_dir(&directory).into_iter().flatten().flatten();
        let numbers = names.filter_map(|file| file.file_name().to_str()?.parse().ok());
        let mut files = Self {
            last_entries: numbers.map(|number| (number, 0)).collect(),
            directory,
            cluster_id: cluster_id.to_owned(),
            open: None,
            saved: Mark { node, ..Mark::default() },
        };
        let mut journal = Journal::starting_at(files.saved.clone());
        for number in files.last_entries.keys().copied().collect::<Vec<_>>() {
            let bytes = fs::read(files.path(number)).unwrap_or_default();
            let mut rest = bytes.as_slice();
            while let Some((part, saved)) = files.next_chunk(&mut rest) {
                if part.after != *journal.head() {
                    journal = Journal::starting_at(part.after);
                    files.last_entries.range_mut(..number).for_each(|(_, last)| *last = 0);
                }
                files.last_entries.extend(part.entries.last().map(|last| (number, last.lsn())));
                journal.extend(part.entries, part.upto, saved);
            }
        }
        files.saved = journal.head().clone();
        (files, journal)
    }

    /// Gives up the saved entries. The next save removes their files.
    pub(super) fn restart_at(&mut self, floor: Mark) {
        self.last_entries.values_mut().for_each(|last| *last = 0);
        self.saved = floor;
    }

    pub(super) fn unsaved(&self, journal: &Journal) -> Unsaved {
        let floor = journal.floor();
        let after = if floor.lsn > self.saved.lsn { floor } else { &self.saved }.clone();
        let entries = journal.after(after.lsn).cloned().collect();
        Unsaved { floor_lsn: floor.lsn, after, upto: journal.head().clone(), entries }
    }

    /// Appends a chunk if one is due, and removes the files whose entries the journal has dropped.
    pub(super) fn save(
        &mut self,
        unsaved: Unsaved,
        flush: Flush,
        journal_bytes_max: u64,
        now: Timestamp,
    ) -> io::Result<()> {
        let floor_lsn = unsaved.floor_lsn;
        // A file that reaches below the floor is closed, so that it can be removed in time.
        let is_done = |open: &mut Open| {
            open.bytes >= journal_bytes_max / FILES_PER_JOURNAL || open.after_lsn < floor_lsn
        };
        if let Some(done) = self.open.take_if(is_done) {
            done.file.sync_data()?;
        }
        let is_dropped = |last: &u64| *last <= floor_lsn;
        // The newest file must keep the head, so an empty one replaces it.
        let is_replaced =
            self.open.is_none() && self.last_entries.values().last().is_some_and(is_dropped);
        if flush == Flush::Everything || is_replaced || !unsaved.entries.is_empty() {
            self.append(unsaved, now)?;
        }
        let current = self.open.as_ref().map(|open| open.number);
        let dropped =
            self.last_entries.iter().filter(|(it, last)| is_dropped(last) && Some(**it) != current);
        let dropped: Vec<u64> = dropped.map(|(number, _)| *number).collect();
        if let Some(open) = &self.open
            && (flush == Flush::Everything || is_replaced)
        {
            open.file.sync_data()?;
            File::open(&self.directory)?.sync_all()?;
        }
        for number in dropped {
            self.last_entries.remove(&number);
            fs::remove_file(self.path(number))?;
        }
        Ok(())
    }

    /// After an error the file may end in a part of a frame, so the next chunk starts a new file.
    fn append(&mut self, unsaved: Unsaved, now: Timestamp) -> io::Result<()> {
        let Unsaved { floor_lsn: _, after, upto, entries } = unsaved;
        let mut open = self.open.take().map_or_else(|| self.create(after.lsn), Ok)?;
        let chunk = v1::ChangeChunk {
            format: FORMAT,
            cluster_id: self.cluster_id.clone(),
            after: Some(after.to_message()),
            upto: Some(upto.to_message()),
            saved_ms: now.ms(),
            entries: entries.iter().map(|entry| entry.as_bytes().to_vec()).collect(),
        };
        let chunk = chunk.encode_to_vec();
        let frame = [&(chunk.len() as u64).to_be_bytes(), &checksum(&chunk), &*chunk].concat();
        open.file.write_all(&frame)?;
        open.bytes += frame.len() as u64;
        self.last_entries.extend(entries.last().map(|last| (open.number, last.lsn())));
        (self.open, self.saved) = (Some(open), upto);
        Ok(())
    }

    fn create(&mut self, after_lsn: u64) -> io::Result<Open> {
        data_dir::create_dir(&self.directory).map_err(io::Error::other)?;
        let number = self.last_entries.keys().last().map_or(1, |last| last.saturating_add(1));
        let mut options = OpenOptions::new();
        let file = options.write(true).create(true).truncate(true).mode(0o600);
        let file = file.open(self.path(number))?;
        self.last_entries.insert(number, 0);
        Ok(Open { file, number, after_lsn, bytes: 0 })
    }

    /// Returns `None` at the end, and at a chunk that is damaged or is not this node's.
    fn next_chunk(&self, bytes: &mut &[u8]) -> Option<(Unsaved, Timestamp)> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (sum, rest) = rest.split_first_chunk()?;
        let (chunk, rest) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        *bytes = rest;
        let chunk = Some(chunk).filter(|chunk| checksum(chunk) == *sum)?;
        let v1::ChangeChunk { format, cluster_id, after, upto, saved_ms, entries } =
            v1::ChangeChunk::decode(chunk).ok()?;
        let (after, upto) = (Mark::from_message(&after?), Mark::from_message(&upto?));
        if format != FORMAT || cluster_id != self.cluster_id || upto.node != self.saved.node {
            return None;
        }
        let entries = entries.iter().map(|it| Entry::from_bytes(it)).collect::<Option<_>>()?;
        Some((Unsaved { floor_lsn: 0, after, upto, entries }, Timestamp::from_ms(saved_ms)))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("{number:012}"))
    }
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    Sha256::digest(bytes).first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const NODE: NodeId = NodeId(1);

    #[test]
    fn a_torn_tail_loses_only_its_chunk() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, mut journal) = load(directory.path());
        (1..=3).for_each(|lsn| add(&mut files, &mut journal, lsn, u64::MAX));
        let bytes = fs::read(files.path(1)).unwrap();
        fs::write(files.path(1), &bytes[..bytes.len() - 1]).unwrap();
        let (mut files, mut journal) = load(directory.path());
        assert_eq!(summary(&journal), (0, vec![1, 2]));
        add(&mut files, &mut journal, 3, u64::MAX);
        assert_eq!(summary(&load(directory.path()).1), (0, vec![1, 2, 3]));
    }

    #[test]
    fn damage_in_the_middle_raises_the_floor() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, mut journal) = load(directory.path());
        (1..=3).for_each(|lsn| add(&mut files, &mut journal, lsn, 0));
        let mut bytes = fs::read(files.path(2)).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(files.path(2), bytes).unwrap();
        assert_eq!(summary(&load(directory.path()).1), (2, vec![3]));
    }

    #[test]
    fn files_go_with_their_entries_and_the_head_stays() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, mut journal) = load(directory.path());
        (1..=3).for_each(|lsn| add(&mut files, &mut journal, lsn, 0));
        journal.trim(Timestamp::from_ms(1), 0);
        for _ in 0..2 {
            let unsaved = files.unsaved(&journal);
            files.save(unsaved, Flush::Entries, u64::MAX, Timestamp::default()).unwrap();
            assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
        }
        assert_eq!(summary(&load(directory.path()).1), (3, vec![]));
    }

    #[test]
    fn the_files_of_another_node_or_cluster_are_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, mut journal) = load(directory.path());
        add(&mut files, &mut journal, 1, u64::MAX);
        for (cluster, node) in [("other", NODE), ("cluster", NodeId(2))] {
            assert_eq!(Files::load(directory.path().into(), cluster, node).1.head().lsn, 0);
        }
    }

    fn load(directory: &Path) -> (Files, Journal) {
        Files::load(directory.to_owned(), "cluster", NODE)
    }

    /// With a `bytes_max` of 0, each entry gets a file of its own.
    fn add(files: &mut Files, journal: &mut Journal, lsn: u64, bytes_max: u64) {
        let head = Mark { node: NODE, lsn, ..Mark::default() };
        let entry = v1::ChangeEntry { mark: Some(head.to_message()), ..Default::default() };
        let entry = Entry::from_bytes(&entry.encode_to_vec()).unwrap();
        journal.extend(vec![entry], head, Timestamp::default());
        let unsaved = files.unsaved(journal);
        files.save(unsaved, Flush::Entries, bytes_max, Timestamp::default()).unwrap();
    }

    fn summary(journal: &Journal) -> (u64, Vec<u64>) {
        (journal.floor().lsn, journal.after(0).map(Entry::lsn).collect())
    }
}
