//! The files of the journal of changes.
//!
//! A file is named by an increasing number. It is a series of frames: a length (8 bytes, big
//! endian), the first 8 bytes of the chunk's SHA-256, and a `ChangeChunk`.
//!
//! **Invariants.** A loaded journal lacks no entry that its floors do not cover: it starts anew at
//! a chunk that does not continue the one before. No process appends to a file that it did not
//! create.

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io::{self, Write as _},
    iter,
    mem::take,
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
};

use crdt::NodeId;
use model::{AccountId, Timestamp};
use node::feed::{Entry, Journal, Mark};
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

use crate::engine::data_dir;

/// The version of a chunk without floors.
const FORMAT: u32 = 1;
/// The version of a chunk with floors. A release that ignored them would skip events.
const FORMAT_WITH_FLOORS: u32 = 2;
/// A file holds about this fraction of a full journal.
const FILES_PER_JOURNAL: u64 = 8;
/// At this multiple of a full journal, the node rewrites the files without the dropped entries.
const GROWTH_MAX: u64 = 2;
const CHUNK_ENTRIES_MAX: usize = 1024;
/// The name of a rewritten file until it is complete.
const PARTIAL_FILE: &str = "partial";

pub(super) struct Files {
    directory: PathBuf,
    cluster_id: String,
    /// Each file, by its number.
    contents: BTreeMap<u64, Contents>,
    open: Option<Open>,
    /// The files are complete up to this state.
    saved: Mark,
}

#[derive(Default)]
struct Contents {
    /// The last lsn of an entry or a floor.
    last_lsn: u64,
    bytes: u64,
}

struct Open {
    file: File,
    number: u64,
    after_lsn: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flush {
    /// Writes new entries, if there are any.
    Entries,
    /// Also writes the journal's head, and syncs.
    Everything,
}

/// The part of a journal that the next save writes.
pub(super) struct Unsaved {
    floor_lsn: u64,
    /// True if the part is the whole journal, and replaces all files.
    is_rewrite: bool,
    part: Part,
}

/// The journal between two states.
struct Part {
    after: Mark,
    upto: Mark,
    entries: Vec<(Entry, Timestamp)>,
    floors: Vec<(AccountId, Mark)>,
}

impl Part {
    fn last_lsn(&self) -> u64 {
        let floors = self.floors.iter().map(|(_, floor)| floor.lsn);
        floors.chain(self.entries.last().map(|(last, _)| last.lsn())).max().unwrap_or(0)
    }
}

impl Files {
    pub(super) fn load(directory: PathBuf, cluster_id: &str, node: NodeId) -> (Self, Journal) {
        let names = fs::read_dir(&directory).into_iter().flatten().flatten();
        let mut numbers: Vec<u64> =
            names.filter_map(|file| file.file_name().to_str()?.parse().ok()).collect();
        numbers.sort_unstable();
        let _usually_absent = fs::remove_file(directory.join(PARTIAL_FILE));
        let mut files = Self {
            contents: BTreeMap::new(),
            directory,
            cluster_id: cluster_id.to_owned(),
            open: None,
            saved: Mark { node, ..Mark::default() },
        };
        let mut journal = Journal::starting_at(files.saved.clone());
        for number in numbers {
            let bytes = fs::read(files.path(number)).unwrap_or_default();
            let (mut rest, mut last_lsn) = (bytes.as_slice(), 0);
            while let Some(part) = files.next_chunk(&mut rest) {
                last_lsn = last_lsn.max(part.last_lsn());
                let Part { after, upto, entries, floors } = part;
                if after != *journal.head() {
                    journal = Journal::starting_at(after);
                    files.give_up();
                }
                floors.into_iter().for_each(|(account, floor)| journal.raise_floor(account, floor));
                for (entry, added) in entries {
                    journal.extend(vec![entry], Mark::default(), added);
                }
                journal.extend(Vec::new(), upto, Timestamp::default());
            }
            files.contents.insert(number, Contents { last_lsn, bytes: bytes.len() as u64 });
        }
        files.saved = journal.head().clone();
        (files, journal)
    }

    /// Gives up the saved entries. The next save removes their files.
    pub(super) fn restart_at(&mut self, floor: Mark) {
        self.give_up();
        self.saved = floor;
    }

