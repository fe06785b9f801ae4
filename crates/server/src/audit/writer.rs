//! The task that owns the journal: what comes together is written together, and synced once.
//!
//! **Invariants.** Who begins a call goes on only once that is on the disk. What ended waits for
//! more of its kind, but never longer than `GATHER_WITHIN`, and is on the disk `SYNC_WITHIN` later.
//! While the disk takes nothing no call begins, and what was answered by then is kept until it
//! does. It is tried again in turns, also if nobody calls: who is told that a node is not ready
//! sends it nothing.
//!
//! **Must not know:** what a record says.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep_until},
};

use super::{
    AuditError,
    journal::{Entry, Journal},
};
use crate::observability::metrics::Metrics;

/// Messages that are taken together, at most.
const BATCH_MAX: usize = 256;
/// How long what nobody waits for may wait for more to be written with: a turn at the disk costs
/// more than making a record does.
const GATHER_WITHIN: Duration = Duration::from_millis(10);
/// When what nobody waits for is on the disk.
const SYNC_WITHIN: Duration = Duration::from_secs(1);
/// When a disk that took nothing is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Bytes of a segment. A file of the trail is read as a whole.
const SEGMENT_BYTES_MAX: u64 = 16 << 20;

/// What the task is sent.
#[derive(Debug)]
pub(super) enum Message {
    /// To be written; `kept` is told once it is on the disk, and dropped if it cannot be.
    Write { entry: Entry, kept: Option<oneshot::Sender<()>> },
    /// Closes the segment at once.
    Close,
    /// Nothing more comes.
    Stop,
}

/// The task.
pub(super) struct Writer {
    /// `None` while a thread has it.
    journal: Option<Journal>,
    messages: mpsc::Receiver<Message>,
    /// Written next, or again.
    waiting: Vec<Entry>,
    /// Who waits for that.
    asked: Vec<oneshot::Sender<()>>,
    /// The segment that is written to.
    segment: watch::Sender<u64>,
    failing: Arc<AtomicBool>,
    metrics: Arc<Metrics>,
    file_every: Duration,
    /// When what is written must be synced.
    sync_at: Option<Instant>,
    /// When the segment must be closed.
    close_at: Option<Instant>,
}

/// What one turn at the disk came to.
struct Written {
    journal: Journal,
    written: io::Result<()>,
    synced: io::Result<()>,
}

impl Writer {
    /// Over a journal that was opened.
    pub(super) fn new(
        journal: Journal,
        messages: mpsc::Receiver<Message>,
        segment: watch::Sender<u64>,
        failing: Arc<AtomicBool>,
        metrics: Arc<Metrics>,
        file_every: Duration,
    ) -> Self {
        segment.send_replace(journal.number());
        Self {
            journal: Some(journal),
            messages,
            waiting: Vec::new(),
            asked: Vec::new(),
            segment,
            failing,
            metrics,
            file_every,
            sync_at: None,
            close_at: None,
        }
    }

    /// Writes until it is told to stop.
    ///
    /// # Errors
    /// When what was written may never be on the disk.
    pub(super) async fn run(mut self) -> Result<(), AuditError> {
        loop {
            let goes_on = self.gather().await;
            self.write(goes_on).await.map_err(AuditError::Write)?;
            if !goes_on {
                return Ok(());
            }
        }
    }

    /// Takes what there is, or waits until something is due. Whether more may come.
    async fn gather(&mut self) -> bool {
        let mut due = self.due(Instant::now());
        let mut batch = Vec::new();
        loop {
            let wait = async {
                match due {
                    Some(due) => sleep_until(due).await,
                    None => std::future::pending().await,
                }
            };
            let count = tokio::select! {
                count = self.messages.recv_many(&mut batch, BATCH_MAX) => count,
                () = wait => return true,
            };
            for message in batch.drain(..) {
                match message {
                    Message::Stop => return false,
                    Message::Close => self.close_at = Some(Instant::now()),
                    Message::Write { entry, kept } => {
                        self.waiting.push(entry);
                        self.asked.extend(kept);
                    }
                }
            }
            // Without any nobody is left who could send one.
            if count == 0 || !self.asked.is_empty() || self.waiting.len() >= BATCH_MAX {
                return count > 0;
            }
            let gathered = Instant::now() + GATHER_WITHIN;
            due = Some(due.map_or(gathered, |due| due.min(gathered)));
        }
    }

