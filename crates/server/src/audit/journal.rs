//! Records on their way to files: what was asked and what was answered, appended as it comes.
//!
//! The journal is cut into segments. A closed one becomes files of the trail, and goes.
//!
//! **Invariants.** What was synced is read back after any crash, once. A segment that another
//! process began is never appended to, so that what a crash tore stands at its end. A call that was
//! begun and not ended is known from its newest segment: older ones may go.
//!
//! A segment that is open ends in zeros, which later entries overwrite. A sync within the file's
//! length needs no commit of the file system's own journal.
//!
//! **Must not know:** what a record says, who waits for it.

use std::{
    collections::BTreeMap,
    fs::{self, File, OpenOptions},
    io,
    os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::LazyLock,
};

use flate2::Crc;

/// The journal's folder in the trail's directory.
pub(super) const FOLDER: &str = "journal";
/// Length and checksum.
const HEAD_BYTES: usize = 8;
/// Room that a disk must have to take records again.
const TRIAL_BYTES: usize = 64 << 10;
/// The zeros that an append adds when it reaches the end of the file.
const RESERVE_BYTES: usize = 256 << 10;
static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| vec![0; RESERVE_BYTES]);
/// Kind, and three numbers.
const FIXED_BYTES: usize = 1 + 3 * 8;

/// What stands in the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A call is about to be carried out.
    Begun {
        /// Its own within the process.
        call: u64,
        /// The log's last record by then: what the call writes comes later.
        lsn: u64,
        /// Its account.
        account: u64,
        /// The record as far as it is known.
        json: String,
    },
    /// A record is complete.
    Ended {
        /// The call that it is of, if that was begun; else 0.
        call: u64,
        /// When, in milliseconds since 1970.
        at_ms: u64,
        /// Its account.
        account: u64,
        /// The record.
        json: String,
    },
}

impl Entry {
    fn encoded_len(&self) -> usize {
        let (Self::Begun { json, .. } | Self::Ended { json, .. }) = self;
        HEAD_BYTES + FIXED_BYTES + json.len()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        let (kind, numbers, json) = match self {
            Self::Begun { call, lsn, account, json } => (1, [*call, *lsn, *account], json),
            Self::Ended { call, at_ms, account, json } => (2, [*call, *at_ms, *account], json),
        };
        let length = u32::try_from(FIXED_BYTES + json.len());
        out.extend(length.expect("records are bounded far below 4 GiB").to_le_bytes());
        let sum_at = out.len();
        out.extend([0, 0, 0, 0, kind]);
        numbers.iter().for_each(|number| out.extend(number.to_le_bytes()));
        out.extend(json.as_bytes());
        let (sum, body) = out[sum_at..].split_at_mut(4);
        sum.copy_from_slice(&checksum(body).to_le_bytes());
    }
}

/// An entry that borrows its record from the bytes of a segment.
#[derive(Clone, Copy)]
pub(super) struct Stored<'a> {
    pub(super) is_ended: bool,
    call: u64,
    /// The lsn of a begun call, or the time of an ended one.
    pub(super) moment: u64,
    pub(super) account: u64,
    pub(super) json: &'a str,
}

impl<'a> Stored<'a> {
    /// Takes the first entry off `bytes`. Returns `None` if it is not whole.
    fn take(bytes: &mut &'a [u8]) -> Option<Self> {
        let (head, rest) = bytes.split_at_checked(HEAD_BYTES)?;
        let (length, sum) = head.split_at_checked(4)?;
        let length = u32::from_le_bytes(length.try_into().ok()?) as usize;
        let (body, rest) = rest.split_at_checked(length)?;
        if checksum(body).to_le_bytes() != sum {
            return None;
        }
        let (fixed, json) = body.split_at_checked(FIXED_BYTES)?;
        let (kind @ (1 | 2), numbers) = fixed.split_first()? else { return None };
        let (numbers, _) = numbers.as_chunks::<8>();
        let [call, moment, account] = <[_; 3]>::try_from(numbers).ok()?.map(u64::from_le_bytes);
        let json = str::from_utf8(json).ok()?;
        *bytes = rest;
        Some(Self { is_ended: *kind == 2, call, moment, account, json })
    }

    fn to_entry(self) -> Entry {
        let (Self { is_ended, call, moment, account, .. }, json) = (self, self.json.to_owned());
        match is_ended {
            true => Entry::Ended { call, at_ms: moment, account, json },
            false => Entry::Begun { call, lsn: moment, account, json },
        }
    }
}

fn checksum(bytes: &[u8]) -> u32 {
    let mut sum = Crc::new();
    sum.update(bytes);
    sum.sum()
}

/// What a segment holds.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Segment {
    /// All that is whole, in order.
    pub entries: Vec<Entry>,
    /// The bytes after them, without final zeros: torn by a crash, or damaged.
    pub rest: usize,
}