    pub(super) fn unsaved(&self, journal: &Journal, journal_bytes_max: u64) -> Unsaved {
        let (floor, upto) = (journal.floor(), journal.head().clone());
        let bytes: u64 = self.contents.values().map(|file| file.bytes).sum();
        let is_rewrite = bytes / GROWTH_MAX > journal_bytes_max && upto != self.saved;
        let after = if is_rewrite || floor.lsn > self.saved.lsn { floor } else { &self.saved };
        let entries = journal.dated_after(after.lsn).cloned().collect();
        let floors = journal.floors_after(after.lsn).map(|(account, it)| (account, it.clone()));
        let part = Part { after: after.clone(), upto, entries, floors: floors.collect() };
        Unsaved { floor_lsn: floor.lsn, is_rewrite, part }
    }

    /// Writes the part if it is due, and removes the files whose entries the journal has dropped.
    pub(super) fn save(
        &mut self,
        Unsaved { floor_lsn, is_rewrite, part }: Unsaved,
        flush: Flush,
        journal_bytes_max: u64,
        now: Timestamp,
    ) -> io::Result<()> {
        if is_rewrite {
            self.rewrite(&part, now)?;
            return self.remove_dropped(floor_lsn);
        }
        let newest = self.contents.values().next_back();
        let is_full = newest.is_some_and(|it| it.bytes >= journal_bytes_max / FILES_PER_JOURNAL);
        // A file that reaches below the floor is closed, so that it can be removed in time.
        if let Some(done) = self.open.take_if(|open| is_full || open.after_lsn < floor_lsn) {
            done.file.sync_data()?;
        }
        // The newest file must keep the head, so an empty one replaces it.
        let is_replaced = self.open.is_none() && newest.is_some_and(|it| it.last_lsn <= floor_lsn);
        if flush == Flush::Everything || is_replaced || !part.entries.is_empty() {
            self.append(&part, now)?;
        }
        if let Some(open) = &self.open
            && (flush == Flush::Everything || is_replaced)
        {
            open.file.sync_data()?;
            File::open(&self.directory)?.sync_all()?;
        }
        self.remove_dropped(floor_lsn)
    }

    /// Removes only the oldest files: a later one without entries still links its neighbours.
    fn remove_dropped(&mut self, floor_lsn: u64) -> io::Result<()> {
        while self.contents.len() > 1
            && let Some(oldest) = self.contents.first_entry()
            && oldest.get().last_lsn <= floor_lsn
        {
            let (number, _) = oldest.remove_entry();
            fs::remove_file(self.path(number))?;
        }
        Ok(())
    }

    /// After an error the file may end in a part of a frame, so the next chunk starts a new file.
    fn append(&mut self, part: &Part, now: Timestamp) -> io::Result<()> {
        let mut open = match self.open.take() {
            Some(open) => open,
            None => {
                let number = self.next_number();
                Open { file: self.create(&self.path(number))?, number, after_lsn: part.after.lsn }
            }
        };
        // One chunk, so that a failed write leaves the files at `saved`.
        let written = self.write(&mut open.file, part, usize::MAX, now);
        let contents = self.contents.entry(open.number).or_default();
        if written.is_err() && contents.bytes == 0 {
            // The next attempt replaces this file, so that a full disk does not pile them up.
            self.contents.remove(&open.number);
            return written.map(drop);
        }
        contents.bytes += written?;
        contents.last_lsn = contents.last_lsn.max(part.last_lsn());
        (self.open, self.saved) = (Some(open), part.upto.clone());
        Ok(())
    }

    /// Writes the whole journal to a new file. A crash leaves all of that file or none of it.
    fn rewrite(&mut self, part: &Part, now: Timestamp) -> io::Result<()> {
        let (partial, number) = (self.directory.join(PARTIAL_FILE), self.next_number());
        let written = self.create(&partial).and_then(|mut file| {
            let bytes = self.write(&mut file, part, CHUNK_ENTRIES_MAX, now)?;
            file.sync_data()?;
            fs::rename(&partial, self.path(number)).map(|()| bytes)
        });
        let bytes = written.inspect_err(|_| _ = fs::remove_file(&partial))?;
        self.give_up();
        self.contents.insert(number, Contents { last_lsn: part.last_lsn(), bytes });
        (self.open, self.saved) = (None, part.upto.clone());
        File::open(&self.directory)?.sync_all()
    }

