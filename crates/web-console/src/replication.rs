//! The cluster, the propagation of the last change, and the conflict inbox.

use crate::{Call, Page, Request, Response, Result};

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
    let page = || show(request, "conflict.html", Call::ShowConflict { id });
    if !request.posted {
        return page();
    }
    match request.backend.call(Call::ResolveConflict { id, choice }) {
        Ok(_) => Ok(Response::redirect("/console/conflicts").with_notice("Conflict resolved.")),
        Err(failure) => page().map(|page| page.with_failure(&failure)).or(Err(failure)),
    }
}

fn show(request: &Request<'_>, template: &'static str, call: Call<'_>) -> Result {
    Ok(Response::page(template, request.backend.call(call)?))
}
