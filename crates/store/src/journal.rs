//! The journal: commits that are on the disk and not in sled yet.
//!
//! A commit of its own costs sled three times what it takes to write and sync one page, and sled
//! may fail to take one whole: each is an entry here first, and goes into sled with others. It is
//! cut into pages, each of which says which commit it is of (integers big endian):
//!
//! ```text
//! page    check [8] | commit u64 | page u32 | pages u32 | length u32 | data
//! check   of all behind it (`check.rs`)
//! entry   the data of its pages, one after the other: `Changes::to_bytes`
//! ```
//!
//! **Invariants.** One entry is written at a time, and synced before the next, so that only the
//! last may be torn: a hole before others is damage. What sled has is written over from the start
//! of the file, by later commits only, so what is left of earlier ones is known by its number. An
//! opened journal begins empty: no half of an entry stays behind whose number is used again.
//!
//! **Must not know:** sled, what a commit changes.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read as _},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use crate::{
    Error,
    check::{CHECK_BYTES, check},
    manifest::settle_file,
    records::Changes,
};

const JOURNAL: &str = "JOURNAL";
/// What a file system writes at the least. No two commits share one.
const PAGE_BYTES: usize = 4096;
const HEADER_BYTES: usize = CHECK_BYTES + 8 + 4 + 4 + 4;
const DATA_BYTES: usize = PAGE_BYTES - HEADER_BYTES;

/// The open file.
pub(crate) struct Journal {
    file: File,
    /// Where the next entry goes, in pages.
    end: u64,
    syncs: Arc<AtomicU64>,
}

impl Journal {
    /// Creates an empty journal.
    pub(crate) fn create(dir: &Path) -> Result<(), Error> {
        let create = || {
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(true).mode(0o600);
            options.open(dir.join(JOURNAL))?.sync_all()
        };
        create().map_err(Error::io("creating JOURNAL"))
    }

    /// Whether there is a journal in which something was written.
    pub(crate) fn has_entries(dir: &Path) -> Result<bool, Error> {
        match std::fs::metadata(dir.join(JOURNAL)) {
            Ok(metadata) => Ok(metadata.len() > 0),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Error::io("reading JOURNAL")(error)),
        }
    }

    /// Reads the commits behind the last that sled has, one after the other, which are to go into
    /// sled before [`Self::open`].
    pub(crate) fn read(dir: &Path, commit: u64) -> Result<Changes, Error> {
        let read = || {
            let mut file = File::open(dir.join(JOURNAL))?;
            settle_file(&file)?;
            let mut bytes = Vec::new();
            file.read_to_end(&mut bytes)?;
            Ok::<_, io::Error>(bytes)
        };
        match read() {
            Ok(bytes) => behind(&bytes, commit),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(Error::damaged("JOURNAL is missing"))
            }
            Err(error) => Err(Error::io("reading JOURNAL")(error)),
        }
    }

    /// Opens the journal and empties it; syncs are counted.
    pub(crate) fn open(dir: &Path, syncs: Arc<AtomicU64>) -> Result<Self, Error> {
        let open = || {
            let file = OpenOptions::new().write(true).open(dir.join(JOURNAL))?;
            file.set_len(0)?;
            file.sync_all()?;
            Ok(Self { file, end: 0, syncs })
        };
        open().map_err(Error::io("opening JOURNAL"))
    }

    /// Writes a commit's changes behind the one before it; durable on return.
    pub(crate) fn append(&mut self, commit: u64, changes: &[u8]) -> Result<(), Error> {
        let entry = to_pages(commit, changes);
        let written = self.file.write_all_at(&entry, self.end * PAGE_BYTES as u64);
        written.and_then(|()| self.sync()).map_err(Error::io("writing JOURNAL"))?;
        self.end += entry.len().div_ceil(PAGE_BYTES) as u64;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()?;
        self.syncs.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }

    /// Everything written is in sled, and may be written over.
    pub(crate) fn begin_again(&mut self) {
        self.end = 0;
    }
}

/// One page that is what was written.
struct Page<'a> {
    commit: u64,
    page: u32,
    pages: u32,
    data: &'a [u8],
}

impl<'a> Page<'a> {
    fn parse(bytes: &'a [u8]) -> Option<Self> {
        let (kept, rest) = bytes.split_at_checked(CHECK_BYTES)?;
        let (commit, behind) = rest.split_first_chunk()?;
        let (page, behind) = behind.split_first_chunk()?;
        let (pages, behind) = behind.split_first_chunk()?;
        let (length, behind) = behind.split_first_chunk()?;
        let data = behind.get(..u32::from_be_bytes(*length) as usize)?;
        let checked = rest.get(..HEADER_BYTES - CHECK_BYTES + data.len())?;
        (kept == check(checked)).then(|| Self {
            commit: u64::from_be_bytes(*commit),
            page: u32::from_be_bytes(*page),
            pages: u32::from_be_bytes(*pages),
            data,
        })
    }
}