/// Reads a segment.
///
/// # Errors
/// When the operating system says no.
pub fn read(directory: &Path, number: u64) -> io::Result<Segment> {
    let bytes = fs::read(path(directory, number))?;
    let (entries, rest) = parse(&bytes);
    Ok(Segment { entries: entries.into_iter().map(Stored::to_entry).collect(), rest })
}

/// Returns the two parts of a [`Segment`], without a copy of the records.
pub(super) fn parse(mut bytes: &[u8]) -> (Vec<Stored<'_>>, usize) {
    let entries = std::iter::from_fn(|| Stored::take(&mut bytes)).collect();
    (entries, bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1))
}

/// The segments that there are, oldest first.
///
/// # Errors
/// When the operating system says no.
pub fn segments(directory: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for file in fs::read_dir(directory)? {
        let name = file?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// A segment's file.
pub fn path(directory: &Path, number: u64) -> PathBuf {
    directory.join(format!("{number:016}"))
}

/// Removes a segment that is in files. One that could not be read to its end is kept aside: a crash
/// tears what nobody was promised, and all else is for people to look at.
///
/// # Errors
/// When the operating system says no.
pub fn remove(directory: &Path, number: u64, segment: &Segment) -> io::Result<()> {
    let path = path(directory, number);
    match segment.rest {
        0 => fs::remove_file(path),
        _ => fs::rename(&path, path.with_extension("torn")),
    }
}

/// The segment that is written to.
#[derive(Debug)]
pub struct Journal {
    directory: PathBuf,
    number: u64,
    file: File,
    /// Of what is whole.
    length: u64,
    /// The file has zeros from `length` up to here.
    reserved: u64,
    /// Part of a failed write may follow `length`.
    is_torn: bool,
    is_synced: bool,
    /// Calls that were begun and not ended.
    open: BTreeMap<u64, Entry>,
}

impl Journal {
    /// Begins a segment after all that there are, and after `last`. Gives the calls that were begun
    /// and never ended too; they are open until somebody ends them.
    ///
    /// # Errors
    /// When the operating system says no.
    pub fn open(directory: &Path, last: u64) -> io::Result<(Self, Vec<Entry>)> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let mut open = BTreeMap::new();
        let mut last = last;
        for number in segments(directory)? {
            for entry in read(directory, number)?.entries {
                note(&mut open, &entry);
            }
            last = last.max(number);
        }
        // Calls of this process have numbers of their own.
        let left = open.into_values().collect();
        let file = create(directory, last + 1)?;
        let directory = directory.to_owned();
        let journal = Self {
            directory,
            number: last + 1,
            file,
            length: 0,
            reserved: 0,
            is_torn: false,
            is_synced: true,
            open: BTreeMap::new(),
        };
        Ok((journal, left))
    }

    /// Appends entries: all of them or none.
    ///
    /// # Errors
    /// When the operating system says no, as it does when the disk is full.
    pub fn append(&mut self, entries: &[Entry]) -> io::Result<()> {
        if entries.is_empty() {
            return Ok(());
        }
        let mut bytes = Vec::with_capacity(entries.iter().map(Entry::encoded_len).sum());
        entries.iter().for_each(|entry| entry.encode(&mut bytes));
        self.cut()?;
        self.is_torn = true;
        self.file.write_all_at(&bytes, self.length)?;
        self.is_torn = false;
        self.length += bytes.len() as u64;
        if self.length > self.reserved {
            // On a full disk the entries stay, and the next append fails.
            self.is_torn = self.file.write_all_at(&ZEROS, self.length).is_err();
            self.reserved = self.length + RESERVE_BYTES as u64;
        }
        self.is_synced = false;
        entries.iter().for_each(|entry| note(&mut self.open, entry));
        Ok(())
    }

    /// Whether the disk takes something: it is taken back at once.
    ///
    /// # Errors
    /// When the operating system says no.
    pub fn try_out(&mut self) -> io::Result<()> {
        self.cut()?;
        self.is_torn = true;
        // No entry begins like this, if a crash leaves it there.
        let written = self.file.write_all_at(&vec![0xff; TRIAL_BYTES], self.length);
        self.cut()?;
        written
    }

    /// Removes a partial write, at which a reader would stop.
    fn cut(&mut self) -> io::Result<()> {
        if self.is_torn {
            self.file.set_len(self.length)?;
            (self.is_torn, self.reserved) = (false, self.length);
        }
        Ok(())
    }

    /// Waits until all that was appended is on the disk.
    ///
    /// # Errors
    /// When it may never be: nothing can be promised any more.
    pub fn sync(&mut self) -> io::Result<()> {
        if !self.is_synced {
            self.file.sync_data()?;
            self.is_synced = true;
        }
        Ok(())
    }

    /// Whether all that was appended is on the disk.
    pub fn is_synced(&self) -> bool {
        self.is_synced
    }

    /// Bytes in this segment.
    pub fn length(&self) -> u64 {
        self.length
    }

    /// The segment's number: those before it are closed.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Closes the segment and begins the next, with the calls that are open.
    ///
    /// # Errors
    /// When the operating system says no; then the segment stays open.
    pub fn rotate(&mut self) -> io::Result<()> {
        self.sync()?;
        let mut bytes = Vec::new();
        self.open.values().for_each(|entry| entry.encode(&mut bytes));
        let next = self.number + 1;
        let file = create(&self.directory, next)?;
        let written = file.write_all_at(&bytes, 0).and_then(|()| file.sync_data());
        if let Err(error) = written {
            fs::remove_file(path(&self.directory, next))?;
            return Err(error);
        }
        (self.file, self.number, self.length) = (file, next, bytes.len() as u64);
        self.reserved = self.length;
        Ok(())
    }
}

#[cfg(test)]
impl Journal {
    /// Lets the segment take nothing more, as a disk that is full does, or take it again.
    pub(super) fn refuse(&mut self, refuses: bool) {
        let mut options = OpenOptions::new();
        options.read(refuses).write(!refuses);
        self.file = options.open(path(&self.directory, self.number)).unwrap();
    }
}

fn note(open: &mut BTreeMap<u64, Entry>, entry: &Entry) {
    match entry {
        Entry::Begun { call, .. } => {
            open.insert(*call, entry.clone());
        }
        Entry::Ended { call, .. } => {
            open.remove(call);
        }
    }
}

fn create(directory: &Path, number: u64) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let file = options.write(true).create_new(true).mode(0o600).open(path(directory, number))?;
    File::open(directory)?.sync_all()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun(call: u64) -> Entry {
        Entry::Begun { call, lsn: 7, account: 1, json: "{}".to_owned() }
    }

    fn ended(call: u64, json: &str) -> Entry {
        Entry::Ended { call, at_ms: 5, account: 1, json: json.to_owned() }
    }

    #[test]
    fn what_a_crash_tears_is_left_out_wherever_it_tears() {
        let directory = tempfile::tempdir().unwrap();
        let (mut journal, left) = Journal::open(directory.path(), 0).unwrap();
        assert_eq!((left.len(), journal.number()), (0, 1));
        let entries = [begun(1), ended(0, "read"), ended(1, "written"), begun(2)];
        journal.append(&entries).unwrap();
        journal.sync().unwrap();
        let mut whole = fs::read(path(directory.path(), 1)).unwrap();
        let zeros = whole.split_off(journal.length() as usize);
        assert_eq!(zeros, [0; RESERVE_BYTES]);
        let mut found = 0;
        for length in 0..=whole.len() {
            let torn = [&whole[..length], &zeros[..length % 2 * 64]].concat();
            fs::write(path(directory.path(), 1), torn).unwrap();
            let segment = read(directory.path(), 1).unwrap();
            assert!(segment.entries.len() >= found && entries.starts_with(&segment.entries));
            found = segment.entries.len();
        }
        assert_eq!(found, entries.len());
        let mut damaged = whole.clone();
        damaged[HEAD_BYTES] ^= 1;
        fs::write(path(directory.path(), 1), [damaged, zeros].concat()).unwrap();
        let segment = read(directory.path(), 1).unwrap();
        assert_eq!(segment, Segment { entries: Vec::new(), rest: whole.len() });
    }

    #[test]
    fn an_entry_of_any_length_hides_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let (mut journal, _) = Journal::open(directory.path(), 0).unwrap();
        let entries = [ended(0, &"x".repeat(4 << 20)), ended(0, "next")];
        journal.append(&entries).unwrap();
        let segment = read(directory.path(), 1).unwrap();
        assert!(segment.entries == entries && segment.rest == 0);
    }

    #[test]
    fn calls_that_were_not_ended_outlive_their_segment_and_are_told_once() {
        let directory = tempfile::tempdir().unwrap();
        let (mut journal, _) = Journal::open(directory.path(), 4).unwrap();
        journal.append(&[begun(1), begun(2), ended(1, "x")]).unwrap();
        journal.rotate().unwrap();
        fs::remove_file(path(directory.path(), 5)).unwrap();
        let (mut next, left) = Journal::open(directory.path(), 0).unwrap();
        assert_eq!((left, next.number()), (vec![begun(2)], 7));
        next.append(&[ended(2, "nobody knows"), begun(1)]).unwrap();
        let (_, left) = Journal::open(directory.path(), 0).unwrap();
        assert_eq!(left, [begun(1)]);
        assert_eq!(segments(directory.path()).unwrap(), [6, 7, 8]);
    }
}
