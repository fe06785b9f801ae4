//! Access keys and MFA devices, on a user's page and under "My security credentials".

use serde_json::{Value, json};

use crate::{
    Page, Parameters, Request, Response, Result,
    form::Form,
    request::{card, items, optional, text},
    spreadsheet,
};

pub(crate) fn pages() -> Vec<Page> {
    let mut pages = vec![Page::view("credentials", own)];
    for (section, owner) in [("users", &["UserName"][..]), ("credentials", &[])] {
        let form = |title, action, notice| Form::new(title, action, notice).tab("credentials");
        let key = |title, action, notice| {
            form(title, action, notice).about(owner).about(&["AccessKeyId"]).load(last_use)
        };
        pages.extend([
            form("Create access key", "CreateAccessKey", "")
                .lead("An access key signs CLI and SDK requests. Its secret is shown only once.")
                .about(owner)
                .submit(create_key)
                .at(&format!("{section}/keys/new")),
            key("Activate access key", "UpdateAccessKey", "Access key activated.")
                .fixed("Status", "Active")
                .at(&format!("{section}/keys/activate")),
            key("Deactivate access key", "UpdateAccessKey", "Access key deactivated.")
                .fixed("Status", "Inactive")
                .destructive("Requests signed with this key fail until you activate it again.")
                .at(&format!("{section}/keys/deactivate")),
            key("Delete access key", "DeleteAccessKey", "Access key deleted.")
                .destructive("Requests signed with this key will fail. You cannot undo this.")
                .at(&format!("{section}/keys/delete")),
            form("Remove MFA device", "DeactivateMFADevice", "MFA device removed.")
                .about(&["UserName", "SerialNumber"])
                .destructive("Without any MFA device, the password alone signs this user in.")
                .submit(remove_device)
                .at(&format!("{section}/mfa/remove")),
        ]);
    }
    pages
}

/// Reads the credentials of the user that `owner` names, or else of the caller.
pub(crate) fn read(request: &Request<'_>, owner: Parameters<'_>) -> Value {
    let keys = card(request.iam("ListAccessKeys", owner));
    let uses = items(&keys["AccessKeyMetadata"]).iter().map(|key| {
        let id = text(&key["AccessKeyId"]);
        (id, card(request.iam("GetAccessKeyLastUsed", &[("AccessKeyId", id)])))
    });
    let uses: Value = uses.collect();
    json!({ "keys": keys, "uses": uses, "devices": card(request.iam("ListMFADevices", owner)) })
}

/// Returns the columns of a new access key, from the reply to `CreateAccessKey`.
pub(crate) fn key_columns(reply: &Value) -> [(&str, &str); 2] {
    let key = &reply["AccessKey"];
    [
        ("Access key ID", text(&key["AccessKeyId"])),
        ("Secret access key", text(&key["SecretAccessKey"])),
    ]
}

/// Returns the page that shows new credentials once.
pub(crate) fn reveal(title: &str, columns: &[(&str, &str)], back: &str) -> Response {
    let csv = spreadsheet::data_url(columns);
    let data = json!({ "title": title, "columns": columns, "csv": csv, "back": back });
    Response::page("created.html", data).with_notice("Saved.")
}

fn own(request: &mut Request<'_>) -> Result {
    let credentials = (request.me["kind"] != "role").then(|| read(request, &[]));
    Ok(Response::page("credentials.html", json!({ "credentials": credentials })))
}

fn create_key(form: &Form, request: &mut Request<'_>) -> Result {
    Ok(reveal("Access key created", &key_columns(&form.call(request)?), &form.back(request)))
}

/// Deactivates a device. Deleting it then frees its name; a passkey is already gone.
fn remove_device(form: &Form, request: &mut Request<'_>) -> Result {
    form.call(request)?;
    if optional(request.forward("DeleteVirtualMFADevice", &["SerialNumber"])).is_err() {
        let notice = "MFA device deactivated. It could not be deleted, so its name stays in use.";
        return Ok(form.done(request).with_notice(notice));
    }
    Ok(form.done(request))
}

fn last_use(request: &mut Request<'_>) -> Result<Value> {
    Ok(json!({ "last_use": card(request.forward("GetAccessKeyLastUsed", &["AccessKeyId"])) }))
}
