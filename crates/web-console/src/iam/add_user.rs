//! The "Add user" wizard. Its state travels in the form, so any node can serve any step.
//!
//! **Invariants.** A browser may cache the steps, so they hold a custom password only encrypted.

use model::{Entropy, GroupName, UserName};
use serde_json::{Value, json};

use super::{
    GROUP, Kind, POLICY, USER, picker, sign_in,
    steps::{Steps, blame},
};
use crate::{
    Call, Failure, Request, Response, Result, credentials, rehearsal, request::text, spreadsheet,
    url,
};

const CHANGE_PASSWORD: &str = "arn:aws:iam::aws:policy/IAMUserChangePassword";
const SELF_SERVICE: &str = "arn:aws:iam::aws:policy/WritSelfService";
/// The field of the encrypted custom password.
const SEALED: &str = "sealed_password";
const USER_NAME_CHARS_MAX: usize = 64;
/// 64 characters, without those that look alike.
const ALPHABET: &[u8; 64] = b"ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789!#%*+_-";
const GENERATED_CHARS: usize = 20;

pub(super) fn respond(request: &mut Request<'_>) -> Result {
    if !request.has_input() {
        // A link must not preselect permissions or a password.
        request.fields = crate::Fields::default();
        request.prefill("password_type", "link");
        request.prefill("self_service", true);
        request.prefill("reset", true);
    }
    carry_password(request)?;
    let step = if request.posted { request.step().0.to_owned() } else { String::new() };
    let (outcome, on_failure) = match step.as_str() {
        "permissions" => (check_details(request).map(|()| show(request, "groups")), "details"),
        "create-group" => (create_group(request), "new-group"),
        "create" => (create_user(request), "review"),
        "groups" | "policies" | "new-group" | "review" => return Ok(show(request, &step)),
        _ => return Ok(show(request, "details")),
    };
    Ok(outcome.unwrap_or_else(|failure| {
        let in_details = ["UserName", "Password"].contains(&failure.field.as_str());
        if failure.field == "Password" {
            request.fields.remove(SEALED);
        }
        show(request, if in_details { "details" } else { on_failure }).with_failure(&failure)
    }))
}

/// Encrypts a typed password for the next steps, or decrypts that of an earlier step.
fn carry_password(request: &mut Request<'_>) -> Result<()> {
    if request.fields.has("Password") {
        let sealed = request.backend.call(Call::Seal(request.fields.get("Password")))?;
        request.fields.set(SEALED, text(&sealed));
    } else if request.fields.has(SEALED) {
        let opened = request.backend.call(Call::Unseal(request.fields.get(SEALED)))?;
        match opened
            .as_str()
            .filter(|_| request.fields.has("console") && has_custom_password(request))
        {
            Some(password) => request.fields.set("Password", password),
            None => request.fields.remove(SEALED),
        }
    }
    Ok(())
}

fn show(request: &Request<'_>, step: &str) -> Response {
    let fields = &request.fields;
    let list = |kind: &Kind, search, action| {
        picker(request, kind, search, |value| {
            let chosen = value.map(|value| (kind.key, value));
            let known = [USER.subject(request), ("duration", "")];
            request.may(action, &Vec::from_iter(chosen.into_iter().chain(known)))
        })
    };
    let may_join = request.may("AddUserToGroup", &[("duration", "")]);
    let may_attach = request.may("AttachUserPolicy", &[USER.subject(request), ("duration", "")]);
    let step = if step == "groups" && may_attach && !may_join { "policies" } else { step };
    let attach = if step == "policies" { "AttachUserPolicy" } else { "AttachGroupPolicy" };
    let chosen: Value = ["group", "policy", "group_policy"]
        .into_iter()
        .map(|name| (name, json!(fields.all(name))))
        .collect();
    let preview = || rehearsal::preview(request, |it| create_user(it).map(|_| Vec::new()));
    let shows = |list| step == list || step == "new-group";
    let data = json!({
        "preview": (step == "review").then(preview),
        "step": step,
        "chosen": chosen,
        "groups": shows("groups").then(|| list(GROUP, "group_search", "AddUserToGroup")),
        "policies": shows("policies").then(|| list(POLICY, "policy_search", attach)),
        "offered": {
            "groups": may_join,
            "policies": may_attach,
            "self_service": offers_self_service(request),
        },
        "added_policy": (step == "review").then(|| added_policy(request)),
        "is_guarded": spreadsheet::is_guarded(fields.get("Password")),
        "is_draft": true,
    });
    Response::page("iam/add_user.html", data)
}

fn check_details(request: &Request<'_>) -> Result<()> {
    let (user, password) = (request.fields.get("UserName"), request.fields.get("Password"));
    if user.parse::<UserName>().is_err() || user.len() > USER_NAME_CHARS_MAX {
        return Err(Failure::in_field("UserName", "Use 1 to 64 letters, digits and + = , . @ _ -"));
    }
    if let Ok(found) = request.iam("GetUser", &[("UserName", user)]) {
        let message = format!("A user named {} already exists.", text(&found["User"]["UserName"]));
        return Err(Failure::in_field("UserName", message));
    }
    let (console, custom) = (request.fields.has("console"), has_custom_password(request));
    if console && custom && password.is_empty() {
        return Err(Failure::in_field("Password", "Enter a password."));
    } else if console && custom {
        let checked = request.backend.call(Call::CheckPassword { user, password });
        checked.map_err(|failure| blame("Password", failure))?;
    } else if !password.is_empty() {
        let message = "Select Console access and Custom password, or leave this field empty.";
        return Err(Failure::in_field("Password", message));
    }
    Ok(())
}

