//! Lists the recently deleted entities, and brings them back after a preview.

use serde_json::Value;

use crate::{
    Call, Change, Deletions, Failure, Page, PlannedCall, Question, Request, Response, Result,
    request::{items, text},
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("deleted", |request| {
            let marker = request.fields.get("Marker");
            Ok(Response::page("iam/deleted.html", request.ask(Question::Deleted { marker })?))
        }),
        Page::interactive("deleted/undelete", undelete),
    ]
}

fn undelete(request: &mut Request<'_>) -> Result {
    let fields = &request.fields;
    let since = fields.get("since");
    let as_time = |_| model::time::parse(since, request.now).map(model::Timestamp::ms);
    let since_ms = fields.has("since").then(|| since.parse().or_else(as_time)).transpose();
    let chosen = Deletions {
        id: fields.get("id"),
        author: fields.get("author"),
        since_ms: since_ms.map_err(|_| Failure::new(400, "The time is not valid."))?.unwrap_or(0),
        force: fields.get("force") == "true",
        plan: fields.get("plan"),
        without_all_writers: fields.has("without_all_writers"),
    };
    let page = || {
        let mut preview = request.ask(Question::Undelete(chosen))?;
        let calls: Vec<_> = items(&preview["due"]).iter().map(planned_call).collect();
        if !calls.is_empty() {
            preview["access"] = request.preview(Change::Calls(&calls));
        }
        Ok(Response::page("iam/undelete.html", preview))
    };
    if !request.posted {
        return page();
    }
    match request.backend.call(Call::Undelete(chosen)) {
        Ok(_) => Ok(Response::redirect("/console/deleted")
            .with_notice("Undeleted. A user stays disabled until you enable it.")),
        Err(failure) => page().map(|page: Response| page.with_failure(&failure)).or(Err(failure)),
    }
}

fn planned_call(step: &Value) -> PlannedCall {
    let linked: Vec<_> = items(&step["linked_ids"]).iter().map(text).collect();
    let parameters =
        vec![format!("Id={}", text(&step["id"])), format!("LinkedIds={}", linked.join(","))];
    PlannedCall { action: "writ:Undelete".to_owned(), parameters }
}
