//! A role's page, with its trust policy.

use policy::Upload;
use serde_json::{Value, json};

use super::{NAME_HINT, PATH_HINT, ROLE, detail, permissions};
use crate::{
    Change, Page, Request, Result, document,
    form::{Control, Form},
    request::text,
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("roles/show", show),
        Form::new("Create role", "CreateRole", "Role created.")
            .input("RoleName", "Role name", Control::Text)
            .hint(NAME_HINT)
            .input("Path", "Path", Control::Text)
            .hint(PATH_HINT)
            .input("Description", "Description", Control::Text)
            .input("AssumeRolePolicyDocument", "Trust policy", Control::Policy(Upload::Trust))
            .hint("Names the principals that may assume the role.")
            .load(trust_own_account)
            .at("roles/new"),
        ROLE.form("Update role", "UpdateRole", "Role saved.")
            .input("Description", "Description", Control::Clearable)
            .input("MaxSessionDuration", "Maximum session duration", Control::Text)
            .hint("In seconds, from 3600 to 43200.")
            .load(|request| {
                let reply = request.forward("GetRole", &["RoleName"])?;
                for name in ["Description", "MaxSessionDuration"] {
                    request.prefill(name, reply["Role"][name].clone());
                }
                Ok(Value::Null)
            })
            .at("roles/edit"),
        ROLE.form("Edit trust policy", "UpdateAssumeRolePolicy", "Trust policy saved.")
            .input("PolicyDocument", "Trust policy", Control::Policy(Upload::Trust))
            .load(|request| {
                request.prefill("PolicyDocument", trust_policy(request)?);
                Ok(Value::Null)
            })
            .review(|request| {
                let role = request.fields.get("RoleName");
                let new = request.fields.get("PolicyDocument");
                let access = request.preview(Change::Trust { role, document: new });
                let diff = document::diff(&trust_policy(request)?, new);
                Ok(json!({ "diff": diff, "access": access }))
            })
            .tab("trust")
            .at("roles/trust"),
    ]
}

fn show(request: &mut Request<'_>) -> Result {
    let reply = request.forward("GetRole", &["RoleName"])?;
    let page = detail("iam/role.html", ROLE, &reply);
    Ok(match request.fields.get("tab") {
        "tags" => page,
        "trust" => page.with("trust", document::decode(&reply["Role"]["AssumeRolePolicyDocument"])),
        _ => page.with("permissions", permissions::read(request, ROLE)),
    })
}

fn trust_policy(request: &Request<'_>) -> Result<String> {
    let reply = request.forward("GetRole", &["RoleName"])?;
    Ok(document::decode(&reply["Role"]["AssumeRolePolicyDocument"]))
}

fn trust_own_account(request: &mut Request<'_>) -> Result<Value> {
    let example = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow",
        "Principal":{"AWS":"arn:aws:iam::ACCOUNT:root"},"Action":"sts:AssumeRole"}]}"#;
    let example = example.replace("ACCOUNT", text(&request.me["account"]));
    request.prefill("AssumeRolePolicyDocument", document::indent(&example));
    Ok(Value::Null)
}
