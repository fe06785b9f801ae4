//! Answers from the latest state, for clients that carry no tokens: this node asks every other
//! writer what it has, and waits until it has that as well.
//!
//! Nobody remembers whom a client asked before. Such a memory would have to be asked for at every
//! writer, too; all that it could spare this node is to wait for others' writes, which takes
//! milliseconds. Calls that come at once share the questions, so that many of them, or a writer
//! that does not answer, cost no more than one at a time.
//!
//! **Invariants.** What any writer had answered with before a request came is here when it is
//! answered. No writer is left out: who cannot be asked is named.
//!
//! **Must not know:** what the request is.

mod reports;

use std::time::Duration;

use crdt::{VersionVector, advance};
use node::Node;
use thiserror::Error;
use tokio::{
    sync::Mutex,
    time::{Instant, timeout, timeout_at},
};
use tonic::Status;
use wire::{
    transaction::{decode_vector, encode_vector},
    v1,
};

use self::reports::Reports;
use crate::{
    cluster::Cluster,
    engine::handle::{Core, NotReached, Stopping},
};

/// The time after which the sequencer asks the writers itself. A report needs one way of a link.
const REPORTS_WITHIN: Duration = Duration::from_millis(500);

/// Why this node's state may not be the latest.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NotLatest {
    /// They may have what this node does not know of.
    #[error("not every writer could be asked for the latest changes: {0}")]
    Writers(String),
    /// There is more than this node has.
    #[error(transparent)]
    NotReached(#[from] NotReached),
}

impl From<Stopping> for NotLatest {
    fn from(error: Stopping) -> Self {
        Self::NotReached(error.into())
    }
}

/// What the other writers have, and the epoch of the roster that names them; else who says nothing.
type Asked = Result<Result<(u64, Vec<v1::LatestReply>), String>, Stopping>;

/// What the writers said last, and when they were asked.
#[derive(Default)]
pub struct ReadBarrier {
    last: Mutex<Option<(Instant, Asked)>>,
    pub(crate) reports: Reports,
}

impl ReadBarrier {
    /// What they say to a question that is put after this was called, by whoever puts it.
    async fn or_ask<F: Future<Output = Asked>>(&self, ask: impl FnOnce() -> F) -> Asked {
        let called = Instant::now();
        let mut last = self.last.lock().await;
        if let Some((at, asked)) = &*last
            && *at > called
        {
            return asked.clone();
        }
        let at = Instant::now();
        let asked = ask().await;
        *last = Some((at, asked.clone()));
        asked
    }
}

/// Waits until this node has all that any writer had when this was called.
///
/// # Errors
/// When a writer cannot be asked, or this node does not get there within `limit`.
pub async fn reached(cluster: &Cluster, limit: Duration) -> Result<(), NotLatest> {
    covers_all(&cluster.core, limit, || ask_writers(cluster)).await
}

/// As [`reached`], for a call that another writer has announced with this ticket.
pub(crate) async fn reached_since(
    cluster: &Cluster,
    ticket: &v1::Ticket,
    limit: Duration,
) -> Result<(), NotLatest> {
    let reported = || async {
        let (epoch, writers) = cluster.writers.others(cluster)?;
        let writers: Vec<_> = writers.into_iter().map(|((node, _), _)| node).collect();
        match timeout(REPORTS_WITHIN, cluster.read_barrier.reports.of(&writers, ticket)).await {
            Ok(latest) => Ok(Ok((epoch, latest))),
            Err(_) => ask_writers(cluster).await,
        }
    };
    covers_all(&cluster.core, limit, reported).await
}

async fn ask_writers(cluster: &Cluster) -> Asked {
    let within = cluster.control.call_timeout();
    let ask = || {
        cluster.writers.ask_all(cluster, move |mut writer| async move {
            let answer = timeout(within, writer.latest(v1::LatestRequest {})).await;
            answer.unwrap_or_else(|_| Err(Status::deadline_exceeded("it does not answer")))
        })
    };
    cluster.read_barrier.or_ask(ask).await
}

