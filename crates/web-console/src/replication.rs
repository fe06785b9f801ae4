//! The cluster, the propagation of the last change, and the conflict inbox.

use serde_json::{Value, json};

use crate::{
    Call, Change, Decision, Page, Request, Response, Result,
    request::{card, items, text},
};

pub(crate) fn pages() -> Vec<Page> {
    vec![
        Page::view("cluster", |request| show(request, "cluster.html", Call::GetStatus)),
        Page::view("propagation", |request| show(request, "propagation.html", Call::Propagation)),
        Page::view("conflicts", |request| {
            let marker = request.fields.get("Marker");
            let mut inbox = request.backend.call(Call::ListConflicts { marker })?;
            inbox["groups"] = card(request.backend.call(Call::ListConflictCauses));
            Ok(Response::page("conflicts.html", inbox))
        }),
        Page::interactive("conflicts/show", conflict),
        Page::interactive("conflicts/cause", cause),
    ]
}

/// Previews one decision about a group of conflicts, and applies it to the previewed ones.
fn cause(request: &mut Request<'_>) -> Result {
    let [id, decision, author, session, node, preview, marker] =
        ["id", "decision", "author", "session", "node", "preview", "Marker"]
            .map(|name| request.fields.get(name).trim());
    let decision = Decision { id, decision, author, session, node, preview };
    if !request.posted {
        return show(request, "cause.html", Call::PreviewConflictCause(decision, marker));
    }
    let outcome = request.backend.call(Call::ResolveConflictCause(decision))?;
    if outcome["open_count"] != 0 || outcome["resolved_count"] == 0 {
        return Ok(Response::page("cause_left.html", outcome));
    }
    Ok(Response::redirect("/console/conflicts").with_notice("Conflicts resolved."))
}

fn conflict(request: &mut Request<'_>) -> Result {
    let (id, choice) = (request.fields.get("id"), request.fields.get("choice"));
    let page = || {
        let mut conflict = request.backend.call(Call::ShowConflict { id })?;
        conflict["previews"] = previews(request, id, &conflict);
        Ok(Response::page("conflict.html", conflict))
    };
    if !request.posted {
        return page();
    }
    match request.backend.call(Call::ResolveConflict { id, choice }) {
        Ok(_) => Ok(Response::redirect("/console/conflicts").with_notice("Conflict resolved.")),
        Err(failure) => page().map(|page: Response| page.with_failure(&failure)).or(Err(failure)),
    }
}

/// Returns the access that each choice would give and take.
fn previews(request: &Request<'_>, id: &str, conflict: &Value) -> Value {
    let choices = items(&conflict["options"]).iter().map(|option| text(&option["choice"]));
    let choices = choices.filter(|choice| conflict["has_preview"] == true && !choice.is_empty());
    let preview = |choice| {
        let access = request.preview(Change::Resolution { id, choice });
        json!({ "choice": choice, "access": access })
    };
    choices.map(preview).collect()
}

fn show(request: &Request<'_>, template: &'static str, call: Call<'_>) -> Result {
    Ok(Response::page(template, request.backend.call(call)?))
}
