//! The audit trail: each call to IAM or STS, allowed or denied, leaves one record.
//!
//! A call that writes is in the journal, on the disk, before it is carried out: no crash leaves a
//! change without its record. When a node starts it completes the records of calls that were cut
//! off, and its log tells what became of them.
//!
//! **Invariants.** Who cannot be recorded is refused. What nobody signed has only so much room, so
//! that a stranger cannot crowd out what others did.
//!
//! **Must not know:** what a record looks like, how it is stored.

pub mod bucket;
pub mod call;
mod deleted;
pub(crate) mod delivery;
pub mod files;
pub mod journal;
pub(crate) mod lookup;
mod outbox;
pub(crate) mod record;
mod retention;
pub(crate) mod retired;
pub(crate) mod search;
mod signing_key;
pub mod trail;
mod writer;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use aws_api::audit::event::Event;
use model::{AccountId, Timestamp};
use store::StoreHandle;
use thiserror::Error;
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinHandle,
};
use wire::transaction;

use self::{
    bucket::{Bucket, DeliveryError},
    delivery::Delivery,
    journal::{Entry, Journal},
    outbox::Outbox,
    search::Searcher,
    signing_key::SigningKey,
    trail::{Names, Trail},
    writer::{Message, Writer},
};
use crate::{
    config::{AuditSettings, Config},
    engine::data_dir::{DataDirError, LocalNode, io_error},
    observability::metrics::Metrics,
    runtime::{
        clock,
        shutdown::Stop,
        supervisor::{Supervisor, TaskError},
    },
};

/// Records that wait for the journal; who brings more waits.
const WAITING_MAX: usize = 1024;
/// Records of calls that nobody proved to have made, at once,
const UNPROVEN_MAX: u32 = 600;
/// and when there is room for one more. What strangers can have recorded in all the days that files
/// are kept is less than the room for files: they make nobody else's go.
const UNPROVEN_EVERY: Duration = Duration::from_secs(10);
/// When files that could not be written are tried again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The disk does not take records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this node cannot record calls: writes to the audit journal fail")]
pub struct CannotRecord;

/// The audit trail failed, so the node must stop.
#[derive(Debug, Error)]
pub enum AuditError {
    /// The trail cannot be opened.
    #[error(transparent)]
    Open(DataDirError),
    /// Delivery cannot start.
    #[error(transparent)]
    Delivery(DeliveryError),
    /// Records may be lost.
    #[error(transparent)]
    Write(std::io::Error),
    /// A task of the trail panicked.
    #[error(transparent)]
    Task(tokio::task::JoinError),
    /// The journal's writer returned before shutdown.
    #[error("the audit trail's writer ended early")]
    Ended,
}

/// Accepts audit records.
pub struct Audit {
    messages: mpsc::Sender<Message>,
    calls: AtomicU64,
    failing: Arc<AtomicBool>,
    is_removed: Arc<AtomicBool>,
    /// When there is room for all records of calls that nobody proved to have made.
    unproven: Mutex<Instant>,
    metrics: Arc<Metrics>,
    /// Where the files are.
    pub directory: PathBuf,
    /// How the trail calls them.
    pub names: Names,
    /// The public half of the key that signs digests. Only [`start`] sets it.
    pub public_key: Vec<u8>,
    pub(crate) signing_key: Arc<SigningKey>,
    pub(crate) searcher: Arc<Searcher>,
    pub(crate) delivery: Option<Arc<Delivery>>,
}

/// A call whose record is not complete.
#[must_use]
pub struct Recording {
    event: Event,
    account: AccountId,
    /// 0 if the journal does not know of it.
    call: u64,
}

impl Recording {
    /// The record, to complete it.
    pub fn event(&mut self) -> &mut Event {
        &mut self.event
    }
}

/// What runs for the trail.
#[derive(Default)]
pub struct Running {
    writer: Option<JoinHandle<Result<(), AuditError>>>,
    keeper: Option<Keeper>,
    delivery: Option<Arc<Delivery>>,
    /// Returns the keeper when its task has stopped.
    stopped_keeper: Option<oneshot::Receiver<Keeper>>,
}