/// Returns this writer's answer to a barrier.
pub(crate) fn latest(node: &Node) -> Result<v1::LatestReply, &'static str> {
    // Its log may have lost its end.
    if node.fenced().is_some() {
        return Err("it lost its own writes and must be removed");
    }
    // It may have known of a writer that the caller does not know.
    if node.control().cluster_id().is_empty() {
        return Err("it has just started, and does not know the members yet");
    }
    // No answer has left before this covered it.
    let durable = Some(encode_vector(node.durable()));
    Ok(v1::LatestReply { durable, epoch: node.control().shared_epoch() })
}

async fn covers_all<F>(core: &Core, limit: Duration, ask: impl Fn() -> F) -> Result<(), NotLatest>
where
    F: Future<Output = Asked>,
{
    let deadline = Instant::now() + limit;
    loop {
        let (epoch, latest) = ask().await?.map_err(NotLatest::Writers)?;
        let mut all = VersionVector::new();
        let dots = latest.iter().filter_map(|latest| latest.durable.as_ref());
        dots.flat_map(decode_vector).for_each(|dot| advance(&mut all, dot));
        core.covers(&all, deadline.saturating_duration_since(Instant::now())).await?;
        // A writer that this node does not know yet was admitted by one that it asked.
        let newest = latest.iter().map(|latest| latest.epoch).max().unwrap_or_default();
        if newest <= epoch {
            return Ok(());
        }
        let roster = core.until(|node| node.control().epoch() >= newest);
        match timeout_at(deadline, roster).await {
            Ok(known) => known?,
            Err(_) => return Err(NotLatest::Writers("a writer may be unknown here".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;
    use crate::engine::handle::tests::{start, with_silent_writer, write};

    /// What a writer says that has so many transactions of node 1.
    fn says(seq: u64, epoch: u64) -> v1::LatestReply {
        let durable = v1::VersionVector { dots: vec![v1::Dot { node: 1, seq }] };
        v1::LatestReply { durable: Some(durable), epoch }
    }

    #[tokio::test]
    async fn what_any_writer_has_is_waited_for() {
        let running = start().await;
        let core = &running.core;
        let ask = async || Ok(Ok((9, vec![says(1, 9), says(2, 8), says(0, 9)])));
        let reached = async {
            covers_all(core, Duration::from_secs(60), ask).await.unwrap();
            core.peek(|node| node.applied_lsn()).unwrap()
        };
        let writes = async {
            write(core, "a").await;
            write(core, "b").await;
        };
        let (applied, ()) = tokio::join!(reached, writes);
        assert_eq!(applied, 2);
        let behind = covers_all(core, Duration::ZERO, async || Ok(Ok((9, vec![says(5, 9)])))).await;
        let lag = NotReached::Behind { lag: 3, waited_ms: 0 };
        assert_eq!(behind, Err(NotLatest::NotReached(lag)));
    }

    #[tokio::test]
    async fn who_comes_while_others_ask_shares_the_next_questions() {
        let (last, rounds) = (ReadBarrier::default(), RefCell::new(0));
        let ask = || async {
            *rounds.borrow_mut() += 1;
            tokio::task::yield_now().await;
            Ok(Ok((*rounds.borrow(), Vec::new())))
        };
        let (first, second, third) =
            tokio::join!(last.or_ask(ask), last.or_ask(ask), last.or_ask(ask));
        let by = [first, second, third].map(|asked| asked.unwrap().unwrap().0);
        assert_eq!(by, [1, 2, 2], "what was asked before a call tells nothing of its past");
    }

    #[tokio::test]
    async fn a_writer_that_others_know_of_is_asked_as_well() {
        let running = start().await;
        let core = &running.core;
        let newest = 3;
        let asked = RefCell::new(Vec::new());
        let ask = async || {
            let epoch = core.peek(|node| node.control().epoch())?;
            asked.borrow_mut().push(epoch);
            Ok(Ok((epoch, vec![says(0, newest)])))
        };
        let short = covers_all(core, Duration::ZERO, &ask).await;
        assert!(matches!(short, Err(NotLatest::Writers(_))), "{short:?}");
        let joins = async { core.input(with_silent_writer()).await.unwrap() };
        let (reached, ()) = tokio::join!(covers_all(core, Duration::from_secs(60), &ask), joins);
        assert_eq!(reached, Ok(()));
        let asked = asked.into_inner();
        assert_eq!((asked.len(), asked.last()), (3, Some(&newest)), "{asked:?}");
    }
}
