//! The operations on conflicts in their protobuf form.

use identity::{
    ConflictEvent,
    resolution::{Change, Conflict, ConflictEntity, ResolutionOption, Side},
};
use wire::v1::{
    self,
    conflict_event::{Changed, changed},
};

use crate::service::{Call, Error};

pub(crate) async fn list(
    call: Call,
    v1::ListConflictsRequest { max_items, marker, consistency_token }: v1::ListConflictsRequest,
) -> Result<v1::ListConflictsReply, Error> {
    let (listing, consistency_token) =
        super::list(call, max_items, &marker, &consistency_token).await?;
    Ok(v1::ListConflictsReply {
        conflicts: listing.items.into_iter().map(wire_conflict).collect(),
        marker: listing.next.unwrap_or_default(),
        consistency_token,
    })
}

pub(crate) async fn show(
    call: Call,
    v1::ShowConflictRequest { id, consistency_token }: v1::ShowConflictRequest,
) -> Result<v1::ShowConflictReply, Error> {
    let (found, consistency_token) = super::show(call, &id, &consistency_token).await?;
    Ok(v1::ShowConflictReply { conflict: Some(wire_conflict(found)), consistency_token })
}

pub(crate) async fn resolve(
    call: Call,
    v1::ResolveConflictRequest { id, choice, consistency_token }: v1::ResolveConflictRequest,
) -> Result<v1::ResolveConflictReply, Error> {
    let consistency_token = super::resolve(call, &id, &choice, consistency_token).await?;
    Ok(v1::ResolveConflictReply { consistency_token })
}

pub(crate) fn changed(ConflictEvent { account: _, id, kind, change }: ConflictEvent) -> Changed {
    let change = match change {
        Change::Appeared => changed::Change::Appeared,
        Change::Gone => changed::Change::Gone,
    };
    Changed { id: id.to_string(), kind: kind.word().to_owned(), change: change.into() }
}

fn wire_conflict(conflict: Conflict) -> v1::Conflict {
    let Conflict { id, cause, kind, entity, field, sides, withheld, ways_out } = conflict;
    let ConflictEntity { noun, name, arn, id: unique_id } = entity;
    v1::Conflict {
        id: id.to_string(),
        kind: kind.word().to_owned(),
        cause_id: cause.to_string(),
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
    let value = side.label();
    let Side {
        node,
        seq,
        author,
        author_arn,
        person,
        credential,
        at,
        action,
        call,
        value: _,
        document,
        doubt,
        is_removal: _,
        is_before,
        is_secret_known,
    } = side;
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
        call,
        person,
        doubt: doubt.unwrap_or_default(),
        is_before,
        is_secret_known,
    }
}

fn wire_way(ResolutionOption { choice, actions }: ResolutionOption) -> v1::WayOut {
    v1::WayOut { choice: choice.map(|choice| choice.to_string()).unwrap_or_default(), actions }
}
