//! The control plane of a read replica that is outside Raft, and gets its state from the writers.
//!
//! **Invariants.** A view is on disk before any task sees it, and never replaces a later one. It is
//! stored as Raft's snapshot without members, and deletes the log of the former learner.

use std::{
    collections::BTreeMap,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use store::Op;
use tokio::sync::{Mutex, watch};
use wire::v1;

use super::{
    ControlMachine, ControlPlane, Metrics,
    disk::{Disk, set},
    log::{COMMITTED, PURGED},
    machine::{Published, SNAPSHOT, Stored},
    types::{LogId, Membership, SnapshotMeta, log_id},
};

pub(super) struct Follower<M> {
    pub(super) disk: Disk,
    pub(super) published: Published<M>,
    is_on: AtomicBool,
    turn: Mutex<()>,
    /// The report of each connected writer.
    pub(super) reports: watch::Sender<BTreeMap<u32, v1::RaftReport>>,
    /// The voters of the newest report, which outlive its stream.
    voters: watch::Sender<Vec<u32>>,
    pub(super) failure: watch::Sender<Option<String>>,
}

impl<M> Follower<M> {
    pub(super) fn new(disk: Disk, published: Published<M>) -> Self {
        let (is_on, turn, reports, voters, failure) = Default::default();
        Self { disk, published, is_on, turn, reports, voters, failure }
    }

    pub(super) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::SeqCst)
    }

    /// Returns the report of a writer that has a working leader, or else any.
    pub(super) fn report(&self) -> Option<v1::RaftReport> {
        self.reports.borrow().values().max_by_key(|it| (!it.is_stalled, it.term)).cloned()
    }

    pub(super) fn metrics(&self) -> Metrics {
        let (report, applied) = (self.report().unwrap_or_default(), self.published.position());
        let index = applied.map_or(0, |log_id| log_id.index);
        Metrics {
            leader: Some(report.leader).filter(|leader| *leader != 0),
            term: report.term.max(applied.map_or(0, |log_id| log_id.leader_id.term)),
            voters: self.voters.borrow().clone(),
            learners: Vec::new(),
            last_index: index,
            applied_index: index,
            running: self.failure.borrow().is_none(),
        }
    }
}

impl<M: ControlMachine> ControlPlane<M> {
    /// Whether this node gets its state from the writers, and runs no Raft.
    pub(crate) fn is_follower(&self) -> bool {
        self.follower.is_on()
    }

    /// Returns the last applied entry with the state after it.
    pub(crate) fn position(&self) -> (v1::LogPosition, Arc<M>) {
        let (last, state) = self.follower.published.indexed.borrow().clone();
        let position = last.map(|LogId { leader_id, index }| v1::LogPosition {
            term: leader_id.term,
            leader: leader_id.node_id,
            index,
        });
        (position.unwrap_or_default(), state)
    }

    /// Returns Raft as this writer sees it.
    pub(crate) fn report(&self) -> v1::RaftReport {
        let Metrics { leader, term, voters, .. } = self.metrics();
        let (leader, is_stalled) = (leader.unwrap_or_default(), self.is_stalled());
        v1::RaftReport { leader, term, voters, is_stalled }
    }

    /// Records a writer's report, or the end of its stream.
    pub(crate) fn note_report(&self, writer: u32, report: Option<v1::RaftReport>) {
        self.follower.reports.send_modify(|reports| match report {
            Some(report) => drop(reports.insert(writer, report)),
            None => drop(reports.remove(&writer)),
        });
        if let Some(report) = self.follower.report() {
            self.follower.voters.send_replace(report.voters);
        }
    }

    pub(super) async fn leave_raft(&self) {
        if !self.follower.is_on.swap(true, Ordering::SeqCst) {
            self.stop_raft().await;
        }
    }

    /// Takes a view, unless the current one is later. `replaces` decides between two views of one
    /// position. A failure of the disk ends [`Self::stopped`].
    pub(crate) async fn follow(
        self: Arc<Self>,
        position: v1::LogPosition,
        view: M,
        replaces: impl FnOnce(&M) -> bool + Send + 'static,
    ) {
        // A stream that ends must not interrupt the step from the disk to the tasks.
        let step = tokio::spawn(async move {
            let _turn = self.follower.turn.lock().await;
            let is_first = !self.is_follower();
            self.leave_raft().await;
            let (index, current) = self.applied();
            if (position.index > index
                || position.index == index && (is_first || replaces(&current)))
                && let Err(error) = self.save(position, view).await
            {
                self.follower.failure.send_replace(Some(error.to_string()));
            }
        });
        let _panic_ends_the_process = step.await;
    }

    async fn save(&self, position: v1::LogPosition, view: M) -> io::Result<()> {
        let v1::LogPosition { term, leader, index } = position;
        let log_id = log_id(term, leader, index);
        let meta =
            SnapshotMeta { last_log_id: Some(log_id), last_membership: Membership::default() };
        let changes = vec![
            Op::RaftTruncate { from: 0 },
            set(SNAPSHOT, &Stored { meta, state: view.snapshot() })?,
            set(PURGED, &log_id)?,
            set(COMMITTED, &Some(log_id))?,
        ];
        self.follower.disk.commit(changes).await?;
        self.follower.published.send(Some(log_id), view);
        Ok(())
    }
}
