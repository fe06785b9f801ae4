//! The dashboard: entity counts, security findings and the state of replication.

use model::Timestamp;
use serde_json::{Value, json};

use crate::{
    Call, Question, Request, Response, Result,
    iam::access_request,
    report,
    request::{card, items, optional, text},
};

/// The most users for which the dashboard reads the credential report on each visit.
const USERS_MAX: usize = 2_000;
const MFA_REMEDY: &str =
    "With WritSelfService they can add a device. If the account requires MFA, they must.";
const OLD_AFTER_MS: u64 = 90 * 86_400_000;
/// The time before an expiry from which the dashboard names the user, as the lists do.
const SOON_SECS: u64 = 14 * 86_400;

pub(crate) fn show(request: &mut Request<'_>) -> Result {
    let summary = card(request.iam("GetAccountSummary", &[]));
    if summary["error"]["status"] == 403 && request.may("writ:GetOwnAccess", &[]) {
        return Ok(Response::redirect("/console/my-access"));
    }
    let is_small = summary["SummaryMap"]["Users"].as_u64().is_some_and(|it| it <= USERS_MAX as u64);
    let report = is_small.then(|| report::read(request, "", "", USERS_MAX).ok()).flatten();
    // The first row is the root user, which has findings of its own.
    let users = report.as_ref().map(|it| items(&it["rows"]).get(1..).unwrap_or(&[]));
    let data = json!({
        "summary": summary,
        "report": users.map(|users| findings(users, request.now)),
        "states": users.map(|users| states(request, users)).transpose()?,
        "asked": card(access_request::all(request)),
        "mfa": card(request.operation("GetMfaRequirement", &json!({}))),
        "password_policy": card(optional(request.iam("GetAccountPasswordPolicy", &[]))),
        "cluster": card(request.backend.call(Call::GetStatus)),
        "inbox": card(request.backend.call(Call::ListConflicts { marker: "" })),
    });
    Ok(Response::page("dashboard.html", data))
}

/// Returns the users that cannot sign in, or soon cannot, in the form of [`findings`].
fn states(request: &Request<'_>, users: &[Value]) -> Result<Value> {
    let users = Vec::from_iter(users.iter().map(|user| (text(&user["user"]), "")));
    let states = request.ask(Question::UserStates(&users))?;
    let names = |applies: &dyn Fn(&Value) -> bool| -> Value {
        let all = users.iter().zip(items(&states));
        all.filter(|(_, state)| applies(state)).map(|((name, _), _)| *name).collect()
    };
    let with = |sign_in: &str| names(&|state| state["sign_in"] == sign_in);
    let ending = |member: &str| {
        let is_soon = |at| (1..request.now.secs() + SOON_SECS).contains(&at);
        names(&|state| state["is_disabled"] != true && state[member].as_u64().is_some_and(is_soon))
    };
    Ok(json!([
        ["Locked users", with("locked"), "Unlock them if the failed sign-ins were their own."],
        ["Users with an open link", with("invited"), "They have yet to choose a password."],
        ["Users whose link has ended", with("link_ended"), "Send them a new link."],
        ["Passwords at or near their expiry", ending("password_ends"), ""],
        ["API keys at or near their expiry", ending("api_key_ends"), "Replace the key."],
        ["Grants that end within 14 days", ending("grant_ends"), ""],
        ["Disabled users", with("disabled"), "The checks above leave them out."],
    ]))
}

/// Returns each finding with the names of its users, and its remedy.
fn findings(users: &[Value], now: Timestamp) -> Value {
    let is_old = |time: &Value| {
        model::time::parse_instant(text(time)).ok().map(|at| now.since_ms(at) > OLD_AFTER_MS)
    };
    let has_unused_key = |user: &Value| {
        (1..=2).any(|key| {
            let column = |name| &user[format!("access_key_{key}_{name}")];
            let unused = is_old(column("last_used_date")).or(is_old(column("last_rotated")));
            column("active") == "true" && unused == Some(true)
        })
    };
    let names = |applies: &dyn Fn(&Value) -> bool| -> Value {
        users.iter().filter(|user| applies(user)).map(|user| text(&user["user"])).collect()
    };
    let no_mfa = names(&|user| user["password_enabled"] == "true" && user["mfa_active"] != "true");
    let old_password = names(&|user| {
        user["password_enabled"] == "true" && is_old(&user["password_last_changed"]) == Some(true)
    });
    json!([
        ["Console users without MFA", no_mfa, MFA_REMEDY],
        [
            "Users with an access key unused for 90 days",
            names(&has_unused_key),
            "Deactivate the key."
        ],
        ["Users with a password older than 90 days", old_password, "Send them a reset link."],
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_key_is_a_finding_unless_it_was_used_lately() {
        let user = |name, used| {
            json!({
                "user": name,
                "access_key_2_active": "true",
                "access_key_2_last_rotated": "2020-01-01T00:00:00+00:00",
                "access_key_2_last_used_date": used,
            })
        };
        let users = [user("idle", "N/A"), user("busy", "2020-12-01T00:00:00+00:00")];
        let now = Timestamp::parse_iso8601("2021-01-01T00:00:00Z").unwrap();
        assert_eq!(findings(&users, now)[1][1], json!(["idle"]));
    }
}
