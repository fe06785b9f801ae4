//! The pages that search an account's policies: its findings, and the principals with an access.

use serde_json::json;

use crate::{Question, Request, Response, Result};

pub(crate) fn findings(request: &mut Request<'_>) -> Result {
    let answer = request.ask(Question::Findings)?;
    Ok(Response::page("findings.html", answer).with("skip", request.skipped()))
}

pub(crate) fn who_can(request: &mut Request<'_>) -> Result {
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