    /// When there is something to do if nothing is sent. Whatever else is due waits for a disk that
    /// takes nothing.
    fn due(&self, now: Instant) -> Option<Instant> {
        if self.is_failing() {
            return Some(now + RETRY_AFTER);
        }
        [self.sync_at, self.close_at].into_iter().flatten().min()
    }

    fn is_failing(&self) -> bool {
        self.failing.load(Ordering::Relaxed)
    }

    async fn write(&mut self, goes_on: bool) -> io::Result<()> {
        let mut journal = self.journal.take().expect("it comes back from every thread");
        let entries = std::mem::take(&mut self.waiting);
        let is_trial = entries.is_empty() && self.is_failing();
        let now = Instant::now();
        let sync = !self.asked.is_empty() || !goes_on || self.sync_at.is_some_and(|at| at <= now);
        let asked = std::mem::take(&mut self.asked);
        let (turn, entries) = tokio::task::spawn_blocking(move || {
            let written = if is_trial { journal.try_out() } else { journal.append(&entries) };
            let synced = if sync { journal.sync() } else { Ok(()) };
            // Waking the callers from this thread saves each write a turn of the task.
            for kept in asked.into_iter().filter(|_| written.is_ok() && synced.is_ok()) {
                let _gone = kept.send(());
            }
            (Written { journal, written, synced }, entries)
        })
        .await
        .map_err(io::Error::other)?;
        let Written { journal, written, synced } = turn;
        let has_records = entries.iter().any(|entry| matches!(entry, Entry::Ended { .. }));
        self.journal = Some(journal);
        synced?;
        let was_failing = self.failing.swap(written.is_err(), Ordering::Relaxed);
        self.metrics.audit_failing.set(i64::from(written.is_err()));
        if let Err(error) = written {
            if !was_failing {
                tracing::error!(%error, "calls cannot be recorded, and are refused");
            }
            // Who began is refused: nothing becomes of the call.
            let ended = |entry: &Entry| matches!(entry, Entry::Ended { .. });
            self.waiting = entries.into_iter().filter(ended).collect();
            return Ok(());
        }
        self.close_in_time(has_records).await
    }

