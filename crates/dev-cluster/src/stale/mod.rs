//! Finds stale answers: those that a write, acknowledged before the call, would have changed.
//!
//! The endpoints hand each call to the [`Observer`]. A background task evaluates it again at
//! throwaway copies of a node. `docs/design/stale-answers.md` explains the method.
//!
//! **Invariants.** No call runs twice in the cluster. The task takes calls in the order of their
//! start, so it knows the reply to every earlier write.

mod answer;
mod call;
mod entities;
mod history;
mod judge;
mod polls;
mod remedy;
mod report;
mod timeline;

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use crdt::VersionVector;
use http::response::Parts;
use server::{
    api::aws::TOKEN,
    commands::dev_support::{
        REQUEST_ID,
        orders::{NodeState, Order, Vector},
    },
    runtime::shutdown::{self, Stopper},
};
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    task::JoinSet,
    time::timeout,
};

pub(super) use self::{
    answer::{Kind, is_denial},
    call::{Call, Class},
    report::Report,
};
use self::{history::Collector, judge::Judge};
use super::{Place, nodes::Nodes};

/// The calls that may wait for their comparison. Further calls wait at the endpoint.
const JOBS_MAX: usize = 1024;
/// Longer than any wait of a prefix.
const REPLY_WITHIN: Duration = Duration::from_secs(30);
/// A repeated call waits this long for the comparison of its earlier attempts.
const POLL_WITHIN: Duration = Duration::from_secs(10);
/// The task reads the logs this often, so that no node trims a record first.
const COLLECT_EVERY: Duration = Duration::from_secs(1);

pub(super) struct Observer {
    nodes: Arc<Nodes>,
    collector: Arc<Collector>,
    jobs: mpsc::Sender<Job>,
    /// The number of calls with each fingerprint.
    attempts: Mutex<BTreeMap<u64, usize>>,
    stopper: Stopper,
    task: Mutex<JoinSet<()>>,
}

enum Job {
    Call(Box<Call>, Place, oneshot::Receiver<Replied>),
    /// The next call has this fingerprint.
    Poll(u64, oneshot::Sender<()>),
    /// A subcommand's result, and whether it changed a fault.
    Command(Instant, String, bool),
    Mark(Instant, String),
    Note(String),
    Report(oneshot::Sender<Report>),
}

/// A call whose reply is outstanding.
pub(super) struct Watched<'a> {
    nodes: &'a Nodes,
    place: Place,
    before: Option<NodeState>,
    sender: oneshot::Sender<Replied>,
}

/// A node's reply, and its state around the call.
struct Replied {
    status: u16,
    body: Bytes,
    request_id: String,
    token: String,
    at: Instant,
    before: Option<NodeState>,
    after: Option<VersionVector>,
}

impl Observer {
    pub(super) fn start(nodes: Arc<Nodes>) -> Arc<Self> {
        let collector = Arc::new(Collector::new(nodes.clone()));
        let ((jobs, queue), (stopper, mut stop)) = (mpsc::channel(JOBS_MAX), shutdown::pair());
        let (mut judge, mut task) = (Judge::new(nodes.clone(), collector.clone()), JoinSet::new());
        task.spawn(async move {
            tokio::select! {
                () = stop.stopped() => {}
                () = work(&mut judge, queue) => {}
            }
            judge.stop().await;
        });
        let (attempts, task) = (Mutex::default(), Mutex::new(task));
        Arc::new(Self { nodes, collector, jobs, attempts, stopper, task })
    }

    /// Precedes the choice of a node. It ends an endless lag if the call polls.
    pub(super) async fn await_poll(&self, call: &Call) {
        if call.class == Class::Other || !self.nodes.faults().is_endless {
            return;
        }
        let mut attempts = self.attempts.lock().await;
        let count = *attempts.entry(call.fingerprint).and_modify(|count| *count += 1).or_insert(1);
        drop(attempts);
        if count > polls::ATTEMPTS {
            let (sender, delivered) = oneshot::channel();
            let _stopped = self.jobs.send(Job::Poll(call.fingerprint, sender)).await.is_err();
            let _late = timeout(POLL_WITHIN, delivered).await;
        }
    }

    /// Precedes the sending of a call to a node.
    pub(super) async fn begin(&self, call: Call, place: Place) -> Watched<'_> {
        let (sender, reply) = oneshot::channel();
        let _stopped = self.jobs.send(Job::Call(Box::new(call), place, reply)).await.is_err();
        let before = self.nodes.ask(&place, &Order::State).await.ok().flatten();
        Watched { nodes: &self.nodes, place, before, sender }
    }

    /// Shows a subcommand's result on the timeline.
    pub(super) fn note_command(&self, text: &str, is_fault: bool) {
        let _full = self.jobs.try_send(Job::Command(Instant::now(), text.to_owned(), is_fault));
    }

    /// Names the calls from now on.
    pub(super) async fn mark(&self, name: &str) {
        let _stopped =
            self.jobs.send(Job::Mark(Instant::now(), answer::shorten(name))).await.is_err();
    }

    /// Adds a line to the report's summary.
    pub(super) fn note(&self, text: String) {
        let _full = self.jobs.try_send(Job::Note(text));
    }

    /// Reads the writers' new transactions.
    pub(super) async fn collect(&self) {
        self.collector.collect(Instant::now()).await;
    }

    /// Returns the report, once all calls so far are compared.
    pub(super) async fn report(&self) -> Result<Report, &'static str> {
        let (sender, report) = oneshot::channel();
        let _stopped = self.jobs.send(Job::Report(sender)).await.is_err();
        report.await.map_err(|_| "the comparison of answers has failed")
    }

    pub(super) async fn stop(&self) {
        self.stopper.stop();
        self.task.lock().await.join_next().await;
    }
}

impl Watched<'_> {
    /// Precedes the sending of the reply to the client.
    pub(super) async fn end(self, head: &Parts, body: Bytes) {
        let Self { nodes, place, before, sender } = self;
        let after =
            nodes.ask::<Vector>(&place, &Order::Position).await.ok().flatten().map(Into::into);
        let [request_id, token] = [REQUEST_ID, TOKEN].map(|name| {
            head.headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or_default().to_owned()
        });
        let (status, at) = (head.status.as_u16(), Instant::now());
        drop(sender.send(Replied { status, body, request_id, token, at, before, after }));
    }
}

async fn work(judge: &mut Judge, mut queue: mpsc::Receiver<Job>) {
    loop {
        match timeout(COLLECT_EVERY, queue.recv()).await {
            Ok(Some(Job::Call(call, place, reply))) => {
                let reply = timeout(REPLY_WITHIN, reply).await.ok().and_then(Result::ok);
                judge.judge(&call, place, reply).await;
            }
            Ok(Some(Job::Poll(fingerprint, delivered))) => {
                judge.end_lag_for(fingerprint).await;
                drop(delivered);
            }
            Ok(Some(Job::Command(at, text, is_fault))) => {
                judge.polls.add_command();
                judge.report.add_command(at, text, is_fault);
            }
            Ok(Some(Job::Mark(at, name))) => judge.report.add_mark(at, name),
            Ok(Some(Job::Note(text))) => judge.report.add_note(text),
            Ok(Some(Job::Report(sender))) => drop(sender.send(judge.report.clone())),
            Ok(None) => return,
            Err(_) => judge.update_history(Instant::now()).await,
        }
    }
}