/// Opens the trail of a node, unless calls are not to be recorded.
///
/// # Errors
/// When the operating system says no, or what is there is not a trail's.
pub async fn start(
    config: &Config,
    home: &LocalNode,
    store: StoreHandle,
    metrics: &Arc<Metrics>,
) -> Result<(Option<Audit>, Running), AuditError> {
    let (mut audit, running) = start_lazily(config, home, store, metrics).await?;
    if let Some(audit) = &mut audit {
        audit.public_key = audit.read_public_key().await?;
    }
    Ok((audit, running))
}

/// Like [`start`], but a new trail gets its key at the first use.
pub(crate) async fn start_lazily(
    config: &Config,
    home: &LocalNode,
    store: StoreHandle,
    metrics: &Arc<Metrics>,
) -> Result<(Option<Audit>, Running), AuditError> {
    if !config.audit.enabled {
        return Ok((None, Running::default()));
    }
    let (directory, settings) = (config.data_dir.join("audit"), config.audit);
    let (names, metrics) = (Names::new(home.node, &home.region), Arc::clone(metrics));
    let bucket = Bucket::new(&config.audit_delivery).map_err(AuditError::Delivery)?;
    let bucket = bucket.map(|bucket| bucket.subfolder(&home.cluster_id).subfolder(&names.trail()));
    let opened = tokio::task::spawn_blocking(move || {
        open(directory, names, settings, bucket, &store, metrics)
    });
    let opened = opened.await.map_err(AuditError::Task)?;
    let (audit, writer, keeper) = opened.map_err(AuditError::Open)?;
    let writer = Some(tokio::spawn(writer.run()));
    let delivery = audit.delivery.clone();
    Ok((Some(audit), Running { writer, keeper: Some(keeper), delivery, stopped_keeper: None }))
}

impl Running {
    /// Starts the tasks that write and deliver the trail's files.
    pub fn keep<E>(&mut self, tasks: &mut Supervisor<E>, stop: &Stop)
    where
        E: From<TaskError> + std::error::Error + Send + 'static,
    {
        if let Some(delivery) = self.delivery.clone() {
            let mut stop = stop.clone();
            tasks.spawn("audit delivery", async move {
                tokio::select! {
                    () = stop.stopped() => {}
                    () = delivery.run() => {}
                }
                Ok(())
            });
        }
        if let Some(mut keeper) = self.keeper.take() {
            let (stop, (sender, receiver)) = (stop.clone(), oneshot::channel());
            self.stopped_keeper = Some(receiver);
            tasks.spawn("audit files", async move {
                keeper.work(stop).await;
                let _unused = sender.send(keeper);
                Ok(())
            });
        }
    }

    /// Waits until records are not written any more, which should not be: why.
    pub async fn first_end(&mut self) -> AuditError {
        let Some(writer) = &mut self.writer else { return std::future::pending().await };
        let ended = writer.await;
        self.writer = None;
        let ended = ended.map_err(AuditError::Task).and_then(|ended| ended);
        ended.err().unwrap_or(AuditError::Ended)
    }

    /// Writes the queued records and turns the journal into signed files, because the node may
    /// never start again. With a bucket, it also delivers them.
    ///
    /// # Errors
    /// When what was written may never be on the disk.
    pub async fn stopped(self, audit: Option<&Audit>) -> Result<(), AuditError> {
        let (Some(writer), Some(audit)) = (self.writer, audit) else { return Ok(()) };
        // It may have ended by itself.
        let _ended = audit.messages.send(Message::Stop).await;
        writer.await.map_err(AuditError::Task)??;
        let keeper = self.stopped_keeper.and_then(|mut keeper| keeper.try_recv().ok());
        if let Some(keeper) = keeper {
            let sealed = tokio::task::spawn_blocking(move || keeper.seal()).await;
            if let Err(error) = sealed.map_err(AuditError::Task)? {
                tracing::warn!(%error, "the last audit records stay in the journal");
            }
        }
        if let Some(delivery) = self.delivery {
            delivery.flush().await;
        }
        Ok(())
    }
}

