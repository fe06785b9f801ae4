//! Account settings: the alias, the password policy, the requirement of MFA, and quotas.

use serde_json::{Value, json};

use crate::{
    Page, Request, Response, Result,
    form::{
        Control::{Checkbox, Text},
        Form,
    },
    request::{card, optional},
};

const HELP: &str = "SignIn/Help";

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("account", show),
        Form::new("Set account alias", "CreateAccountAlias", "Alias saved.")
            .lead("The alias can replace the account ID in the sign-in URL.")
            .input("AccountAlias", "Alias", Text)
            .hint("3 to 63 lowercase letters, digits and hyphens.")
            .at("account/alias"),
        Form::new("Delete account alias", "DeleteAccountAlias", "Alias deleted.")
            .about(&["AccountAlias"])
            .destructive("Sign-in URLs with the alias stop working. Another account can take it.")
            .at("account/alias/delete"),
        Form::new("Set password policy", "UpdateAccountPasswordPolicy", "Password policy saved.")
            .input("MinimumPasswordLength", "Minimum length", Text)
            .hint("From 6 to 128 characters.")
            .input("RequireUppercaseCharacters", "Require an uppercase letter", Checkbox)
            .input("RequireLowercaseCharacters", "Require a lowercase letter", Checkbox)
            .input("RequireNumbers", "Require a digit", Checkbox)
            .input("RequireSymbols", "Require a symbol", Checkbox)
            .input("MaxPasswordAge", "Days until a password expires", Text)
            .hint("Optional. From 1 to 1095.")
            .input("PasswordReusePrevention", "Earlier passwords to refuse", Text)
            .hint("Optional. From 1 to 24.")
            .input("AllowUsersToChangePassword", "Let all users change their password", Checkbox)
            .input("HardExpiry", "Only an administrator can reset an expired password", Checkbox)
            .load(open_password_policy)
            .at("account/password-policy"),
        Form::new(
            "Restore default rules",
            "DeleteAccountPasswordPolicy",
            "Default rules restored.",
        )
        .destructive("Passwords will need 8 characters of three kinds, and will never expire.")
        .at("account/password-policy/delete"),
        Form::new("Set help text", "PutAccountProperties", "Help text saved.")
            .lead("The sign-in pages show it to anyone who has lost a password or a device.")
            .input("help", "Help text", Text)
            .hint("Name the people to ask, in at most 256 characters. Leave it empty to remove it.")
            .load(|request| {
                request.prefill("help", help(request).unwrap_or_default());
                Ok(Value::Null)
            })
            .submit(set_help)
            .at("account/help"),
        Form::new("Require MFA", "", "MFA is required.")
            .lead(
                "A user without an MFA device must add one at the next sign-in with a password. \
                 That includes you. Access keys and single sign-on are not affected.",
            )
            .submit(set_mfa)
            .at("account/mfa/require"),
        Form::new("Make MFA optional", "", "MFA is optional.")
            .destructive("A user without an MFA device will sign in with the password alone.")
            .submit(set_mfa)
            .at("account/mfa/optional"),
    ]
}

fn show(request: &mut Request<'_>) -> Result {
    let data = json!({
        "passwords": card(optional(request.iam("GetAccountPasswordPolicy", &[]))),
        "mfa": card(request.operation("GetMfaRequirement", &json!({}))),
        "help": card(help(request).map(|text| json!({ "text": text }))),
        "summary": card(request.iam("GetAccountSummary", &[])),
    });
    Ok(Response::page("iam/account.html", data))
}

fn help(request: &Request<'_>) -> Result<Value> {
    Ok(request.iam("GetAccountProperties", &[])?["Properties"][HELP].clone())
}

fn set_help(form: &Form, request: &mut Request<'_>) -> Result {
    let text = Some(request.fields.get("help").trim()).filter(|text| !text.is_empty());
    let entry =
        [("Properties.entry.1.key", HELP), ("Properties.entry.1.value", text.unwrap_or("-"))];
    request.iam("PutAccountProperties", &entry).map(|_| form.done(request))
}

fn set_mfa(form: &Form, request: &mut Request<'_>) -> Result {
    let setting = json!({ "required": request.path.ends_with("/require") });
    request.operation("SetMfaRequirement", &setting).map(|_| form.done(request))
}

fn open_password_policy(request: &mut Request<'_>) -> Result<Value> {
    let reply = optional(request.iam("GetAccountPasswordPolicy", &[]))?;
    request.prefill("MinimumPasswordLength", 8);
    for (name, value) in reply["PasswordPolicy"].as_object().into_iter().flatten() {
        request.prefill(name, value.clone());
    }
    Ok(Value::Null)
}
