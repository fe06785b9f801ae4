//! The cluster, the propagation of the last change, and the conflict inbox.

use serde_json::{Value, json};

use crate::{
    Call, Change, Page, Request, Response, Result,
    request::{items, text},
};

pub(crate) fn pages() -> Vec<Page> {
    vec![
        Page::view("cluster", |request| show(request, "cluster.html", Call::GetStatus)),
        Page::view("propagation", |request| show(request, "propagation.html", Call::Propagation)),
        Page::view("conflicts", |request| {
            let marker = request.fields.get("Marker");
            show(request, "conflicts.html", Call::ListConflicts { marker })
        }),
        Page::interactive("conflicts/show", conflict),
    ]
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
