//! The `Conflicts` service, and the messages that describe a conflict.

use std::sync::Arc;

use identity::{
    ConflictEvent,
    merge::conflict::{Change, Conflict, ConflictEntity, ResolutionOption, Side},
};
use rpc::v1::conflicts_server::Conflicts;
use tonic::Request;
use wire::v1::{
    self,
    conflict_event::{Changed, Event, Listening, changed},
};

use super::{Guard, Reply, events::Events, serve};
use crate::service::conflicts::{self, Watch, Watched};

/// The service.
pub struct ConflictInbox {
    guard: Arc<Guard>,
}

impl ConflictInbox {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>) -> Self {
        Self { guard }
    }
}

#[tonic::async_trait]
impl Conflicts for ConflictInbox {
    type WatchConflictsStream = Events<v1::ConflictEvent>;

    async fn list_conflicts(
        &self,
        request: Request<v1::ListConflictsRequest>,
    ) -> Reply<v1::ListConflictsReply> {
        serve(&self.guard, "ListConflicts", request, |call, message| async move {
            let v1::ListConflictsRequest { max_items, marker, consistency_token } = message;
            let (listing, consistency_token) =
                conflicts::list(call, max_items, &marker, &consistency_token).await?;
            Ok(v1::ListConflictsReply {
                conflicts: listing.items.into_iter().map(wire_conflict).collect(),
                marker: listing.next.unwrap_or_default(),
                consistency_token,
            })
        })
        .await
    }

    async fn show_conflict(
        &self,
        request: Request<v1::ShowConflictRequest>,
    ) -> Reply<v1::ShowConflictReply> {
        serve(&self.guard, "ShowConflict", request, |call, message| async move {
            let (found, consistency_token) =
                conflicts::show(call, &message.id, &message.consistency_token).await?;
            Ok(v1::ShowConflictReply { conflict: Some(wire_conflict(found)), consistency_token })
        })
        .await
    }

    async fn resolve_conflict(
        &self,
        request: Request<v1::ResolveConflictRequest>,
    ) -> Reply<v1::ResolveConflictReply> {
        serve(&self.guard, "ResolveConflict", request, |call, message| async move {
            let v1::ResolveConflictRequest { id, choice, consistency_token } = message;
            let resolved = conflicts::resolve(call, &id, &choice, consistency_token);
            Ok(v1::ResolveConflictReply { consistency_token: resolved.await? })
        })
        .await
    }

    async fn watch_conflicts(
        &self,
        request: Request<v1::WatchConflictsRequest>,
    ) -> Reply<Self::WatchConflictsStream> {
        serve(&self.guard, "WatchConflicts", request, |call, _| async move {
            Watch::start(call).await.map(report)
        })
        .await
    }
}

fn report(mut watch: Watch) -> Events<v1::ConflictEvent> {
    Events::spawn(|events| async move {
        let mut event = Event::Listening(Listening {});
        while events.send(Ok(v1::ConflictEvent { event: Some(event) })).await.is_ok() {
            event = match watch.next().await {
                Ok(Watched::Changed(event)) => Event::Changed(changed(event)),
                Ok(Watched::Missed(count)) => Event::Missed(count),
                Err(error) => return drop(events.send(Err(error.into())).await),
            };
        }
    })
}

fn changed(ConflictEvent { account: _, id, kind, change }: ConflictEvent) -> Changed {
    let change = match change {
        Change::Appeared => changed::Change::Appeared,
        Change::Gone => changed::Change::Gone,
    };
    Changed { id: id.to_string(), kind: kind.word().to_owned(), change: change.into() }
}

fn wire_conflict(conflict: Conflict) -> v1::Conflict {
    let Conflict { id, kind, entity, field, sides, withheld, ways_out } = conflict;
    let ConflictEntity { noun, name, arn, id: unique_id } = entity;
    v1::Conflict {
        id: id.to_string(),
        kind: kind.word().to_owned(),
        has_preview: kind.has_preview(),
        noun: noun.to_owned(),
        name,
        arn,
        unique_id: unique_id.to_string(),
        field,
        sides: sides.into_iter().map(wire_side).collect(),
        withheld: withheld.to_owned(),
        ways_out: ways_out.into_iter().map(wire_way).collect(),
    }
}

fn wire_side(side: Side) -> v1::ConflictSide {
    let Side { node, seq, author, author_arn, credential, at, action, value, document } = side;
    v1::ConflictSide {
        node: node.0,
        seq,
        author: author.to_string(),
        author_arn: author_arn.unwrap_or_default(),
        credential,
        at_ms: at.ms(),
        action,
        value,
        document,
    }
}

fn wire_way(ResolutionOption { choice, actions }: ResolutionOption) -> v1::WayOut {
    v1::WayOut { choice: choice.map(|choice| choice.to_string()).unwrap_or_default(), actions }
}
