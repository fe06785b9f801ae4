//! Requests for a group: asking, approving, denying and cancelling.
//!
//! **Invariants.** A decision's page describes the stored request, never its link's parameters.

use serde_json::{Value, json};

use super::{GROUP, USER, grant::DURATIONS};
use crate::{
    Call, Change, Failure, Grant, GrantStep, Page, Request, Response, Result,
    form::{Control, Form, Options, options},
    request::{items, name_in, text},
};

/// The most policies and roles in the description of a group.
const PARTS_MAX: usize = 3;

pub(super) fn pages() -> Vec<Page> {
    let decision = |title, notice| Form::new(title, "", notice).load(describe);
    let with_comment = |form: Form| {
        form.input("comment", "Comment", Control::Text).hint("Optional. The requester sees it.")
    };
    vec![
        Page::view("requests", |request| {
            Ok(Response::page("iam/requests.html", all(request)?).with("skip", request.skipped()))
        }),
        Form::new("Request access", "", "Request sent.")
            .lead("Ask to join a group for a limited time. Another person has a day to approve it.")
            .input("GroupName", "Group", Control::Select(groups))
            .input("duration", "Duration", Control::Select(durations_to_ask))
            .hint("It counts from the approval.")
            .input("reason", "Reason", Control::Text)
            .hint("For the approver and the audit trail, such as a ticket number.")
            .load(|request| {
                request.prefill("duration", 3600);
                Ok(Value::Null)
            })
            .submit(ask)
            .at("requests/new"),
        with_comment(
            decision("Approve request", "Request approved.")
                .lead("The user joins the group now, by a grant in your name that ends by itself.")
                .input("duration", "Duration", Control::Select(durations_to_approve))
                .hint("You can approve less time than the user asked for."),
        )
        .load(describe_with_preview)
        .submit(|form, request| decide(form, request, "ApproveAccessRequest"))
        .at("requests/approve"),
        with_comment(decision("Deny request", "Request denied."))
            .destructive("The user's access stays as it is. The user can ask again.")
            .submit(|form, request| decide(form, request, "DenyAccessRequest"))
            .at("requests/deny"),
        decision("Withdraw request", "Request cancelled.")
            .lead("Nobody can approve it afterwards. You can ask again.")
            .submit(|form, request| decide(form, request, "CancelAccessRequest"))
            .at("requests/cancel"),
        decision("End access", "The access has ended.")
            .destructive("The user leaves the group now. Sessions that depend on it end too.")
            .submit(end)
            .at("requests/end"),
        Page::view("requests/show", |request| {
            Ok(Response::page("iam/request.html", describe(request)?))
        }),
    ]
}

/// Returns the `requests` that the principal may see.
pub(crate) fn all(request: &Request<'_>) -> Result<Value> {
    request.operation("ListAccessRequests", &json!({}))
}

/// Returns a duration in its largest whole unit, such as `90 minutes`.
pub(crate) fn in_words(seconds: u64) -> String {
    let units = [(86_400, "day"), (3_600, "hour"), (60, "minute")];
    let whole = units.into_iter().find(|(length, _)| seconds.is_multiple_of(*length));
    let (length, unit) = whole.unwrap_or((1, "second"));
    format!("{} {unit}{}", seconds / length, if seconds == length { "" } else { "s" })
}

fn groups(request: &Request<'_>) -> Result<Options> {
    let own = request.operation("GetOwnAccess", &json!({}))?;
    let mut groups = Vec::from_iter(items(&own["requestable_groups"]).iter().map(|name| {
        let group = items(&own["groups"]).iter().find(|it| it["name"] == *name);
        (group.is_some_and(|it| it["is_privileged"] == true), text(name), group.map(summary))
    }));
    groups.sort();
    let first = if groups.is_empty() { "No group is open to you" } else { "Choose a group" };
    let mut all = options(&[("", first)]);
    all.extend(
        groups
            .into_iter()
            .map(|(_, name, about)| (name.to_owned(), about.unwrap_or(name.to_owned()))),
    );
    Ok(all)
}

/// Describes a group by its first policies and roles.
pub(crate) fn summary(group: &Value) -> String {
    let roles = items(&group["roles"]).iter().map(|name| format!("role {}", text(name)));
    let mut parts =
        Vec::from_iter(roles.chain(items(&group["policies"]).iter().map(|it| text(it).to_owned())));
    if parts.len() > PARTS_MAX {
        parts.splice(PARTS_MAX.., ["more".to_owned()]);
    }
    let parts = if parts.is_empty() { "no policy".to_owned() } else { parts.join(", ") };
    let power = if group["is_privileged"] == true { " (can change access)" } else { "" };
    format!("{}: {parts}{power}", text(&group["name"]))
}

