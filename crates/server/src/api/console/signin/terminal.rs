//! The approval page of `writ login`, and the two calls that the command itself makes.
//!
//! **Invariants.** Only a POST with a CSRF token creates a code. The browser sends the code only to
//! a port of 127.0.0.1. The command's calls use no cookie.

use aws_api::ApiError;
use data_encoding::BASE64;
use identity::console::terminal::{self, RedeemLoginCode};
use model::Secret;
use serde_json::{Value, json};
use web_console::{Cookie, Failure, Response, url};

use super::{Handled, Visit, current, page, refused};
use crate::runtime::{clock, random};

pub(super) const APPROVE: &str = "/console/cli";
/// Holds the request during a single sign-on, which cannot carry `next`.
const PENDING_COOKIE: &str = "writ-cli";
const PENDING_S: u64 = 600;
/// The length of 32 bytes in base64url.
const TOKEN_CHARS: usize = 43;

/// The parameters that `writ login` puts into the link.
struct LoginRequest<'a> {
    challenge: &'a str,
    /// The command's loopback port and `state`; `None` if the user pastes the code.
    callback: Option<(u16, &'a str)>,
}

impl<'a> LoginRequest<'a> {
    fn of(visit: &'a Visit) -> Result<Self, Failure> {
        let invalid = || Failure::new(400, "This link is incomplete. Run \"writ login\" again.");
        let token = |name| {
            let text = visit.fields.get(name);
            let is_base64 =
                text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
            if is_base64 && text.len() == TOKEN_CHARS { Ok(text) } else { Err(invalid()) }
        };
        let callback = match visit.fields.get("port") {
            "" => None,
            port => Some((
                port.parse().ok().filter(|it: &u16| *it >= 1024).ok_or_else(invalid)?,
                token("state")?,
            )),
        };
        Ok(Self { challenge: token("challenge")?, callback })
    }
}

/// Adds the pending request to a redirect from the approval page to the sign-in page.
pub(super) fn remember(visit: &Visit, mut redirect: Response) -> Response {
    if let Some(query) = visit.head.uri.query().filter(|_| visit.head.uri.path() == APPROVE) {
        let (value, max_age_s) = (query.to_owned(), Some(PENDING_S));
        redirect.cookies.push(Cookie { name: PENDING_COOKIE, value, max_age_s });
    }
    redirect
}

/// Leads from the start page, where a single sign-on ends, back to a pending request.
pub(super) fn resume(visit: &Visit) -> Option<Response> {
    let query = visit.cookie(PENDING_COOKIE).filter(|_| visit.head.uri.path() == "/console/")?;
    let redirect = Response::redirect(format!("{APPROVE}?{query}"));
    query.bytes().all(|it| it.is_ascii_graphic()).then(|| redirect.with_cookie(PENDING_COOKIE, ""))
}

pub(super) async fn approval_form(visit: &Visit) -> Handled {
    let (request, session) = (LoginRequest::of(visit)?, current(visit)?);
    let arn = visit.services.sign_in.read(|node| session.original.arn(node.identity()).to_string());
    let arn = arn.await?;
    Ok(page("signin/terminal.html")
        .with("arn", arn)
        .with("expires", terminal::expiry(session, clock::wall()).secs())
        .with("confirmation", format!("{:.8}", request.challenge))
        .with_cookie(PENDING_COOKIE, ""))
}

/// Answers with a page that refreshes to the command's port. Browsers would block a redirect, since
/// the content security policy's `form-action` also covers redirects.
pub(super) async fn decide(visit: &Visit) -> Handled {
    let (request, session) = (LoginRequest::of(visit)?, current(visit)?);
    let mut code = String::new();
    if visit.fields.get("decision") == "approve" {
        let approved = visit.services.sign_in.read(|node| {
            let sealing = (clock::wall(), &random::entropy(), node.keys());
            terminal::approve(session, sealing, request.challenge)
        });
        code.clone_from(approved.await?.map_err(refused)?.expose());
    }
    let callback = request.callback.map(|(port, state)| {
        url(&format!("http://127.0.0.1:{port}/callback"), &[("state", state), ("code", &code)])
    });
    Ok(page("signin/terminal_done.html").with("callback", callback).with("code", code))
}

pub(super) async fn redeem(visit: &Visit) -> Handled {
    let sign_in = &visit.services.sign_in;
    let [code, verifier] =
        ["code", "verifier"].map(|it| Secret::new(visit.fields.get(it).to_owned()));
    let redeemed = async {
        let ca = sign_in.read(|node| BASE64.encode(node.control().ca_certificate())).await?;
        let (credentials, arn) =
            sign_in.redeem(&visit.context, RedeemLoginCode { code, verifier }).await?;
        Ok(json!({
            "arn": arn.as_str(),
            "access_key_id": credentials.access_key_id.as_str(),
            "secret_access_key": credentials.secret_access_key.expose(),
            "session_token": credentials.session_token.expose(),
            "expires": credentials.expires.secs(),
            "cluster_ca": ca,
        }))
    };
    Ok(json_response(redeemed.await))
}

pub(super) async fn revoke(visit: &Visit) -> Handled {
    let [key_id, secret, token] =
        ["access_key_id", "secret_access_key", "session_token"].map(|it| visit.fields.get(it));
    let revoked = visit.services.sign_in.revoke(&visit.context, key_id, secret, token).await;
    Ok(json_response(revoked.map(|()| json!({})).map_err(ApiError::from)))
}

fn json_response(result: Result<Value, ApiError>) -> Response {
    let (status, body) = match result {
        Ok(body) => (200, body),
        Err(error) => {
            (error.status, json!({ "Error": { "Code": error.code, "Message": error.message } }))
        }
    };
    Response { status, ..Response::file("application/json", body.to_string()) }
}