/// Opens what is in the directory, and completes the records of calls that a crash cut off.
fn open(
    directory: PathBuf,
    names: Names,
    settings: AuditSettings,
    bucket: Option<Bucket>,
    store: &StoreHandle,
    metrics: Arc<Metrics>,
) -> Result<(Audit, Writer, Keeper), DataDirError> {
    let mut trail = Trail::open_lazily(&directory, names.clone())?;
    let mut delivery = None;
    if let Some(bucket) = bucket {
        let outbox = Outbox::open(&directory, bucket.url.as_str(), Arc::clone(&metrics));
        let outbox = Arc::new(outbox.map_err(io_error("open", &directory))?);
        trail.outbox = Some(Arc::clone(&outbox));
        // The first upload is the public key.
        let public_key = trail.key.get_or_create()?.public_key().to_vec();
        delivery = Some(Arc::new(Delivery::new(bucket, outbox, public_key)));
    }
    let journal = directory.join(journal::FOLDER);
    let (mut writing, cut_off) =
        Journal::open(&journal, trail.segment()).map_err(io_error("open", &journal))?;
    let completed = complete(cut_off, Some(store));
    let written = writing.append(&completed).and_then(|()| writing.sync());
    written.map_err(io_error("write", &journal))?;
    let (messages, waiting) = mpsc::channel(WAITING_MAX);
    let (segment, closed) = watch::channel(0);
    let failing = Arc::new(AtomicBool::new(false));
    let audit = Audit {
        messages,
        calls: AtomicU64::new(1),
        failing: Arc::clone(&failing),
        is_removed: Arc::default(),
        unproven: Mutex::new(Instant::now()),
        metrics: Arc::clone(&metrics),
        searcher: Arc::new(Searcher::new(directory.clone(), names.node)),
        delivery,
        directory,
        names,
        public_key: Vec::new(),
        signing_key: Arc::clone(&trail.key),
    };
    let file_every = Duration::from_secs(settings.file_every_s);
    let writer = Writer::new(writing, waiting, segment, failing, Arc::clone(&metrics), file_every);
    let (trail, store, is_removed) = (Some(trail), store.clone(), audit.is_removed.clone());
    let keeper = Keeper { trail, journal, closed, settings, store, is_removed, metrics };
    Ok((audit, writer, keeper))
}

/// The records of calls that were begun and never ended, with what the log knows of them.
fn complete(cut_off: Vec<Entry>, store: Option<&StoreHandle>) -> Vec<Entry> {
    if cut_off.is_empty() {
        return Vec::new();
    }
    let since = cut_off.iter().filter_map(|entry| match entry {
        // A call that writes nothing has none.
        Entry::Begun { lsn, .. } => Some(*lsn).filter(|lsn| *lsn > 0),
        Entry::Ended { .. } => None,
    });
    let done = since.min().map_or(Some(BTreeSet::new()), |lsn| requests_since(store?, lsn + 1));
    let at_ms = clock::wall().ms();
    let ended = |entry: Entry| match entry {
        Entry::Begun { call, account, json, lsn: _ } => {
            let mut event = Event::parse(&json)?;
            let outcome = match &done {
                Some(done) if done.contains(event.request_id()) => "carried out",
                Some(_) => "no change of it is in this node's log",
                None => "unknown: this node's log does not reach back to it",
            };
            event.add("cutOff", outcome);
            Some(Entry::Ended { call, at_ms, account, json: event.to_json() })
        }
        Entry::Ended { .. } => None,
    };
    cut_off.into_iter().filter_map(ended).collect()
}

/// The calls whose changes stand in the log from there on; `None` if it begins later.
fn requests_since(store: &StoreHandle, lsn: u64) -> Option<BTreeSet<String>> {
    let (mut found, mut from) = (BTreeSet::new(), lsn);
    loop {
        let records = store.read_log(from, 1024, 8 << 20).ok()?;
        let Some((last, _)) = records.last() else { return Some(found) };
        from = last + 1;
        let ids = records.iter().filter_map(|(_, bytes)| transaction::request_id(bytes).ok());
        found.extend(ids);
    }
}

impl Audit {
    /// Takes note of a call that will be carried out. One that writes is on the disk when this
    /// returns; so is every one while the disk was seen to take nothing.
    ///
    /// # Errors
    /// When the disk does not take it: the call must be refused.
    pub async fn begin(
        &self,
        event: Event,
        account: AccountId,
        writes_after: Option<u64>,
    ) -> Result<Recording, CannotRecord> {
        let mut recording = Recording { event, account, call: 0 };
        if writes_after.is_none() && !self.is_failing() {
            return Ok(recording);
        }
        let call = self.calls.fetch_add(1, Ordering::Relaxed);
        let (kept, told) = oneshot::channel();
        let entry = Entry::Begun {
            call,
            lsn: writes_after.unwrap_or_default(),
            account: account.number(),
            json: recording.event.to_json(),
        };
        let sent = self.messages.send(Message::Write { entry, kept: Some(kept) }).await;
        sent.map_err(|_| CannotRecord)?;
        told.await.map_err(|_| CannotRecord)?;
        recording.call = call;
        Ok(recording)
    }

