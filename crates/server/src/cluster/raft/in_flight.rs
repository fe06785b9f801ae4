//! Keeps `AppendEntries` calls running after openraft has given up on them.
//!
//! openraft 0.9 cancels a call after one heartbeat interval and sends it again. On a link with a
//! longer round trip no call would ever finish, and a longer interval would slow every failover.
//! So the retry waits for the reply to the earlier call instead.
//!
//! **Invariants.** A reply is reused only for a request with the same vote and the same previous
//! log id. A leader never rewrites its log, so the two requests agree on every entry that both
//! carry. The reply acknowledges only the entries that were really sent. openraft dates the reply
//! too late by up to one call timeout, so Writ must not use its leader lease for reads.

use std::time::Duration;

use openraft::{
    LogId, Vote,
    raft::{AppendEntriesRequest, AppendEntriesResponse},
};
use tokio::{
    task::{JoinError, JoinSet},
    time::Instant,
};

use super::types::{RaftId, TypeConfig};

type Reply<E> = Result<AppendEntriesResponse<RaftId>, E>;

/// The part of a leader's log that a request carries.
#[derive(Clone, Copy)]
pub(super) struct Span {
    vote: Vote<RaftId>,
    previous: Option<LogId<RaftId>>,
    /// `None` for a heartbeat.
    last: Option<LogId<RaftId>>,
}

impl Span {
    pub(super) fn of(request: &AppendEntriesRequest<TypeConfig>) -> Self {
        let last = request.entries.last().map(|entry| entry.log_id);
        Self { vote: request.vote, previous: request.prev_log_id, last }
    }

    fn is_retry_of(&self, earlier: &Self) -> bool {
        self.vote == earlier.vote
            && self.previous == earlier.previous
            && self.last.is_some() == earlier.last.is_some()
            && self.last >= earlier.last
    }
}

struct Call<E> {
    span: Span,
    sent: Instant,
    /// One task, which ends when the call is dropped.
    task: JoinSet<Reply<E>>,
}

/// The unanswered calls to one node.
pub(super) struct InFlight<E> {
    calls: Vec<Call<E>>,
    keep_for: Duration,
}

impl<E: From<JoinError> + Send + 'static> InFlight<E> {
    pub(super) fn new(keep_for: Duration) -> Self {
        Self { calls: Vec::new(), keep_for }
    }

    /// Returns the reply for `span`, and runs `send` unless an earlier call can give it.
    pub(super) async fn reply(
        &mut self,
        span: Span,
        send: impl Future<Output = Reply<E>> + Send + 'static,
    ) -> Reply<E> {
        self.calls.retain(|call| call.sent.elapsed() < self.keep_for);
        let earlier = self.calls.iter().position(|call| span.is_retry_of(&call.span));
        let at = earlier.unwrap_or_else(|| {
            let mut task = JoinSet::new();
            task.spawn(send);
            self.calls.push(Call { span, sent: Instant::now(), task });
            self.calls.len() - 1
        });
        let reply = self.calls[at].task.join_next().await.expect("a listed call has its task");
        let sent = self.calls[at].span.last;
        if sent.is_some() {
            // The follower's log may have changed, so the replies to other calls are outdated.
            self.calls.clear();
        } else {
            self.calls.swap_remove(at);
        }
        let reply = reply??;
        if reply == AppendEntriesResponse::Success && sent < span.last {
            return Ok(AppendEntriesResponse::PartialSuccess(sent));
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use AppendEntriesResponse::{Conflict, PartialSuccess, Success};
    use openraft::CommittedLeaderId;

    use super::*;

    #[tokio::test]
    async fn retry_is_acknowledged_only_for_the_entries_that_were_sent() {
        assert_eq!(retry(span(1, 4, id(6))).await, Success);
        assert_eq!(retry(span(1, 4, id(9))).await, PartialSuccess(id(6)));
    }

    #[tokio::test]
    async fn different_request_gets_its_own_reply() {
        for other in [span(2, 4, id(6)), span(1, 3, id(6)), span(1, 4, id(5)), span(1, 4, None)] {
            assert_eq!(retry(other).await, Conflict);
        }
    }

    /// Abandons a call for entries 5 and 6 that then succeeds. A new call gets `Conflict`.
    async fn retry(next: Span) -> AppendEntriesResponse<RaftId> {
        let mut calls = InFlight::<JoinError>::new(Duration::MAX);
        let (answer, answered) = tokio::sync::oneshot::channel();
        let first = calls.reply(span(1, 4, id(6)), async { Ok(answered.await.unwrap()) });
        assert!(tokio::time::timeout(Duration::ZERO, first).await.is_err());
        answer.send(Success).unwrap();
        calls.reply(next, async { Ok(Conflict) }).await.unwrap()
    }

    fn span(term: u64, previous: u64, last: Option<LogId<RaftId>>) -> Span {
        Span { vote: Vote::new_committed(term, 1), previous: id(previous), last }
    }

    fn id(index: u64) -> Option<LogId<RaftId>> {
        Some(LogId::new(CommittedLeaderId::new(1, 1), index))
    }
}
