//! Tracks the audit files that the bucket has not confirmed.
//!
//! **Invariants.** A file is pending unless the ledger lists it for the current destination. A
//! crash or a damaged ledger can therefore repeat an upload, but cannot skip one. The deletion of a
//! pending file is logged, counted and listed in `lost.log`.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use model::Timestamp;
use tokio::sync::Notify;

use super::{files, trail::PUBLIC_KEYS};
use crate::{engine::data_dir, observability::metrics::Metrics, runtime::clock};

/// The destination's URL, then one delivered key per line.
const LEDGER_FILE: &str = "delivered.log";
/// One line for each file that was deleted before its delivery.
pub(super) const LOST_FILE: &str = "lost.log";

/// Sorts in upload order. A file that keeps failing does not hold up the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Pending {
    failures: u32,
    written: Timestamp,
}

pub(super) struct Outbox {
    pub(super) directory: PathBuf,
    pub(super) metrics: Arc<Metrics>,
    /// Signals a new file.
    pub(super) added: Notify,
    /// The public keys that the ledger listed at the start.
    pub(super) delivered_keys: BTreeSet<String>,
    /// Whether it listed any file then.
    pub(super) has_delivered: bool,
    destination: String,
    pending: Mutex<BTreeMap<String, Pending>>,
}

impl std::fmt::Debug for Outbox {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Outbox").field("destination", &self.destination).finish()
    }
}

impl Outbox {
    /// Whether the trail in `directory` was last delivered to `destination`.
    pub(super) fn has_destination(directory: &Path, destination: &str) -> bool {
        let ledger = fs::read(directory.join(LEDGER_FILE)).unwrap_or_default();
        String::from_utf8_lossy(&ledger).lines().next() == Some(destination)
    }

    pub(super) fn open(
        directory: &Path,
        destination: &str,
        metrics: Arc<Metrics>,
    ) -> io::Result<Self> {
        let mut outbox = Self {
            directory: directory.to_owned(),
            metrics,
            added: Notify::new(),
            delivered_keys: BTreeSet::new(),
            has_delivered: false,
            destination: destination.to_owned(),
            pending: Mutex::default(),
        };
        let delivered = outbox.compact()?;
        let files = files::list(directory, "AWSLogs")?.into_iter();
        *outbox.pending() = files
            .filter(|file| !delivered.contains(&file.key))
            .map(|file| (file.key, Pending { failures: 0, written: file.written }))
            .collect();
        outbox.metrics.audit_delivery_pending.set(outbox.pending().len() as u64);
        outbox.has_delivered = !delivered.is_empty();
        outbox
            .delivered_keys
            .extend(delivered.into_iter().filter(|it| it.starts_with(PUBLIC_KEYS)));
        Ok(outbox)
    }

    /// Drops deleted files from the ledger, and returns the remaining keys.
    pub(super) fn compact(&self) -> io::Result<BTreeSet<String>> {
        let text = self.read(LEDGER_FILE)?;
        let mut lines = text.lines();
        let is_current = lines.next() == Some(self.destination.as_str());
        let exists = |key: &str| key.starts_with(PUBLIC_KEYS) || self.directory.join(key).is_file();
        let kept = lines.filter(|key| is_current && exists(key));
        let kept: BTreeSet<String> = kept.map(str::to_owned).collect();
        let text = kept.iter().fold(self.destination.clone(), |text, key| text + "\n" + key);
        data_dir::write(&self.directory, LEDGER_FILE, text.as_bytes()).map_err(io::Error::other)?;
        Ok(kept)
    }

    pub(super) fn add(&self, key: &str) {
        let file = Pending { failures: 0, written: clock::wall() };
        if self.pending().insert(key.to_owned(), file).is_none() {
            self.metrics.audit_delivery_pending.inc();
        }
        self.added.notify_one();
    }

    pub(super) fn is_pending(&self, key: &str) -> bool {
        self.pending().contains_key(key)
    }

    /// Returns the next keys to upload.
    pub(super) fn next(&self, count: usize) -> Vec<String> {
        let pending = self.pending();
        let mut files: Vec<_> = pending.iter().collect();
        files.sort_by_key(|(_, file)| **file);
        files.into_iter().take(count).map(|(key, _)| key.clone()).collect()
    }

    /// Returns the time at which the oldest pending file was written.
    pub(super) fn oldest(&self) -> Option<Timestamp> {
        self.pending().values().map(|file| file.written).min()
    }

    pub(super) fn delivered(&self, key: &str) -> io::Result<()> {
        // Retention must be able to free a disk that is too full for the ledger.
        self.metrics.audit_delivered.inc();
        self.remove(key);
        self.append(LEDGER_FILE, key)
    }

    pub(super) fn delivered_public_key(&self, key: &str) -> io::Result<()> {
        self.append(LEDGER_FILE, key)
    }

    pub(super) fn failed(&self, key: &str) {
        if let Some(file) = self.pending().get_mut(key) {
            file.failures = file.failures.saturating_add(1);
        }
    }

    /// Reports the loss of a file, unless it was delivered.
    pub(super) fn discard(&self, key: &str) {
        if !self.remove(key) {
            return;
        }
        tracing::error!(key, "an audit file was deleted before its delivery");
        self.metrics.audit_delivery_lost.inc();
        if let Err(error) = self.append(LOST_FILE, key) {
            tracing::error!(%error, "cannot list a lost audit file in {LOST_FILE}");
        }
    }

    /// Counts the lost files. An operator acknowledges them by removing the list.
    pub(super) fn lost(&self) -> io::Result<u64> {
        Ok(self.read(LOST_FILE)?.split_whitespace().count() as u64)
    }

    fn remove(&self, key: &str) -> bool {
        let was_pending = self.pending().remove(key).is_some();
        self.metrics.audit_delivery_pending.dec_by(u64::from(was_pending));
        was_pending
    }

    fn append(&self, name: &str, key: &str) -> io::Result<()> {
        let mut file =
            OpenOptions::new().create(true).append(true).open(self.directory.join(name))?;
        // The leading line break separates the key from a line that a crash cut short.
        file.write_all(format!("\n{key}").as_bytes())?;
        file.sync_data()
    }

    fn read(&self, name: &str) -> io::Result<String> {
        match fs::read(self.directory.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
            bytes => Ok(String::from_utf8_lossy(&bytes?).into_owned()),
        }
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<String, Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_survives_a_torn_ledger_but_not_a_new_destination() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        fs::create_dir(directory.join("AWSLogs")).unwrap();
        let keys = ["AWSLogs/a.json.gz", "AWSLogs/b.json.gz", "AWSLogs/c.json.gz"];
        keys.iter().for_each(|key| fs::write(directory.join(key), "").unwrap());
        let open = |destination| Outbox::open(directory, destination, Arc::default()).unwrap();
        let outbox = open("one");
        outbox.failed(keys[0]);
        assert_eq!(outbox.next(2), keys[1..]);
        outbox.append(LEDGER_FILE, "AWSLogs/a.js").unwrap();
        outbox.delivered(keys[1]).unwrap();
        assert_eq!(open("one").next(9), [keys[0], keys[2]]);
        assert_eq!(open("two").next(9), keys);
    }
}
