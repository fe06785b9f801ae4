//! OpenID Connect and SAML identity providers.

use serde_json::{Value, json};

use crate::{
    Page, Request, Response, Result, document,
    form::{Control, Form},
    request::{card, items},
};

const OIDC: &str = "OpenIDConnectProviderArn";
const SAML: &str = "SAMLProviderArn";

pub(super) fn pages() -> Vec<Page> {
    let delete = |action, key| {
        Form::new("Delete provider", action, "Provider deleted.")
            .about(&[key])
            .destructive("The provider's users will be unable to assume roles.")
    };
    vec![
        Page::view("providers", list),
        Page::view("providers/oidc", |request| show(request, "GetOpenIDConnectProvider", OIDC)),
        Page::view("providers/saml", |request| show(request, "GetSAMLProvider", SAML)),
        Form::new("Add OpenID Connect provider", "CreateOpenIDConnectProvider", "Provider added.")
            .input("Url", "Issuer URL", Control::Text)
            .hint("Starts with https://.")
            .input("ClientIDList.member.1", "Audience", Control::Text)
            .hint("The client ID that the provider issued.")
            .input("ThumbprintList.member.1", "Certificate thumbprint", Control::Text)
            .hint("Optional if the nodes trust the provider's certificate authority.")
            .at("providers/oidc/new"),
        Form::new("Add audience", "AddClientIDToOpenIDConnectProvider", "Audience added.")
            .about(&[OIDC])
            .input("ClientID", "Audience", Control::Text)
            .at("providers/oidc/audiences/add"),
        Form::new(
            "Remove audience",
            "RemoveClientIDFromOpenIDConnectProvider",
            "Audience removed.",
        )
        .about(&[OIDC, "ClientID"])
        .destructive("Tokens for this audience will be refused.")
        .load(|request| Ok(trusting(request, OIDC)))
        .at("providers/oidc/audiences/remove"),
        delete("DeleteOpenIDConnectProvider", OIDC)
            .load(|request| Ok(trusting(request, OIDC)))
            .at("providers/oidc/delete"),
        Form::new("Add SAML provider", "CreateSAMLProvider", "Provider added.")
            .input("Name", "Provider name", Control::Text)
            .input("SAMLMetadataDocument", "Metadata document", Control::Multiline)
            .hint("Paste the provider's metadata XML.")
            .at("providers/saml/new"),
        Form::new("Replace metadata", "UpdateSAMLProvider", "Metadata replaced.")
            .about(&[SAML])
            .input("SAMLMetadataDocument", "Metadata document", Control::Multiline)
            .at("providers/saml/edit"),
        delete("DeleteSAMLProvider", SAML)
            .load(|request| Ok(trusting(request, SAML)))
            .at("providers/saml/delete"),
    ]
}

fn list(request: &mut Request<'_>) -> Result {
    let [oidc, saml] = ["ListOpenIDConnectProviders", "ListSAMLProviders"]
        .map(|action| card(request.iam(action, &[])));
    Ok(Response::page("iam/providers.html", json!({ "oidc": oidc, "saml": saml })))
}

fn show(request: &Request<'_>, action: &str, key: &str) -> Result {
    let provider = request.forward(action, &[key])?;
    let page = Response::page("iam/provider.html", trusting(request, key));
    Ok(page.with("provider", provider).with("arn", request.fields.get(key)))
}

/// Finds the roles whose trust policy names the provider, among the first 1,000 roles.
fn trusting(request: &Request<'_>, key: &str) -> Value {
    let quoted = json!(request.fields.get(key)).to_string();
    let found = request.iam("ListRoles", &[("MaxItems", "1000")]).map(|reply| {
        let trusts =
            |role: &&Value| document::decode(&role["AssumeRolePolicyDocument"]).contains(&quoted);
        let roles: Vec<_> = items(&reply["Roles"]).iter().filter(trusts).collect();
        json!({ "roles": roles, "partial": reply["IsTruncated"] })
    });
    json!({ "trusting": card(found) })
}