    /// Notes what is due when, and closes the segment if that is.
    async fn close_in_time(&mut self, has_records: bool) -> io::Result<()> {
        let mut journal = self.journal.take().expect("it comes back from every thread");
        let now = Instant::now();
        self.sync_at = match (journal.is_synced(), self.sync_at) {
            (true, _) => None,
            (false, at) => at.filter(|at| *at > now).or(Some(now + SYNC_WITHIN)),
        };
        if has_records && self.close_at.is_none() {
            self.close_at = Some(now + self.file_every);
        }
        let full = journal.length() >= SEGMENT_BYTES_MAX;
        if full || self.close_at.is_some_and(|at| at <= now) {
            let turn = tokio::task::spawn_blocking(move || {
                let closed = journal.rotate();
                (journal, closed)
            });
            let closed;
            (journal, closed) = turn.await.map_err(io::Error::other)?;
            match closed {
                Ok(()) => (self.close_at, self.sync_at) = (None, None),
                Err(error) => {
                    tracing::warn!(%error, "cannot close an audit journal segment");
                    self.close_at = Some(now + RETRY_AFTER);
                }
            }
            self.segment.send_replace(journal.number());
        }
        self.journal = Some(journal);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::audit::journal::{read, segments};

    fn writer(directory: &Path) -> (Writer, mpsc::Sender<Message>) {
        let (journal, _) = Journal::open(directory, 0).unwrap();
        let (sender, messages) = mpsc::channel(4 * BATCH_MAX);
        let (segment, _) = watch::channel(0);
        let (failing, metrics) = (Arc::default(), Arc::default());
        (Writer::new(journal, messages, segment, failing, metrics, Duration::ZERO), sender)
    }

    fn entry(number: usize) -> Entry {
        let (call, json) = (number as u64 % 2, number.to_string());
        Entry::Ended { call, at_ms: 0, account: 1, json }
    }

    #[tokio::test]
    async fn a_disk_that_takes_nothing_is_tried_in_turns_and_loses_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let (mut writer, _sender) = writer(directory.path());
        writer.waiting = vec![entry(1)];
        writer.file_every = Duration::from_millis(1);
        writer.write(true).await.unwrap();
        assert!(writer.sync_at.is_some() && writer.close_at.is_some());
        writer.journal.as_mut().unwrap().refuse(true);
        writer.waiting = vec![entry(2)];
        let (kept, mut is_kept) = oneshot::channel();
        writer.asked = vec![kept];
        // What was due before comes after the disk's next turn, be there records that wait or not.
        let late = Instant::now() + SYNC_WITHIN;
        for waiting in [vec![entry(2)], Vec::new()] {
            writer.write(true).await.unwrap();
            assert!(writer.is_failing() && is_kept.try_recv().is_err());
            assert_eq!(writer.due(late), Some(late + RETRY_AFTER));
            assert_eq!(std::mem::take(&mut writer.waiting), waiting);
        }
        writer.journal.as_mut().unwrap().refuse(false);
        writer.write(true).await.unwrap();
        assert!(!writer.is_failing(), "nobody has to call for that");
        writer.waiting = vec![entry(2)];
        writer.write(false).await.unwrap();
        let all = segments(directory.path()).unwrap();
        let found = all.into_iter().map(|number| read(directory.path(), number).unwrap());
        let found: Vec<_> = found.inspect(|segment| assert_eq!(segment.rest, 0)).collect();
        assert!(found.into_iter().flat_map(|segment| segment.entries).eq([entry(1), entry(2)]));
    }

    #[tokio::test]
    async fn what_nobody_waits_for_is_written_together() {
        let directory = tempfile::tempdir().unwrap();
        let (mut writer, sender) = writer(directory.path());
        let message = |kept| Message::Write { entry: entry(1), kept };
        let send = async {
            sender.send(message(None)).await.unwrap();
            tokio::task::yield_now().await;
            sender.send(message(None)).await.unwrap();
        };
        assert!(tokio::join!(writer.gather(), send).0);
        assert_eq!(std::mem::take(&mut writer.waiting).len(), 2);
        sender.try_send(message(Some(oneshot::channel().0))).unwrap();
        tokio::select! {
            biased;
            goes_on = writer.gather() => assert!(goes_on),
            () = std::future::ready(()) => panic!("who waits does not wait for others"),
        }
    }

    #[tokio::test]
    async fn all_that_is_sent_is_written_once_and_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let (writer, sender) = writer(directory.path());
        let mut told = Vec::new();
        for number in 0..3 * BATCH_MAX + 1 {
            let (kept, is_kept) = oneshot::channel();
            sender.try_send(Message::Write { entry: entry(number), kept: Some(kept) }).unwrap();
            told.push(is_kept);
        }
        sender.try_send(Message::Stop).unwrap();
        writer.run().await.unwrap();
        let all = segments(directory.path()).unwrap();
        let found = all.into_iter().flat_map(|n| read(directory.path(), n).unwrap().entries);
        assert!(found.eq((0..told.len()).map(entry)));
        for is_kept in told {
            is_kept.await.unwrap();
        }
    }
}