    /// Returns the number of bytes. The first chunk has the floors, because a reader stops at the
    /// first chunk of a file that it cannot read.
    fn write(
        &self,
        file: &mut File,
        part: &Part,
        entries_max: usize,
        now: Timestamp,
    ) -> io::Result<u64> {
        let floor = |(account, mark): &(AccountId, Mark)| v1::ChangeFloor {
            account: account.number(),
            mark: Some(mark.to_message()),
        };
        let mut floors: Vec<_> = part.floors.iter().map(floor).collect();
        let (mut after, mut rest, mut bytes) = (part.after.clone(), part.entries.as_slice(), 0);
        loop {
            let (entries, later) = rest.split_at(rest.len().min(entries_max));
            let last = entries.last().filter(|_| !later.is_empty());
            let upto = last.map_or_else(|| part.upto.clone(), |(last, _)| last.mark());
            let chunk = v1::ChangeChunk {
                format: if floors.is_empty() { FORMAT } else { FORMAT_WITH_FLOORS },
                cluster_id: self.cluster_id.clone(),
                after: Some(after.to_message()),
                upto: Some(upto.to_message()),
                saved_ms: now.ms(),
                entries: entries.iter().map(|(entry, _)| entry.as_bytes().to_vec()).collect(),
                floors: take(&mut floors),
                added_ms: entries.iter().map(|(_, added)| added.ms()).collect(),
            };
            let frame = frame(&chunk);
            file.write_all(&frame)?;
            bytes += frame.len() as u64;
            if later.is_empty() {
                return Ok(bytes);
            }
            (after, rest) = (upto, later);
        }
    }

    fn create(&self, path: &Path) -> io::Result<File> {
        data_dir::create_dir(&self.directory).map_err(io::Error::other)?;
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path)
    }

    /// Returns `None` at the end, and at a chunk that is damaged or is not this node's.
    fn next_chunk(&self, bytes: &mut &[u8]) -> Option<Part> {
        let (length, rest) = bytes.split_first_chunk()?;
        let (sum, rest) = rest.split_first_chunk()?;
        let (chunk, rest) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        *bytes = rest;
        let chunk = Some(chunk).filter(|chunk| checksum(chunk) == *sum)?;
        let v1::ChangeChunk {
            format,
            cluster_id,
            after,
            upto,
            saved_ms,
            entries,
            floors,
            added_ms,
        } = v1::ChangeChunk::decode(chunk).ok()?;
        let (after, upto) = (Mark::from_message(&after?), Mark::from_message(&upto?));
        let is_known = [FORMAT, FORMAT_WITH_FLOORS].contains(&format);
        if !is_known || cluster_id != self.cluster_id || upto.node != self.saved.node {
            return None;
        }
        let added = added_ms.into_iter().chain(iter::repeat(saved_ms)).map(Timestamp::from_ms);
        let entries = entries.iter().zip(added).map(|(it, at)| Some((Entry::from_bytes(it)?, at)));
        let floors = floors.into_iter().map(|v1::ChangeFloor { account, mark }| {
            Some((AccountId::from_number(account)?, Mark::from_message(&mark?)))
        });
        let (entries, floors) = (entries.collect::<Option<_>>()?, floors.collect::<Option<_>>()?);
        Some(Part { after, upto, entries, floors })
    }

    fn give_up(&mut self) {
        self.contents.values_mut().for_each(|file| file.last_lsn = 0);
    }

    fn next_number(&self) -> u64 {
        self.contents.keys().next_back().map_or(1, |last| last.saturating_add(1))
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(format!("{number:012}"))
    }
}

fn frame(chunk: &v1::ChangeChunk) -> Vec<u8> {
    const HEAD_BYTES: usize = 16;
    let mut frame = Vec::with_capacity(HEAD_BYTES + chunk.encoded_len());
    frame.resize(HEAD_BYTES, 0);
    chunk.encode(&mut frame).expect("a vector grows");
    let (head, chunk) = frame.split_at_mut(HEAD_BYTES);
    head.copy_from_slice([(chunk.len() as u64).to_be_bytes(), checksum(chunk)].as_flattened());
    frame
}

