//! The services `Access`, `Conflicts` and `Propagation`, which have streams. `operations` takes
//! their unary calls before they get here.
//!
//! **Invariants.** The last event of a wait is its outcome. A disconnection cancels a stream.

use std::sync::Arc;

use rpc::v1::{
    access_server::Access, conflicts_server::Conflicts, propagation_server::Propagation,
};
use tonic::{Request, Status};
use wire::{
    Message as _,
    v1::{self, conflict_event::Event as ConflictEvent, wait_event::Event as WaitEvent},
};

use super::{Guard, Reply, events::Events, serve};
use crate::service::{
    Error,
    access::findings,
    conflicts::{Watch, Watched, messages as conflicts},
    dispatch::Dispatcher,
    replies::Room,
    waits,
};

/// The most findings in one reply, which keeps it below the clients' size limit.
const FINDINGS_PER_REPLY_MAX: usize = 100;

pub(super) struct ClientStreams {
    pub(super) guard: Arc<Guard>,
}

pub(super) struct Findings {
    pub(super) guard: Arc<Guard>,
    pub(super) dispatcher: Arc<Dispatcher>,
}

#[tonic::async_trait]
impl Access for Findings {
    type ListFindingsStream = Events<v1::ListFindingsReply>;

    async fn list_findings(
        &self,
        request: Request<v1::ListFindingsRequest>,
    ) -> Reply<Self::ListFindingsStream> {
        serve(&self.guard, "ListFindings", request, |call, message| async move {
            let account = call.account();
            let whole = findings::list(call, message).await?;
            let room = account.map(|it| self.dispatcher.replies.room(it, whole.encoded_len()));
            Ok(in_parts(whole, room.transpose().map_err(Error::throttled)?))
        })
        .await
    }
}

#[tonic::async_trait]
impl Conflicts for ClientStreams {
    type WatchConflictsStream = Events<v1::ConflictEvent>;

    async fn watch_conflicts(
        &self,
        request: Request<v1::WatchConflictsRequest>,
    ) -> Reply<Self::WatchConflictsStream> {
        serve(&self.guard, "WatchConflicts", request, |call, _| async move {
            Watch::start(call).await.map(conflict_events)
        })
        .await
    }
}

#[tonic::async_trait]
impl Propagation for ClientStreams {
    type WaitForPropagationStream = Events<v1::WaitEvent>;

    async fn wait_for_propagation(
        &self,
        request: Request<v1::WaitRequest>,
    ) -> Reply<Self::WaitForPropagationStream> {
        serve(&self.guard, "WaitForPropagation", request, |call, message| async move {
            waits::begin(call, &message).await.map(wait_events)
        })
        .await
    }
}

/// Sends the findings first, and the other fields in a last reply.
fn in_parts(mut whole: v1::ListFindingsReply, room: Option<Room>) -> Events<v1::ListFindingsReply> {
    Events::spawn(|replies| async move {
        for part in std::mem::take(&mut whole.findings).chunks(FINDINGS_PER_REPLY_MAX) {
            let part = v1::ListFindingsReply { findings: part.to_vec(), ..Default::default() };
            if replies.send(Ok(part)).await.is_err() {
                return;
            }
        }
        drop(replies.send(Ok(whole)).await);
        // The queue is empty once the client has taken every part.
        drop((replies.reserve_many(replies.max_capacity()).await, room));
    })
}

fn conflict_events(mut watch: Watch) -> Events<v1::ConflictEvent> {
    Events::spawn(|events| async move {
        let mut event = ConflictEvent::Listening(v1::conflict_event::Listening {});
        while events.send(Ok(v1::ConflictEvent { event: Some(event) })).await.is_ok() {
            event = match watch.next().await {
                Ok(Watched::Changed(event)) => ConflictEvent::Changed(conflicts::changed(event)),
                Ok(Watched::Missed(count)) => ConflictEvent::Missed(count),
                Err(error) => return drop(events.send(Err(error.into())).await),
            };
        }
    })
}

fn wait_events(wait: waits::Begun) -> Events<v1::WaitEvent> {
    Events::spawn(|events| async move {
        let message = |event| v1::WaitEvent { event: Some(event) };
        let outcome =
            wait.finish(|nodes| events.send(Ok(message(WaitEvent::Progress(nodes))))).await;
        let last = outcome.map(WaitEvent::Outcome).map(message).map_err(Status::from);
        let _disconnected = events.send(last).await;
    })
}
