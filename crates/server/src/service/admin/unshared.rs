//! Lists and resubmits the writes that a writer's removal would lose.

use crdt::NodeId;
use identity::resolution::{ConflictEntity, Review, ReviewedWrite};
use serde_json::json;
use wire::v1;

use super::{check_writer, members::REMOVE_NODE};
use crate::{
    cluster::membership::unshared,
    service::{
        Call, Error,
        call::{Operation, Permission, WRIT},
    },
};

pub(crate) async fn list(
    call: Call,
    request: v1::ListUnsharedWritesRequest,
) -> Result<v1::ListUnsharedWritesReply, Error> {
    call.authorize(&Permission::Cluster(REMOVE_NODE), "").await?;
    let cluster = &call.guard.cluster;
    check_writer(cluster)?;
    let list = unshared::read(cluster, NodeId(request.node)).await.map_err(Error::precondition)?;
    let Some(list) = list else { return Ok(v1::ListUnsharedWritesReply::default()) };
    let mut writes: Vec<v1::UnsharedWrite> = cluster.core.peek(|node| {
        list.transactions.iter().map(|one| describe(node.identity().review(one))).collect()
    })?;
    writes.sort_by_key(|write| !write.revokes);
    let (replica, is_archived) = (list.replica.map_or(0, |it| it.0), list.replica.is_none());
    Ok(v1::ListUnsharedWritesReply {
        replica,
        count: list.count,
        id: list.id(),
        writes,
        is_archived,
    })
}

pub(crate) async fn resubmit(
    call: Call,
    v1::ResubmitWritesRequest { node, id }: v1::ResubmitWritesRequest,
) -> Result<v1::ResubmitWritesReply, Error> {
    let parameters = json!({ "node": node, "id": format!("{id:.64}") });
    let operation =
        Operation::new(WRIT, "ResubmitWrites", Permission::Cluster(REMOVE_NODE), parameters);
    let body = move |call: Call| async move {
        check_writer(&call.guard.cluster)?;
        let applied = unshared::resubmit(&call.guard.cluster, NodeId(node), &id).await;
        applied.map(|()| v1::ResubmitWritesReply {}).map_err(Error::precondition)
    };
    call.change(operation, body).await
}

fn describe(review: Review) -> v1::UnsharedWrite {
    let revokes = unshared::revokes(&review);
    let Review { author, author_arn, at, action, writes, .. } = review;
    let change = |ReviewedWrite { entity, field, value, document }: &ReviewedWrite| {
        let ConflictEntity { noun, name, arn, id: _ } = entity;
        // This node has no ARN for an entity that the listed writes create.
        let arn = if arn.is_empty() { "new" } else { arn };
        format!("{noun} {name} ({arn}), {field}: {}", document.as_ref().unwrap_or(value))
    };
    v1::UnsharedWrite {
        revokes,
        at_ms: at.ms(),
        action,
        author: author_arn.unwrap_or_else(|| author.to_string()),
        changes: writes.iter().map(change).collect(),
    }
}
