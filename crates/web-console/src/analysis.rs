//! The pages that search an account's policies: its findings, and the principals with an access.

use serde_json::{Value, json};

use crate::{
    Call, Failure, Page, Question, Request, Response, Result,
    form::{Control, Form, options},
    request::{card, items},
};

const DURATIONS: [(&str, &str); 4] =
    [("604800", "7 days"), ("2592000", "30 days"), ("7776000", "90 days"), ("31536000", "1 year")];

pub(crate) fn pages() -> Vec<Page> {
    let form = |title, notice| Form::new(title, "", notice).about(&["finding"]).load(finding);
    vec![
        Page::view("findings", findings),
        form("Accept finding", "Finding accepted.")
            .lead("The finding returns when the time is over, or when its cause changes.")
            .input("reason", "Reason", Control::Text)
            .input("duration", "Duration", Control::Select(|_| Ok(options(&DURATIONS))))
            .submit(accept)
            .at("findings/accept"),
        form("Reopen finding", "Finding reopened.")
            .lead("The acceptance ends now.")
            .submit(|form, request| {
                let id = request.fields.get("finding");
                request.backend.call(Call::ReopenFinding { id }).map(|_| form.done(request))
            })
            .at("findings/reopen"),
        Page::view("who-can", who_can),
    ]
}

fn findings(request: &mut Request<'_>) -> Result {
    let answer = request.ask(Question::Findings)?;
    Ok(Response::page("findings.html", answer).with("skip", request.skipped()))
}

/// Searches again, so that a link cannot describe one finding and accept another.
fn finding(request: &mut Request<'_>) -> Result<Value> {
    Ok(json!({ "finding": card(search(request).map(|found| json!({ "found": found }))) }))
}

fn search(request: &Request<'_>) -> Result<Option<Value>> {
    let id = request.fields.get("finding").trim().to_ascii_lowercase();
    let answer = request.ask(Question::Findings)?;
    Ok(items(&answer["found"]).iter().find(|it| it["id"] == id).cloned())
}

fn accept(form: &Form, request: &mut Request<'_>) -> Result {
    let [id, reason, duration] =
        ["finding", "reason", "duration"].map(|name| request.fields.get(name).trim());
    if reason.is_empty() {
        return Err(Failure::in_field("reason", "The value is required."));
    }
    let seconds = duration.parse().map_err(|_| Failure::in_field("duration", "Choose one."))?;
    // The same fault would return under the same id, and the acceptance would hide it.
    if search(request)?.is_none() {
        return Err(Failure::new(
            409,
            "This finding is gone or has changed. Nothing was accepted.",
        ));
    }
    request.backend.call(Call::AcceptFinding { id, reason, seconds }).map(|_| form.done(request))
}

fn who_can(request: &mut Request<'_>) -> Result {
    if !request.fields.has("resource") {
        request.prefill("resource", "*");
    }
    let [action, resource, marker] =
        ["action", "resource", "Marker"].map(|name| request.fields.get(name).trim());
    let page = Response::page("who_can.html", json!({}));
    if action.is_empty() {
        return Ok(page);
    }
    Ok(match request.ask(Question::WhoCan { action, resource, marker }) {
        Ok(answer) => page.with("answer", answer),
        Err(failure) => page.with_failure(&failure),
    })
}
