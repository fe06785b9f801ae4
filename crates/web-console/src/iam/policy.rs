//! A managed policy's page, its editor and its versions.

use policy::Upload;
use serde_json::{Value, json};

use super::{NAME_HINT, PATH_HINT, POLICY, detail};
use crate::{
    Change, Page, Request, Result, document,
    form::{Control, Form},
    request::{card, text},
};

pub(super) fn pages() -> Vec<Page> {
    let editor = Control::Policy(Upload::Managed);
    vec![
        Page::view("policies/show", show),
        Form::new("Create policy", "CreatePolicy", "Policy created.")
            .lead("A new policy changes no access until you attach it.")
            .input("PolicyName", "Policy name", Control::Text)
            .hint(NAME_HINT)
            .input("Path", "Path", Control::Text)
            .hint(PATH_HINT)
            .input("Description", "Description", Control::Text)
            .input("PolicyDocument", "Policy document", editor)
            .load(|request| {
                request.prefill("PolicyDocument", document::indent(document::EXAMPLE));
                Ok(Value::Null)
            })
            .submit(|form, request| {
                let reply = form.call(request)?;
                request.fields.set("PolicyArn", text(&reply["Policy"]["Arn"]));
                Ok(form.done(request))
            })
            .at("policies/new"),
        POLICY
            .form("Edit policy", "CreatePolicyVersion", "Policy saved.")
            .lead("Saving creates a new default version. A policy has at most five versions.")
            .fixed("SetAsDefault", "true")
            .input("PolicyDocument", "Policy document", editor)
            .load(|request| {
                let current = default_document(request, request.fields.get("PolicyArn"))?;
                request.prefill("PolicyDocument", current);
                Ok(Value::Null)
            })
            .review(|request| effect(request, request.fields.get("PolicyDocument")))
            .at("policies/edit"),
        POLICY
            .form("Set default version", "SetDefaultPolicyVersion", "Default version changed.")
            .about(&["VersionId"])
            .load(|request| effect(request, &chosen_document(request)?))
            .tab("versions")
            .at("policies/versions/default"),
        POLICY
            .form("Delete version", "DeletePolicyVersion", "Version deleted.")
            .about(&["VersionId"])
            .destructive("Access does not change, but you cannot return to this version.")
            .load(|request| Ok(json!({ "diff": document::diff(&chosen_document(request)?, "") })))
            .tab("versions")
            .at("policies/versions/delete"),
    ]
}

/// Reads a policy's default version.
pub(crate) fn default_document(request: &Request<'_>, arn: &str) -> Result<String> {
    let reply = request.iam("GetPolicy", &[("PolicyArn", arn)])?;
    version(request, arn, text(&reply["Policy"]["DefaultVersionId"]))
}

fn show(request: &mut Request<'_>) -> Result {
    let reply = request.forward("GetPolicy", &["PolicyArn"])?;
    let page = detail("iam/policy.html", POLICY, &reply);
    let default = text(&reply["Policy"]["DefaultVersionId"]);
    let current = || version(request, request.fields.get("PolicyArn"), default);
    let list = |action| card(request.forward(action, &["PolicyArn", "Marker"]));
    Ok(match request.fields.get("tab") {
        "tags" => page,
        "usage" => page.with("usage", list("ListEntitiesForPolicy")),
        "versions" => {
            let diff = || Ok(document::diff(&chosen_document(request)?, &current()?));
            page.with("versions", list("ListPolicyVersions"))
                .with("diff", request.fields.has("VersionId").then(|| card(diff())))
        }
        _ => page.with("document", card(current().map(Value::from))),
    })
}

fn chosen_document(request: &Request<'_>) -> Result<String> {
    version(request, request.fields.get("PolicyArn"), request.fields.get("VersionId"))
}

fn version(request: &Request<'_>, arn: &str, id: &str) -> Result<String> {
    let reply = request.iam("GetPolicyVersion", &[("PolicyArn", arn), ("VersionId", id)])?;
    Ok(document::decode(&reply["PolicyVersion"]["Document"]))
}

/// Returns the lines and the access that change if `document` becomes the default version.
fn effect(request: &Request<'_>, document: &str) -> Result<Value> {
    let policy = request.fields.get("PolicyArn");
    Ok(json!({
        "diff": document::diff(&default_document(request, policy)?, document),
        "access": request.preview(Change::Document { policy, document }),
    }))
}
