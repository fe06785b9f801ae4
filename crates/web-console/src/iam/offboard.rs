//! Off-boarding: disables a user, then shows the nodes that enforce it and the secrets left behind.

use serde_json::json;

use super::{USER, user};
use crate::{
    Call, Page, Question, Request, Response, Result,
    request::{card, text},
    url,
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        USER.form("Off-board user", "UpdateUser", "")
            .destructive(
                "The user's password, keys and sessions stop working. The user keeps its groups \
                 and policies, so you can enable it again.",
            )
            .load(|request| Ok(json!({ "created": created(request) })))
            .submit(|_, request| {
                let user @ (_, name) = USER.subject(request);
                let token = request.backend.call(Call::DisableUser { name })?;
                let parameters = [user, ("token", text(&token))];
                Ok(Response::redirect(url("/console/users/offboard/status", &parameters)))
            })
            .at("users/offboard"),
        Page::view("users/offboard/status", status),
    ]
}

fn status(request: &mut Request<'_>) -> Result {
    let progress = card(request.ask(Question::Progress { token: request.fields.get("token") }));
    // The page's script asks each second, and needs only the progress.
    if request.fields.has("poll") {
        return Ok(Response::page("iam/offboarded.html", json!({ "progress": progress })));
    }
    let user = request.forward("GetUser", &["UserName"]).map(|reply| reply["User"].clone());
    let is_enabled = user.as_ref().is_ok_and(|user| !user::is_disabled(request, user));
    let data = json!({
        "progress": progress,
        "user": user.ok(),
        "is_enabled": is_enabled,
        "created": created(request),
    });
    Ok(Response::page("iam/offboarded.html", data))
}

fn created(request: &Request<'_>) -> serde_json::Value {
    card(request.ask(Question::CreatedCredentials { user: request.fields.get("UserName") }))
}
