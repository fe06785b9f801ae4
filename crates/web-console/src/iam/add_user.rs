//! The "Add user" wizard. Its state travels in the form, so any node can serve any step.
//!
//! **Invariants.** If a call fails, the wizard undoes its earlier calls, or says that it could not.

use model::{Entropy, GroupName, UserName};
use serde_json::{Value, json};

use super::{GROUP, POLICY, listing};
use crate::{
    Call, Failure, Parameters, Request, Response, Result, credentials,
    request::{card, text},
    url,
};

const CHANGE_PASSWORD: &str = "arn:aws:iam::aws:policy/IAMUserChangePassword";
const USER_NAME_CHARS_MAX: usize = 64;
/// 64 characters, without those that look alike.
const ALPHABET: &[u8; 64] = b"ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz23456789!#%*+_-";
const GENERATED_CHARS: usize = 20;

pub(super) fn respond(request: &mut Request<'_>) -> Result {
    if !request.posted {
        // A link must not preselect permissions or a password.
        request.fields = crate::Fields::default();
        request.prefill("password_type", "generated");
        request.prefill("reset", true);
    }
    let step = request.fields.get("step").to_owned();
    let (outcome, on_failure) = match step.as_str() {
        "permissions" => (check_details(request).map(|()| show(request, "groups")), "details"),
        "create-group" => (create_group(request), "new-group"),
        "create" => (create_user(request), "review"),
        "groups" | "policies" | "new-group" | "review" => return Ok(show(request, &step)),
        _ => return Ok(show(request, "details")),
    };
    Ok(outcome.unwrap_or_else(|failure| {
        let in_details = ["UserName", "Password"].contains(&failure.field.as_str());
        show(request, if in_details { "details" } else { on_failure }).with_failure(&failure)
    }))
}

fn show(request: &Request<'_>, step: &str) -> Response {
    let fields = &request.fields;
    let list = |kind, search| card(listing(request, kind, fields.get(search)));
    let chosen: Value = ["group", "policy", "group_policy"]
        .into_iter()
        .map(|name| (name, json!(fields.all(name))))
        .collect();
    let data = json!({
        "step": step,
        "chosen": chosen,
        "groups": matches!(step, "groups" | "new-group").then(|| list(GROUP, "group_search")),
        "policies": matches!(step, "policies" | "new-group").then(|| list(POLICY, "policy_search")),
        "adds_change_password": step == "review" && needs_change_password(request),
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
    if console && custom {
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
    let (group, mut steps) = (("GroupName", name.as_str()), Steps { request, undo: Vec::new() });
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
    let password = fields.has("console").then(|| password(request));
    let mut policies = fields.all("policy");
    policies.extend(needs_change_password(request).then_some(CHANGE_PASSWORD));

    let mut steps = Steps { request, undo: Vec::new() };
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
    let key =
        fields.has("programmatic").then(|| steps.call("CreateAccessKey", &[user])).transpose()?;
    columns.extend(key.iter().flat_map(credentials::key_columns));
    Ok(credentials::reveal("User created", &columns, &url("/console/users/show", &[user])))
}

/// A series of calls, with the calls that undo them.
struct Steps<'a> {
    request: &'a Request<'a>,
    undo: Vec<(&'static str, Vec<(&'a str, &'a str)>)>,
}

impl<'a> Steps<'a> {
    fn run(
        &mut self,
        action: &str,
        inverse: &'static str,
        parameters: &[(&'a str, &'a str)],
    ) -> Result<()> {
        self.call(action, parameters)?;
        self.undo.push((inverse, parameters.to_vec()));
        Ok(())
    }

    /// Makes a call. If it fails, undoes the earlier calls.
    fn call(&self, action: &str, parameters: Parameters<'_>) -> Result<Value> {
        self.request.iam(action, parameters).map_err(|mut failure| {
            let mut undo = self.undo.iter().rev();
            match undo.find(|(inverse, parameters)| self.request.iam(inverse, parameters).is_err())
            {
                Some((inverse, _)) => {
                    failure.message += &format!(
                        " (The entity was created and is incomplete: {inverse} failed during the \
                         clean-up. Finish or delete it on its own page.)"
                    );
                }
                None => failure.message += " (Nothing was created.)",
            }
            failure
        })
    }
}

/// Attributes a refused value to its field.
fn blame(field: &str, failure: Failure) -> Failure {
    let codes = ["EntityAlreadyExists", "ValidationError", "PasswordPolicyViolation"];
    let field = if codes.contains(&failure.code.as_str()) { field } else { "" };
    Failure { field: field.to_owned(), ..failure }
}

fn has_custom_password(request: &Request<'_>) -> bool {
    request.fields.get("password_type") == "custom"
}

/// AWS attaches `IAMUserChangePassword` unless the password policy lets all users change theirs.
fn needs_change_password(request: &Request<'_>) -> bool {
    request.fields.has("console")
        && request.fields.has("reset")
        && password_rule(request, "AllowUsersToChangePassword") != true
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
