//! Serves the console's pages on the causes of conflicts.

use serde_json::{Value, json};
use web_console::{Decision, Failure};
use wire::v1;

use super::views;
use crate::service::{Call, conflicts::causes};

/// The conflicts on one page of a preview.
const ITEMS: u32 = 500;

pub(super) async fn list(call: Call) -> Result<Value, Failure> {
    let reply = causes::list(call, v1::ListConflictCausesRequest::default()).await?;
    let causes = Value::from_iter(reply.causes.iter().map(cause));
    Ok(json!({ "causes": causes, "marker": reply.marker }))
}

pub(super) async fn preview(
    call: Call,
    asked: Decision<'_>,
    marker: &str,
) -> Result<Value, Failure> {
    let v1::ResolveConflictCauseRequest { id, decision, preview_token, selection } =
        request(asked)?;
    let request = v1::PreviewConflictCauseRequest {
        id,
        decision: decision.clone(),
        max_items: ITEMS,
        marker: marker.to_owned(),
        preview_token,
        selection,
        consistency_token: String::new(),
    };
    let (reply, effects) = causes::preview_with_effects(call, request).await?;
    let access = effects.map(|effects| match effects {
        Ok(effects) => views::effects(effects),
        Err(error) => json!({ "error": Failure::from(error).to_json() }),
    });
    let v1::PreviewWarnings { returning_count, returning, undone_count, undone } =
        reply.warnings.unwrap_or_default();
    Ok(json!({
        "returning_count": returning_count, "returning": returning,
        "undone_count": undone_count, "undone": undone,
        "cause": reply.cause.as_ref().map(cause), "decision": decision, "rows": items(reply.items),
        "marker": reply.marker, "preview": reply.preview_token, "access": access,
    }))
}

/// Returns the outcome and its consistency token.
pub(super) async fn resolve(call: Call, asked: Decision<'_>) -> Result<(Value, String), Failure> {
    let v1::ResolveConflictCauseReply { resolved_count, open_count, open, consistency_token } =
        causes::resolve(call, request(asked)?).await?;
    let outcome =
        json!({ "resolved_count": resolved_count, "open_count": open_count, "rows": items(open) });
    Ok((outcome, consistency_token))
}

fn request(
    Decision { id, decision, author, session, node, preview }: Decision<'_>,
) -> Result<v1::ResolveConflictCauseRequest, Failure> {
    let node = (!node.is_empty()).then(|| node.parse()).transpose();
    let selection = v1::CallSelection {
        author: author.to_owned(),
        session_name: session.to_owned(),
        node: node.map_err(|_| Failure::new(400, "The node must be a number."))?,
        account_id: String::new(),
    };
    let [id, decision, preview_token] = [id, decision, preview].map(str::to_owned);
    Ok(v1::ResolveConflictCauseRequest { id, decision, preview_token, selection: Some(selection) })
}

fn cause(cause: &v1::ConflictCause) -> Value {
    let call = |it: &v1::CauseCall| {
        let author = if it.assumed_by.is_empty() { &it.author } else { &it.assumed_by };
        json!({
            "node": it.node, "call": it.call, "person": it.person, "at": it.at_ms / 1000,
            "count": it.count, "author": author, "session": it.session_name,
            "targets": it.targets, "target_count": it.target_count,
        })
    };
    let calls = |calls: &[v1::CauseCall]| Value::from_iter(calls.iter().map(call));
    json!({
        "id": cause.id, "kind": cause.kind, "changes": calls(&cause.changes),
        "doubted_calls": calls(&cause.doubted_calls),
        "doubted_call_count": cause.doubted_call_count, "conflict_count": cause.conflict_count,
        "withholding_count": cause.withholding_count,
    })
}

fn items(mut items: Vec<v1::PlannedResolution>) -> Value {
    items.sort_by(|a, b| (&a.arn, &a.name, &a.field).cmp(&(&b.arn, &b.name, &b.field)));
    let item = |item: &v1::PlannedResolution| {
        json!({
            "id": item.id, "noun": item.noun, "name": item.name, "arn": item.arn,
            "field": item.field, "result": item.result, "document": item.document,
            "actions": item.actions, "obstacle": item.obstacle,
            "secret_known_to": item.secret_known_to, "also_removes": item.also_removes,
        })
    };
    items.iter().map(item).collect()
}
