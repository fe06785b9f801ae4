//! The single sign-on pages, for SAML and OpenID Connect.

use web_console::Failure;

use super::{Handled, Visit, page, password::proceed, submit};
use crate::service::sign_in::{OidcStart, SamlOutcome, SamlPost};

/// Binds an OpenID Connect flow to the browser that started it.
const FLOW_COOKIE: &str = "writ-oidc";

pub(super) async fn saml(visit: &Visit) -> Handled {
    let account = visit.fields.get("account").parse();
    let post = SamlPost {
        origin: &visit.origin(),
        account: account.map_err(|_| Failure::new(400, "The URL needs a 12-digit account ID."))?,
        provider: visit.fields.get("provider"),
        response: visit.fields.get("SAMLResponse"),
        role: visit.fields.get("role"),
    };
    match visit.services.sign_in.saml(&visit.context, &post).await? {
        SamlOutcome::Done(stepped) => proceed(visit, stepped).await,
        SamlOutcome::Choose(roles) => {
            let roles: Vec<_> = roles.iter().map(ToString::to_string).collect();
            Ok(page("signin/choose_role.html").with("roles", roles))
        }
    }
}

/// Shows a link to the provider. Redirecting would give every account an open redirect.
pub(super) async fn start_oidc(visit: &Visit) -> Handled {
    let form = page("signin/oidc.html");
    if !visit.fields.has("role") || !visit.fields.has("provider") {
        return Ok(form);
    }
    submit(form.clone(), async {
        let start = OidcStart {
            origin: &visit.origin(),
            role: visit.fields.get("role").trim(),
            issuer: visit.fields.get("provider").trim(),
            client_id: visit.fields.get("client_id").trim(),
        };
        let started = visit.services.sign_in.start_oidc(&visit.context, &start).await;
        let (url, flow) = started?;
        Ok(form.with("authorization_url", url).with_cookie(FLOW_COOKIE, flow.expose()))
    })
    .await
}

pub(super) async fn finish_oidc(visit: &Visit) -> Handled {
    submit(page("signin/oidc.html"), async {
        let flow = visit.cookie(FLOW_COOKIE).unwrap_or_default();
        let reply = (visit.fields.get("state"), visit.fields.get("code"));
        let stepped = visit.services.sign_in.finish_oidc(&visit.context, &flow, reply).await;
        Ok(proceed(visit, stepped?).await?.with_cookie(FLOW_COOKIE, ""))
    })
    .await
}
