//! The single sign-on pages, for SAML and OpenID Connect.

use web_console::{Failure, Response};

use super::{Handled, SIGN_IN, Visit, local_page, page, password::proceed, submit};
use crate::service::sign_in::{OidcStart, SamlOutcome, SamlPost};

/// Binds an OpenID Connect flow to the browser that started it.
const FLOW_COOKIE: &str = "writ-oidc";
const NEXT_BYTES_MAX: usize = 500;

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
        SamlOutcome::Done(stepped) => {
            let relayed = visit.fields.get("RelayState");
            let relayed = relayed.strip_prefix(&visit.origin()).unwrap_or(relayed);
            proceed(&going_to(visit, relayed), stepped).await
        }
        SamlOutcome::Choose(roles) => {
            let roles: Vec<_> = roles.iter().map(ToString::to_string).collect();
            Ok(page("signin/choose_role.html").with("roles", roles))
        }
    }
}

/// Follows a button of the sign-in page. The operator chose its target, so the node redirects.
pub(super) async fn follow_button(visit: &Visit) -> Handled {
    let sign_in = &visit.services.sign_in;
    let button = sign_in.buttons.iter().find(|button| button.label == visit.fields.get("with"));
    let Some(button) = button else { return Ok(Response::redirect(SIGN_IN)) };
    if !button.url.is_empty() {
        return Ok(Response::redirect(&button.url));
    }
    let start = OidcStart {
        origin: &visit.origin(),
        role: &button.role,
        issuer: &button.provider,
        client_id: &button.client_id,
        next: next_page(visit),
    };
    let (url, flow) = sign_in.start_oidc(&visit.context, &start).await?;
    Ok(Response::redirect(url).with_cookie(FLOW_COOKIE, flow.expose()))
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
            next: next_page(visit),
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
        let finished = visit.services.sign_in.finish_oidc(&visit.context, &flow, reply).await;
        let (stepped, next) = finished?;
        Ok(proceed(&going_to(visit, &next), stepped).await?.with_cookie(FLOW_COOKIE, ""))
    })
    .await
}

/// Returns the page to open after the sign-in, if it fits into the flow's cookie.
fn next_page(visit: &Visit) -> &str {
    local_page(visit.fields.get("next")).filter(|next| next.len() <= NEXT_BYTES_MAX).unwrap_or("")
}

fn going_to(visit: &Visit, next: &str) -> Visit {
    let mut visit = visit.clone();
    visit.fields.set("next", next);
    visit
}