    /// Writes a record that is complete. One of a call that nobody proved to have made is left out
    /// if there are too many, unless the journal has its beginning: that would be there for ever.
    pub async fn end(&self, recording: Recording, at: Timestamp) {
        let Recording { event, account, call } = recording;
        if call == 0 && !event.is_proven() && !self.takes_unproven(Instant::now()) {
            return;
        }
        let json = event.to_json();
        let entry = Entry::Ended { call, at_ms: at.ms(), account: account.number(), json };
        if self.messages.send(Message::Write { entry, kept: None }).await.is_ok() {
            self.metrics.audit_records.inc();
        }
    }

    /// Whether a call that nobody proved to have made is recorded: none is while the disk takes
    /// nothing, for they would wait in memory.
    fn takes_unproven(&self, now: Instant) -> bool {
        // A panic under the lock leaves a time.
        let mut unproven = self.unproven.lock().unwrap_or_else(PoisonError::into_inner);
        let after = (*unproven).max(now) + UNPROVEN_EVERY;
        let takes = after <= now + UNPROVEN_EVERY * UNPROVEN_MAX && !self.is_failing();
        if takes {
            *unproven = after;
        } else {
            self.metrics.audit_left_out.inc();
        }
        takes
    }

    /// Puts all records so far into signed files. A removed node may be killed at any time.
    pub(crate) async fn note_removal(&self) {
        self.is_removed.store(true, Ordering::SeqCst);
        let _stopped = self.messages.send(Message::Close).await;
    }

    /// Returns the public half of the key that signs digests. It creates a missing key.
    pub(crate) async fn read_public_key(&self) -> Result<Vec<u8>, AuditError> {
        let key = Arc::clone(&self.signing_key);
        let read = move || key.get_or_create().map(|key| key.public_key().to_vec());
        tokio::task::spawn_blocking(read).await.map_err(AuditError::Task)?.map_err(AuditError::Open)
    }

    /// Whether the disk took nothing the last time.
    pub fn is_failing(&self) -> bool {
        self.failing.load(Ordering::Relaxed)
    }
}

/// Makes files of what the journal holds, signs and removes them.
pub struct Keeper {
    /// `None` while a thread has it.
    trail: Option<Trail>,
    journal: PathBuf,
    /// The segment that is written to: those before it are closed.
    closed: watch::Receiver<u64>,
    settings: AuditSettings,
    store: StoreHandle,
    /// A removed node signs each file at once.
    is_removed: Arc<AtomicBool>,
    metrics: Arc<Metrics>,
}

impl Keeper {
    /// Works until it is told to stop.
    pub async fn run(mut self, stop: Stop) {
        self.work(stop).await;
    }

    /// Turns the whole journal into files, and signs them.
    fn seal(self) -> Result<(), DataDirError> {
        let Some(mut trail) = self.trail else { return Ok(()) };
        write_out(&mut trail, &self.journal, Some(&self.store))?;
        // In a bucket, the last digest also shows when the node stopped.
        if trail.outbox.is_some() {
            trail.digest(clock::wall())?;
        }
        trail.seal(clock::wall())
    }

    async fn work(&mut self, mut stop: Stop) {
        loop {
            let open = *self.closed.borrow_and_update();
            let trail = self.trail.take().expect("it comes back from every thread");
            let (journal, settings) = (self.journal.clone(), self.settings);
            let metrics = Arc::clone(&self.metrics);
            let is_removed = self.is_removed.load(Ordering::SeqCst);
            let turn = tokio::task::spawn_blocking(move || {
                let mut trail = trail;
                let mut kept = keep(&mut trail, &journal, open, settings, &metrics);
                if is_removed && kept.is_ok() {
                    kept = trail.seal(clock::wall());
                }
                (trail, kept)
            });
            // A panic there ends the process.
            let Ok((trail, kept)) = turn.await else { return stop.stopped().await };
            let next = match kept {
                Ok(()) => trail.next_digest(self.settings.digest_every_s, clock::wall()),
                Err(error) => {
                    tracing::warn!(%error, "cannot write the audit files; retrying");
                    RETRY_AFTER
                }
            };
            self.trail = Some(trail);
            tokio::select! {
                () = stop.stopped() => return,
                () = tokio::time::sleep(next) => {}
                Ok(()) = self.closed.changed() => {}
            }
        }
    }
}