fn durations_to_ask(request: &Request<'_>) -> Result<Options> {
    Ok(super::grant::permitted(request, &DURATIONS[1..]))
}

/// Returns the requested duration and the shorter ones, as far as the principal may grant them.
fn durations_to_approve(request: &Request<'_>) -> Result<Options> {
    let found = find(request)?;
    let (asked, group) = (found["duration_seconds"].as_u64().unwrap_or(0), text(&found["group"]));
    let usual = DURATIONS.iter().rev().filter_map(|(seconds, _)| seconds.parse().ok());
    let shorter = usual.chain([300, 60]).filter(|seconds| *seconds < asked);
    let all = [asked].into_iter().chain(shorter).map(|it| (it.to_string(), in_words(it)));
    let may = |it: &str| request.may("AddUserToGroup", &[(GROUP.key, group), ("duration", it)]);
    Ok(all.filter(|(seconds, _)| may(seconds)).collect())
}

fn ask(form: &Form, request: &mut Request<'_>) -> Result {
    let required = |name| {
        let value = Some(request.fields.get(name).trim()).filter(|value| !value.is_empty());
        value.ok_or_else(|| Failure::in_field(name, "The value is required."))
    };
    let (group, reason) = (required(GROUP.key)?, required("reason")?);
    let asked = json!({ "group": group, "duration_seconds": request.seconds()?, "reason": reason });
    request.operation("RequestAccess", &asked).map(|_| form.done(request))
}

fn end(form: &Form, request: &mut Request<'_>) -> Result {
    let found = find(request)?;
    let [user, group] = ["user", "group"].map(|name| name_in(text(&found[name])));
    let (holder, access) = ((USER.key, user), (GROUP.key, group));
    let grant = Grant { step: GrantStep::End, holder, access, seconds: 0, reason: "" };
    request.backend.call(Call::Grant(grant)).map(|_| form.done(request))
}

fn decide(form: &Form, request: &Request<'_>, operation: &str) -> Result {
    let [id, comment] = ["id", "comment"].map(|name| request.fields.get(name).trim());
    let decision = json!({ "id": id, "comment": comment, "duration_seconds": request.seconds()? });
    request.operation(operation, &decision).map(|_| form.done(request))
}

fn find(request: &Request<'_>) -> Result<Value> {
    let id = request.fields.get("id");
    let reply = request.operation("ListAccessRequests", &json!({ "id": id }))?;
    let found = items(&reply["requests"]).first().filter(|_| !id.is_empty()).cloned();
    found.ok_or_else(|| Failure::new(404, "The link names no request that you may see."))
}

fn describe(request: &mut Request<'_>) -> Result<Value> {
    let found = find(request)?;
    let has_grant = found["grant_ends_ms"].as_u64().is_some_and(|ms| ms > 0);
    let obstacle = match (request.path.ends_with("/cancel"), found["is_own"] == true) {
        _ if request.path.ends_with("/end") && has_grant => "",
        _ if request.path.ends_with("/end") => "This request has no active grant.",
        _ if found["status"] != "pending" => "This request is not pending any more.",
        (true, false) => "Only the requester can withdraw a request.",
        (false, true) => "You cannot decide your own request. Another person must do that.",
        (false, false) if found["may_decide"] != true => "You may not grant this group.",
        _ => "",
    };
    let filter = json!({ "id": found["id"], "with_details": true });
    let details = request.operation("ListAccessRequests", &filter)?["details"].take();
    Ok(json!({ "asked": found, "details": details, "obstacle": obstacle }))
}

fn describe_with_preview(request: &mut Request<'_>) -> Result<Value> {
    let mut page = describe(request)?;
    if page["obstacle"] == "" && request.may("writ:ComparePrincipalAccess", &[]) {
        let asked = &page["asked"];
        page["access"] = request.preview(Change::Grant(Grant {
            step: GrantStep::Create,
            holder: (USER.key, name_in(text(&asked["user"]))),
            access: (GROUP.key, name_in(text(&asked["group"]))),
            seconds: asked["duration_seconds"].as_u64().unwrap_or(0),
            reason: "",
        }));
    }
    Ok(page)
}
