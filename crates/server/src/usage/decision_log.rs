//! Writes the decisions of checks to a file, as JSON lines.
//!
//! **Invariants.** A check never waits for the log: a decision that cannot be queued or written is
//! dropped and counted. The file and its predecessor stay within `decision_log.bytes_max`. Entries
//! hold no headers, URLs or context values, because those can contain secrets.

use std::{
    fs::{self, File},
    hash::{BuildHasher as _, RandomState},
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
};

use prometheus_client::metrics::counter::Counter;
use serde::Serialize;
use tokio::sync::mpsc;

use crate::{config::DecisionLogSettings, runtime::shutdown::Stop};

/// The most entries that wait for the disk.
const QUEUE_MAX: usize = 8192;
const BATCH_MAX: usize = 1024;

/// One line of the log. `docs/operate/decision-log.md` describes the fields.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Entry {
    pub(crate) time_ms: u64,
    pub(crate) requester: Option<String>,
    pub(crate) principal: Option<String>,
    pub(crate) action: String,
    pub(crate) resource: String,
    pub(crate) verdict: &'static str,
    pub(crate) error: Option<&'static str>,
    pub(crate) staleness_ms: u64,
}

/// Selects decisions and queues them for the file.
pub struct DecisionLog {
    queue: mpsc::Sender<Entry>,
    denials_only: bool,
    sample_one_in: u64,
    sequence: AtomicU64,
    hasher: RandomState,
    dropped: Counter,
}

impl DecisionLog {
    /// Returns the log and the task that writes it, or `None` if the log is off.
    pub(crate) fn new(settings: &DecisionLogSettings, dropped: Counter) -> Option<(Self, Writer)> {
        let DecisionLogSettings { file, denials_only, sample_one_in, bytes_max } = settings.clone();
        let file = RotatingFile { path: file?, bytes_max: bytes_max / 2 };
        let (queue, entries) = mpsc::channel(QUEUE_MAX);
        let writer = Writer { entries, file, dropped: dropped.clone() };
        let (sequence, hasher) = Default::default();
        Some((Self { queue, denials_only, sample_one_in, sequence, hasher, dropped }, writer))
    }

    /// Queues a decision. It calls `entry` only if the decision is selected and there is room.
    pub(crate) fn record(&self, is_allowed: bool, entry: impl FnOnce() -> Entry) {
        if (is_allowed && self.denials_only) || !self.is_sampled() {
            return;
        }
        match self.queue.try_reserve() {
            Ok(permit) => permit.send(entry()),
            Err(_) => _ = self.dropped.inc(),
        }
    }

    /// Hashes a counter, because every Nth decision would always miss parts of a periodic load.
    fn is_sampled(&self) -> bool {
        let number = self.sequence.fetch_add(1, Ordering::Relaxed);
        self.hasher.hash_one(number).is_multiple_of(self.sample_one_in)
    }
}

/// The task that empties the queue.
pub(crate) struct Writer {
    entries: mpsc::Receiver<Entry>,
    file: RotatingFile,
    dropped: Counter,
}

impl Writer {
    /// Writes entries until shutdown, and then those that are still queued.
    pub(crate) async fn run(mut self, mut stop: Stop) {
        let mut is_failing = false;
        loop {
            let (mut batch, is_open) = (Vec::new(), !self.entries.is_closed());
            let count = tokio::select! {
                count = self.entries.recv_many(&mut batch, BATCH_MAX) => count,
                () = stop.stopped(), if is_open => {
                    self.entries.close();
                    continue;
                }
            };
            if count == 0 {
                return stop.stopped().await;
            }
            let file = self.file.clone();
            let result = tokio::task::spawn_blocking(move || file.append(&batch)).await;
            let result = result.unwrap_or_else(|error| Err(error.into()));
            if let Err(error) = &result {
                self.dropped.inc_by(count as u64);
                if !is_failing {
                    tracing::warn!(%error, "cannot write the decision log");
                }
            }
            is_failing = result.is_err();
        }
    }
}

#[derive(Clone)]
struct RotatingFile {
    path: PathBuf,
    bytes_max: u64,
}

impl RotatingFile {
    /// Opens the file for each batch, so that an operator can move or delete it at any time.
    fn append(&self, entries: &[Entry]) -> io::Result<()> {
        let mut file = open(&self.path)?;
        let (mut size, mut lines) = (file.metadata()?.len(), Vec::new());
        for entry in entries {
            let start = lines.len();
            serde_json::to_writer(&mut lines, entry)?;
            lines.push(b'\n');
            if size + lines.len() as u64 > self.bytes_max {
                write_lines(&mut file, size, lines.drain(..start).as_slice())?;
                fs::rename(&self.path, self.path.with_added_extension("1"))?;
                (file, size) = (open(&self.path)?, 0);
            }
        }
        write_lines(&mut file, size, &lines)
    }
}

/// Appends to a file of `size` bytes. A failure, such as a full disk, leaves no partial line.
fn write_lines(file: &mut File, size: u64, lines: &[u8]) -> io::Result<()> {
    file.write_all(lines).or_else(|error| file.set_len(size).and(Err(error)))
}

/// Opens or creates the file, readable only by its owner.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    // Rotation would rename a link or a device, and opening a pipe would block.
    if fs::symlink_metadata(path).is_ok_and(|metadata| !metadata.is_file()) {
        return Err(io::Error::other("not a regular file"));
    }
    File::options().create(true).append(true).mode(0o600).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::shutdown;

    #[tokio::test]
    async fn a_full_queue_drops_and_rotation_keeps_the_newest_lines() {
        let directory = tempfile::tempdir().unwrap();
        let (log, writer) = log(directory.path().join("log"), 1);
        for time_ms in 1..=QUEUE_MAX as u64 + 1 {
            log.record(true, || Entry { time_ms, ..Entry::default() });
        }
        drain(writer).await;
        assert_eq!(log.dropped.get(), 1);
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
        let text = read("log.1") + &read("log");
        assert!((32_768..=65_536).contains(&text.len()));
        for (line, expected) in text.lines().rev().zip((1..=QUEUE_MAX).rev()) {
            assert_eq!(line.parse::<serde_json::Value>().unwrap()["time_ms"], expected);
        }
    }

    #[tokio::test]
    async fn a_failed_write_is_counted() {
        let directory = tempfile::tempdir().unwrap();
        let (log, writer) = log(directory.path().join("missing/log"), 1);
        log.record(false, Entry::default);
        drain(writer).await;
        assert_eq!(log.dropped.get(), 1);
    }

    #[test]
    fn sampling_keeps_about_one_in_n() {
        let (log, writer) = log(PathBuf::new(), 10);
        (0..10_000).for_each(|_| log.record(true, Entry::default));
        assert!((700..1300).contains(&writer.entries.len()));
    }

    fn log(file: PathBuf, sample_one_in: u64) -> (DecisionLog, Writer) {
        let settings = DecisionLogSettings {
            file: Some(file),
            denials_only: false,
            sample_one_in,
            bytes_max: 65_536,
        };
        DecisionLog::new(&settings, Counter::default()).unwrap()
    }

    async fn drain(writer: Writer) {
        let (stopper, stop) = shutdown::pair();
        stopper.stop();
        writer.run(stop).await;
    }
}
