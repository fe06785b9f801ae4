//! The sign-in routes, and the session check of all other routes.
//!
//! **Invariants.** A change of principal replaces the CSRF cookie, so a form that was opened as one
//! principal cannot run as another. A sign-in redirects only within the console.

mod federated;
mod link;
mod mfa;
mod password;
mod session;
mod terminal;

use http::Method;
use identity::{Caller, console::session::SignedIn};
use serde_json::{Value, json};
use web_console::{Cookie, Failure, Response, url};

use super::{
    csrf, pages,
    routes::{Access, Route},
    visit::{Visit, failure},
};
use crate::service::sign_in::{OIDC_CALLBACK, users::LINK_PATH};

pub(super) const SESSION_COOKIE: &str = "writ-session";
const SIGN_IN: &str = "/console/signin";
const CHANGE_PASSWORD: &str = "/console/password";
const ADD_MFA: &str = "/console/mfa";
pub(super) const SIGN_OUT: &str = "/console/signout";
/// A longer address would not fit into the headers that a proxy accepts with a redirect.
const NEXT_BYTES_MAX: usize = 2_800;

type Handled = Result<Response, Failure>;

macro_rules! routes {
    ($($method:ident $path:expr, $access:ident, $handler:path;)*) => {
        &[$(Route::$method($path, Access::$access, |visit| Box::pin($handler(visit)))),*]
    };
}

// Every segment below `/console/signin/` is a possible alias, so other pages are outside it.
pub(super) const ROUTES: &[Route] = routes! {
    get SIGN_IN, Public, password::user_form;
    get "/console/signin/{account}", Public, password::user_form;
    post SIGN_IN, Public, password::sign_in_user;
    get "/console/root-signin", Public, password::root_form;
    post "/console/root-signin", Public, password::sign_in_root;
    get "/console/root-setup", Public, password::setup_form;
    post "/console/root-setup", Public, password::set_up_root;
    get LINK_PATH, Public, link::form;
    post LINK_PATH, Public, link::set_password;
    get CHANGE_PASSWORD, SignedIn, password::change_form;
    post CHANGE_PASSWORD, SignedIn, password::change;
    post "/console/second-factor", Public, mfa::verify;
    get ADD_MFA, SignedIn, mfa::add_form;
    post "/console/mfa/totp", SignedIn, mfa::create_totp;
    post "/console/mfa/totp/enable", SignedIn, mfa::enable_totp;
    post "/console/mfa/totp/cancel", SignedIn, mfa::cancel_totp;
    post "/console/mfa/passkey", SignedIn, mfa::add_passkey;
    post "/console/saml/{account}/{provider}", CrossSite, federated::saml;
    get "/console/sso", Public, federated::follow_button;
    get "/console/oidc", Public, federated::start_oidc;
    get OIDC_CALLBACK, Public, federated::finish_oidc;
    get terminal::APPROVE, SignedIn, terminal::approval_form;
    post terminal::APPROVE, SignedIn, terminal::decide;
    post "/console/cli/token", CrossSite, terminal::redeem;
    post "/console/cli/revoke", CrossSite, terminal::revoke;
    post SIGN_OUT, SignedIn, session::sign_out;
    get "/console/switch-role", SignedIn, session::switch_form;
    post "/console/switch-role", SignedIn, session::switch_role;
    post "/console/switch-back", SignedIn, session::switch_back;
};