fn checksum(bytes: &[u8]) -> [u8; 8] {
    Sha256::digest(bytes).first_chunk().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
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
            let unsaved = files.unsaved(&journal, u64::MAX);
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

    #[test]
    fn a_file_without_entries_stays_while_it_links_others() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, mut journal) = load(directory.path());
        add(&mut files, &mut journal, 1, u64::MAX);
        for lsn in 2..5 {
            let (mut files, mut journal) = load(directory.path());
            journal.extend(Vec::new(), mark(lsn), Timestamp::default());
            let unsaved = files.unsaved(&journal, u64::MAX);
            files.save(unsaved, Flush::Everything, u64::MAX, Timestamp::default()).unwrap();
        }
        assert_eq!(summary(&load(directory.path()).1), (0, vec![1]));
    }

    #[test]
    fn a_flood_leaves_small_files_with_the_quiet_entry_its_age_and_a_floor_for_each_gap() {
        for (bytes_max, save_every) in [(4096, 20), (4096, 100), (100_000, 500)] {
            let directory = tempfile::tempdir().unwrap();
            let (mut files, mut journal) = load(directory.path());
            for lsn in 1..=40 * save_every {
                let now = Timestamp::from_ms(lsn);
                journal.extend(vec![entry(lsn, lsn.min(2))], mark(lsn), now);
                journal.trim(Timestamp::default(), bytes_max);
                if lsn % save_every > 0 {
                    continue;
                }
                let unsaved = files.unsaved(&journal, bytes_max);
                files.save(unsaved, Flush::Entries, bytes_max, now).unwrap();
                let (found, loaded) = load(directory.path());
                assert!(
                    found.contents.values().map(|it| it.bytes).sum::<u64>() < bytes_max * 5 / 2
                );
                let (quiet, added) = loaded.dated_after(0).next().unwrap();
                assert_eq!((loaded.floor().lsn, quiet.lsn(), added.ms()), (0, 1, 1));
                assert!(loaded.floors_after(0).all(|(account, _)| account.number() == 2));
                let floor = loaded.floors_after(0).next().map_or(0, |(_, floor)| floor.lsn);
                assert!(loaded.after(floor).map(Entry::lsn).eq(floor + 1..=lsn));
            }
            assert!(!files.path(1).exists());
        }
    }

    #[test]
    fn a_chunk_of_release_5e397654_opens() {
        let directory = tempfile::tempdir().unwrap();
        let chunk = v1::ChangeChunk {
            format: 1,
            cluster_id: "cluster".to_owned(),
            after: Some(mark(0).to_message()),
            upto: Some(mark(1).to_message()),
            saved_ms: 7,
            entries: vec![entry(1, 1).as_bytes().to_vec()],
            ..Default::default()
        };
        fs::write(directory.path().join("000000000001"), frame(&chunk)).unwrap();
        let (_, journal) = load(directory.path());
        assert!(journal.dated_after(0).map(|(it, added)| (it.lsn(), added.ms())).eq([(1, 7)]));
    }

    fn mark(lsn: u64) -> Mark {
        Mark { node: NODE, lsn, ..Mark::default() }
    }

    fn entry(lsn: u64, account: u64) -> Entry {
        let changes = vec![v1::AddressedChange { account: Some(account), ..Default::default() }];
        let mark = Some(mark(lsn).to_message());
        let entry = v1::ChangeEntry { mark, changes, ..Default::default() };
        Entry::from_bytes(&entry.encode_to_vec()).unwrap()
    }

    fn load(directory: &Path) -> (Files, Journal) {
        Files::load(directory.to_owned(), "cluster", NODE)
    }

    /// With a `bytes_max` of 0, each entry gets a file of its own.
    fn add(files: &mut Files, journal: &mut Journal, lsn: u64, bytes_max: u64) {
        journal.extend(vec![entry(lsn, 1)], mark(lsn), Timestamp::default());
        let unsaved = files.unsaved(journal, u64::MAX);
        files.save(unsaved, Flush::Entries, bytes_max, Timestamp::default()).unwrap();
    }

    fn summary(journal: &Journal) -> (u64, Vec<u64>) {
        (journal.floor().lsn, journal.after(0).map(Entry::lsn).collect())
    }
}