/// Turns a journal without a writer into files, including the calls that never ended.
fn write_out(
    trail: &mut Trail,
    journal: &Path,
    store: Option<&StoreHandle>,
) -> Result<(), DataDirError> {
    let (mut last, cut_off) =
        Journal::open(journal, trail.segment()).map_err(io_error("open", journal))?;
    let written = last.append(&complete(cut_off, store)).and_then(|()| last.sync());
    written.map_err(io_error("write", journal))?;
    take_closed(trail, journal, u64::MAX)
}

fn take_closed(trail: &mut Trail, journal: &Path, open: u64) -> Result<(), DataDirError> {
    let segments = journal::segments(journal).map_err(io_error("list", journal))?;
    for number in segments.into_iter().filter(|number| *number < open) {
        trail.take(journal, number)?;
    }
    Ok(())
}

fn keep(
    trail: &mut Trail,
    journal: &Path,
    open: u64,
    settings: AuditSettings,
    metrics: &Metrics,
) -> Result<(), DataDirError> {
    take_closed(trail, journal, open)?;
    let now = clock::wall();
    let is_due = trail.next_digest(settings.digest_every_s, now).is_zero();
    if is_due {
        trail.digest(now)?;
    }
    let is_over = trail.is_over(settings.bytes_max);
    if is_due || is_over {
        // What is over its limit is looked through again only when some more has come.
        let room = if is_over { settings.bytes_max / 16 } else { 0 };
        let size = trail.prune(settings.keep_days, settings.bytes_max - room)?;
        metrics.audit_files.set(size.files);
        metrics.audit_bytes.set(size.bytes);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use aws_api::audit::event::{Asked, Who};
    use identity::RequestContext;

    use super::*;

    fn audit() -> (Audit, mpsc::Receiver<Message>) {
        let (messages, sent) = mpsc::channel(2 * UNPROVEN_MAX as usize);
        let audit = Audit {
            messages,
            calls: AtomicU64::new(1),
            failing: Arc::default(),
            is_removed: Arc::default(),
            unproven: Mutex::new(Instant::now()),
            metrics: Arc::default(),
            directory: PathBuf::new(),
            names: Names::new(1, ""),
            public_key: Vec::new(),
            signing_key: Arc::new(SigningKey::load(Path::new("/nonexistent")).unwrap()),
            searcher: Arc::default(),
            delivery: None,
        };
        (audit, sent)
    }

    fn unproven(call: u64) -> Recording {
        let account = "123456789012".parse().unwrap();
        let asked = Asked {
            event_id: "e",
            request_id: "r",
            account,
            region: "",
            who: &Who::Federated,
            request: &RequestContext::default(),
            at: Timestamp::from_secs(0),
        };
        let event = Event::new(&asked, "sts", "AssumeRoleWithSAML", serde_json::Value::Null);
        Recording { event, account, call }
    }

    #[test]
    fn strangers_have_room_for_so_many_records() {
        let (audit, _sent) = audit();
        let start = Instant::now() + UNPROVEN_EVERY;
        let takes = |after: Duration| audit.takes_unproven(start + after);
        assert_eq!((0..=UNPROVEN_MAX).filter(|_| takes(Duration::ZERO)).count(), 600);
        let later = [UNPROVEN_EVERY - Duration::from_millis(1), UNPROVEN_EVERY, UNPROVEN_EVERY];
        assert_eq!(later.map(takes), [false, true, false]);
        audit.failing.store(true, Ordering::Relaxed);
        assert!(!takes(Duration::from_secs(3600)), "they would wait in memory");
        assert_eq!(audit.metrics.audit_left_out.get(), 4);
    }

    #[tokio::test]
    async fn what_the_journal_knows_of_ends_there() {
        let (audit, mut sent) = audit();
        while audit.takes_unproven(Instant::now()) {}
        audit.end(unproven(0), Timestamp::from_secs(0)).await;
        assert!(sent.try_recv().is_err());
        audit.end(unproven(7), Timestamp::from_secs(0)).await;
        let Ok(Message::Write { entry: Entry::Ended { call, .. }, kept: None }) = sent.try_recv()
        else {
            panic!("it has no end")
        };
        assert_eq!(call, 7);
    }
}