fn create_group(request: &mut Request<'_>) -> Result {
    let name = request.fields.get("GroupName").to_owned();
    if name.parse::<GroupName>().is_err() {
        return Err(Failure::in_field(
            "GroupName",
            "Use 1 to 128 letters, digits and + = , . @ _ -",
        ));
    }
    let (group, mut steps) = (("GroupName", name.as_str()), Steps::new(request));
    steps
        .run("CreateGroup", "DeleteGroup", &[group])
        .map_err(|failure| blame("GroupName", failure))?;
    for policy in request.fields.all("group_policy") {
        steps.run("AttachGroupPolicy", "DetachGroupPolicy", &[group, ("PolicyArn", policy)])?;
    }
    request.fields.push("group", &name);
    Ok(show(request, "groups").with_notice(format!("Group {name} created.")))
}

fn create_user(request: &Request<'_>) -> Result {
    let fields = &request.fields;
    let user @ (_, name) = ("UserName", fields.get("UserName"));
    let password = has_password(request).then(|| password(request));
    let mut policies = fields.all("policy");
    policies.extend(added_policy(request));

    let mut steps = Steps::new(request);
    steps.run("CreateUser", "DeleteUser", &[user]).map_err(|failure| blame("UserName", failure))?;
    for group in fields.all("group") {
        steps.run("AddUserToGroup", "RemoveUserFromGroup", &[user, ("GroupName", group)])?;
    }
    for policy in policies {
        steps.run("AttachUserPolicy", "DetachUserPolicy", &[user, ("PolicyArn", policy)])?;
    }
    // Credentials come last, so that the user never acts with only some of its policies.
    let mut columns = vec![("User name", name)];
    if let Some(password) = &password {
        let reset = if fields.has("reset") { "true" } else { "false" };
        let profile = [user, ("Password", password), ("PasswordResetRequired", reset)];
        steps.call("CreateLoginProfile", &profile).map_err(|failure| blame("Password", failure))?;
        steps.undo.push(("DeleteLoginProfile", vec![user]));
        columns.extend([
            ("Password", password.as_str()),
            ("Console sign-in URL", text(&request.me["signin_url"])),
        ]);
    }
    let mut link = Value::Null;
    if fields.has("console") && password.is_none() {
        link = steps.or_undo(sign_in::create_link(request))?;
        steps.undo.push(("DeleteLoginProfile", vec![user]));
        columns.push((sign_in::LINK, text(&link["url"])));
    }
    let key =
        fields.has("programmatic").then(|| steps.call("CreateAccessKey", &[user])).transpose()?;
    columns.extend(key.iter().flat_map(credentials::key_columns));
    let back = request.or_start(url("/console/users/show", &[user]));
    let page = credentials::reveal("User created", &columns, &back);
    Ok(page.with("link_expires_ms", link["expires_ms"].clone()))
}

fn has_password(request: &Request<'_>) -> bool {
    request.fields.has("console") && request.fields.get("password_type") != "link"
}

fn has_custom_password(request: &Request<'_>) -> bool {
    request.fields.get("password_type") == "custom"
}

/// Returns the policy that a console user gets beside the chosen ones.
fn added_policy(request: &Request<'_>) -> Option<&'static str> {
    let fields = &request.fields;
    if fields.has("console") && fields.has("self_service") && offers_self_service(request) {
        return Some(SELF_SERVICE);
    }
    // AWS attaches this one unless the password policy lets all users change their passwords.
    (has_password(request)
        && fields.has("reset")
        && password_rule(request, "AllowUsersToChangePassword") != true
        && may_attach(request, CHANGE_PASSWORD))
    .then_some(CHANGE_PASSWORD)
}

fn offers_self_service(request: &Request<'_>) -> bool {
    may_attach(request, SELF_SERVICE)
}

fn may_attach(request: &Request<'_>, policy: &str) -> bool {
    let parameters = [USER.subject(request), (POLICY.key, policy), ("duration", "")];
    request.may("AttachUserPolicy", &parameters)
}

fn password_rule(request: &Request<'_>, name: &str) -> Value {
    request.iam("GetAccountPasswordPolicy", &[]).unwrap_or_default()["PasswordPolicy"][name].clone()
}

fn password(request: &Request<'_>) -> String {
    if has_custom_password(request) {
        return request.fields.get("Password").to_owned();
    }
    let minimum = password_rule(request, "MinimumPasswordLength").as_u64().unwrap_or(0);
    generate(&request.entropy, usize::try_from(minimum).unwrap_or(0).max(GENERATED_CHARS))
}

/// Returns a password with all four kinds of characters. It starts with a letter, so a CSV file
/// holds it unchanged.
fn generate(entropy: &Entropy, length: usize) -> String {
    let kinds = ["ABCDEFGHJKLMNPQR", "abcdefghijkmnpqr", "23456789", "!#%_"];
    let one_of_each = kinds.map(|kind| entropy.text(kind, kind.as_bytes(), 1)).concat();
    one_of_each + &entropy.text("password", ALPHABET, length - kinds.len())
}