/// An entry's pages, the last of them cut off behind its data.
fn to_pages(commit: u64, body: &[u8]) -> Vec<u8> {
    let pages = body.len().div_ceil(DATA_BYTES) as u32;
    let mut entry = Vec::with_capacity(pages as usize * HEADER_BYTES + body.len());
    for (page, data) in (0_u32..).zip(body.chunks(DATA_BYTES)) {
        let mut bytes = commit.to_be_bytes().to_vec();
        bytes.extend(page.to_be_bytes());
        bytes.extend(pages.to_be_bytes());
        bytes.extend((data.len() as u32).to_be_bytes());
        bytes.extend(data);
        entry.extend(check(&bytes));
        entry.extend(bytes);
    }
    entry
}

/// The changes of all whole entries of commits behind this one.
fn behind(journal: &[u8], commit: u64) -> Result<Changes, Error> {
    let pages = journal.chunks(PAGE_BYTES).filter_map(Page::parse);
    let mut pages = pages.filter(|page| page.commit > commit).peekable();
    let (mut changes, mut next) = (Changes::default(), commit + 1);
    while pages.peek().is_some() {
        let (mut body, mut expected) = (Vec::new(), 0..1);
        while let Some(page) = pages.next_if(|page| {
            page.commit == next && page.page == expected.start && !expected.is_empty()
        }) {
            expected = page.page + 1..page.pages;
            body.extend(page.data);
        }
        if expected.is_empty() {
            let entry = Changes::from_bytes(&body);
            changes.0.extend(entry.ok_or_else(|| lost(next))?.0);
            next += 1;
        } else if pages.all(|page| page.commit == next) {
            // The last was being written when the process or the machine died.
            break;
        } else {
            return Err(lost(next));
        }
    }
    Ok(changes)
}

fn lost(commit: u64) -> Error {
    Error::damaged(format!("commit {commit} is missing in JOURNAL, and later ones are there"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A commit that writes its number under two keys, one of them its own, in so many bytes.
    fn change(commit: u64, bytes: usize) -> Changes {
        let mut changes = Changes::default();
        changes.insert("last", commit.to_be_bytes());
        changes.insert(commit.to_be_bytes(), vec![commit as u8; bytes]);
        changes.remove((commit - 1).to_be_bytes());
        changes
    }

    /// The file after these commits.
    fn written(entries: &[(u64, usize)]) -> Vec<u8> {
        let dir = tempfile::tempdir().unwrap();
        Journal::create(dir.path()).unwrap();
        let mut journal = Journal::open(dir.path(), Arc::default()).unwrap();
        for (commit, bytes) in entries {
            if *commit == 0 {
                journal.begin_again();
                continue;
            }
            journal.append(*commit, &change(*commit, *bytes).to_bytes()).unwrap();
        }
        std::fs::read(dir.path().join(JOURNAL)).unwrap()
    }

    /// The last commit that is read behind this one.
    fn last(journal: &[u8], commit: u64) -> Result<u64, Error> {
        let changes = behind(journal, commit)?;
        let last = changes.0.get(b"last".as_slice()).cloned().flatten();
        Ok(last.map_or(commit, |last| u64::from_be_bytes(last.try_into().unwrap())))
    }

    #[test]
    fn what_is_not_in_sled_is_read_in_order() {
        let journal = written(&[(4, 10), (5, 9000), (6, 10)]);
        let all = behind(&journal, 3).unwrap();
        let expected: Changes = Changes(
            (4..=6)
                .flat_map(|commit| change(commit, if commit == 5 { 9000 } else { 10 }).0)
                .collect(),
        );
        assert_eq!(all.0, expected.0);
        for commit in 3..=9 {
            assert_eq!(last(&journal, commit).unwrap(), commit.max(6));
        }
        assert_eq!(last(&[], 3).unwrap(), 3);
    }

    #[test]
    fn what_sled_has_is_written_over() {
        let journal = written(&[(4, 10), (5, 9000), (6, 10), (0, 0), (7, 10), (8, 10)]);
        assert_eq!(journal.len().div_ceil(PAGE_BYTES), 5);
        assert_eq!(last(&journal, 6).unwrap(), 8);
        assert_eq!(last(&journal, 8).unwrap(), 8);
    }

    #[test]
    fn only_the_last_entry_may_be_torn() {
        let journal = written(&[(4, 10), (5, 9000), (6, 9000)]);
        for page in 0..journal.len().div_ceil(PAGE_BYTES) {
            let mut torn = journal.clone();
            torn[page * PAGE_BYTES + 9] ^= 1;
            let read = last(&torn, 3);
            if page < 4 {
                assert!(matches!(read, Err(Error::Damaged { .. })), "page {page}: {read:?}");
            } else {
                assert_eq!(read.unwrap(), 5, "page {page}");
            }
        }
        for length in 0..journal.len() {
            let read = last(&journal[..length], 3).unwrap();
            assert!((3..=5).contains(&read), "{length}");
        }
        assert!(last(&journal, 2).is_err(), "commit 3 is neither in sled nor here");
    }
}