/// Returns the signed-in principal, or the response that leads to sign-in.
#[expect(clippy::result_large_err, reason = "the caller sends the response at once")]
pub(super) async fn identify(visit: &mut Visit) -> Result<Caller, Response> {
    let target = visit.head.uri.path_and_query().filter(|_| visit.head.method == Method::GET);
    let next = target.and_then(|it| local_page(it.as_str())).filter(|it| *it != "/console/");
    let next = next.unwrap_or_default();
    let redirect =
        |path| terminal::remember(visit, Response::redirect(url(path, &[("next", next)])));
    let cookie = visit.cookie(SESSION_COOKIE).ok_or_else(|| redirect(SIGN_IN))?;
    let Some(session) =
        visit.services.sign_in.authenticate(&cookie).await.map_err(Failure::from)?
    else {
        if visit.head.uri.path() == SIGN_OUT {
            let notice = "This session had already ended. To sign out other browsers, sign in.";
            return Err(with_session(redirect(SIGN_IN).with_notice(notice), ""));
        }
        if let Some(page) = keep_working(visit, &cookie).await? {
            return Err(page);
        }
        // The cookie stays: it may be valid at a node that has a write which this node lacks.
        return Err(redirect(SIGN_IN).with_notice("Your session has ended. Sign in again."));
    };
    let path = visit.head.uri.path();
    let first_step = (session.must_change_password.then_some(CHANGE_PASSWORD))
        .or(session.must_add_mfa().then_some(ADD_MFA));
    if let Some(step) = first_step.filter(|step| !path.starts_with(step) && path != SIGN_OUT) {
        return Err(redirect(step));
    }
    if let Some(pending) = terminal::resume(visit).filter(|_| first_step.is_none()) {
        return Err(pending);
    }
    // A script's background request is not activity.
    if let Some(renewed) = &session.renewed_cookie
        && !visit.is_background()
    {
        let value = renewed.expose().clone();
        visit.set_cookies.push(Cookie { name: SESSION_COOKIE, value, max_age_s: None });
    }
    Ok(visit.session.insert(Box::new(session)).caller.clone())
}

/// Returns a page that spares the user a loss when a session ends: of a form's input, or of the
/// sign-in behind a switch of role.
async fn keep_working(visit: &Visit, cookie: &str) -> Result<Option<Response>, Failure> {
    if visit.head.method == Method::POST {
        let is_own_form = pages::serves(visit.head.uri.path()) && csrf::is_same_origin(visit);
        let kept = || Response { status: 403, ..web_console::kept_form(&visit.fields) };
        return Ok(is_own_form.then(kept));
    }
    // A node that lacks the switch refuses the role's session only until it catches up.
    if visit.behind || visit.is_background() {
        return Ok(None);
    }
    let restored = visit.services.sign_in.before_switch(cookie).await?;
    Ok(restored.map(|(name, cookie)| {
        with_session(page("signin/role_ended.html").with("name", name), cookie.expose())
    }))
}

/// Describes the session. Templates read the result as `session`.
pub(super) fn describe(session: &SignedIn) -> Value {
    json!({
        "switched_from": session.switched_from,
        "must_change_password": session.must_change_password,
        "must_add_mfa": session.must_add_mfa(),
        "password_expires_in_days": session.password_expires_in_days,
    })
}

fn current(visit: &Visit) -> Result<&SignedIn, Failure> {
    visit.session.as_deref().ok_or_else(|| Failure::new(403, "Sign in first."))
}

/// Sets a new session cookie, and continues to the page that the user asked for.
fn enter(visit: &Visit, cookie: &str) -> Response {
    // The cookie and the address share the room for headers.
    let fits = |next: &&str| next.len() + cookie.len() <= NEXT_BYTES_MAX + 500;
    let next = local_page(visit.fields.get("next")).filter(fits);
    with_session(Response::redirect(next.unwrap_or("/console/")), cookie)
}

/// Returns the address if it names a page of the console.
fn local_page(address: &str) -> Option<&str> {
    let is_plain = address.len() <= NEXT_BYTES_MAX && address.bytes().all(|b| b.is_ascii_graphic());
    (is_plain && address.starts_with("/console/")).then_some(address)
}

fn with_session(response: Response, cookie: &str) -> Response {
    response.with_cookie(SESSION_COOKIE, cookie).with_cookie(csrf::COOKIE, "")
}

fn page(template: &'static str) -> Response {
    Response::page(template, json!({}))
}

/// Runs a form's action, and shows the form again if the action fails.
async fn submit(form: Response, action: impl Future<Output = Handled>) -> Handled {
    Ok(action.await.unwrap_or_else(|failure| form.with_failure(&failure)))
}

/// Attributes a failure to a form field, unless it concerns permissions or the node.
fn in_field(field: &str, failure: Failure) -> Failure {
    let is_general = failure.code == "AccessDenied" || failure.status >= 429;
    let sentence = format!("{}.", failure.message.trim_end_matches('.'));
    if is_general { failure } else { Failure::in_field(field, sentence) }
}

fn refused(error: identity::Error) -> Failure {
    failure(aws_api::error_of(&error))
}
