//! Holds the journal of the change feed, saves it, and wakes its consumers.
//!
//! **Invariants.** An entry is here before readers learn that its record is durable. The node's
//! task never waits for a consumer or for the journal's files. The files are synced before a
//! snapshot is, so the log can always rebuild the entries that a crash lost.
//!
//! **Must not know:** permissions, transports.

mod consumers;
mod files;

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError, RwLock},
    time::Duration,
};

use crdt::{NodeId, dominates};
use model::Timestamp;
use node::{
    Node,
    feed::{Entry, Journal, Mark},
};

pub(crate) use self::consumers::{Consumers, Subscription};
use self::files::{Files, Flush};
use super::{data_dir::LocalNode, handle::Core};
use crate::{
    config::ChangeSettings,
    observability::metrics::changes::ChangeMetrics,
    runtime::{clock, shutdown::Stop},
};

const DIRECTORY: &str = "changes";
/// The interval at which the journal drops old entries and appends new ones to its files.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// The change feed of one node.
pub(crate) struct Feed {
    settings: ChangeSettings,
    journal: RwLock<Journal>,
    /// `None` for a node without a data directory.
    files: Option<Mutex<Files>>,
    pub(crate) consumers: Arc<Consumers>,
    metrics: ChangeMetrics,
}

/// A journal as start-up reads it from disk.
#[derive(Default)]
pub(crate) struct Saved {
    settings: ChangeSettings,
    journal: Journal,
    files: Option<Files>,
}

impl Saved {
    /// Reads the journal. A missing or damaged part makes cursors expire, but is no error.
    pub(crate) fn load(data_dir: &Path, local: &LocalNode, settings: ChangeSettings) -> Self {
        let (files, journal) =
            Files::load(data_dir.join(DIRECTORY), &local.cluster_id, NodeId(local.node));
        Self { settings, journal, files: Some(files) }
    }

    /// Returns the log record after which a replay must record changes.
    pub(crate) fn lsn(&self) -> u64 {
        self.journal.head().lsn
    }
}

impl Feed {
    /// Continues the saved journal with the entries that `node` recorded during its replay.
    pub(super) fn new(saved: Saved, node: &mut Node, metrics: ChangeMetrics) -> Self {
        let Saved { settings, mut journal, mut files } = saved;
        let (head, mut entries) = (node.durable_mark(), node.take_changes());
        if journal.head().lsn > head.lsn || !dominates(&head.vector, &journal.head().vector) {
            tracing::warn!("dropping the journal of changes, because it is ahead of the log");
            journal = Journal::starting_at(head.clone());
            files.iter_mut().for_each(|files| files.restart_at(head.clone()));
            node.record_changes_after(head.lsn);
            entries.clear();
        }
        journal.extend(entries, head, clock::wall());
        let consumers = Consumers::new(settings.consumers_max, metrics.consumers.clone());
        let (journal, files) = (RwLock::new(journal), files.map(Mutex::new));
        let feed = Self { settings, journal, files, consumers, metrics };
        feed.change(|_| ());
        feed
    }

    /// Adds the entries up to a durable state, and wakes the consumers that they concern.
    pub(super) fn publish(&self, entries: Vec<Entry>, head: Mark) {
        let mut accounts: Vec<_> = entries.iter().map(Entry::account).collect();
        accounts.dedup();
        self.change(|journal| journal.extend(entries, head, clock::wall()));
        accounts.into_iter().for_each(|account| self.consumers.wake(account));
    }

    /// Reads the journal. The node's task waits meanwhile, so `read` must be short.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Journal) -> T) -> T {
        read(&self.journal.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Makes the files complete and durable. Blocks.
    pub(super) fn sync(&self) {
        self.save(Flush::Everything);
    }

    /// Trims and saves the journal until shutdown.
    pub(crate) async fn keep(self: Arc<Self>, core: Core, mut stop: Stop) {
        loop {
            tokio::select! {
                () = stop.stopped() => return,
                () = core.rest_unless(SAVE_EVERY, |_| self.metrics.journal_failing.get() > 0) => {}
            }
            let feed = Arc::clone(&self);
            let saved = tokio::task::spawn_blocking(move || {
                feed.change(|_| ());
                feed.save(Flush::Entries);
            });
            // The panic hook stops the node.
            let _panicked = saved.await;
        }
    }

    /// Changes the journal, and then applies its limits.
    fn change(&self, change: impl FnOnce(&mut Journal)) {
        let ChangeSettings { keep_s, bytes_max, consumers_max: _ } = self.settings;
        let oldest = clock::wall().ms().saturating_sub(keep_s.saturating_mul(1000));
        let mut journal = self.journal.write().unwrap_or_else(PoisonError::into_inner);
        change(&mut journal);
        journal.trim(Timestamp::from_ms(oldest), bytes_max);
        self.metrics.journal_bytes.set(journal.bytes());
    }

    /// A failure stops nothing: after a restart, consumers get a reset in place of the lost part.
    fn save(&self, flush: Flush) {
        let Some(files) = &self.files else { return };
        let mut files = files.lock().unwrap_or_else(PoisonError::into_inner);
        let unsaved = self.read(|journal| files.unsaved(journal, self.settings.bytes_max));
        let saved = files.save(unsaved, flush, self.settings.bytes_max, clock::wall());
        let was_failing = self.metrics.journal_failing.set(u64::from(saved.is_err())) > 0;
        if let Err(error) = saved
            && !was_failing
        {
            tracing::warn!(%error, "cannot save the journal of changes");
        }
    }
}
