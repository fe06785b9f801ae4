//! Turns a handler's response into HTTP, with cookies and security headers.

use bytes::Bytes;
use http::{StatusCode, header};
use http_body_util::Full;
use serde_json::{Value, json};
use web_console::{Body, Cookie, Response, Templates};

use super::{WRITTEN_COOKIE, backend::viewer::Viewer, csrf, visit::Visit};
use crate::runtime::{clock, random};

pub(super) type HttpResponse = http::Response<Full<Bytes>>;

/// Carries a confirmation across a redirect.
const NOTICE_COOKIE: &str = "writ-notice";
const HTML: &str = "text/html; charset=utf-8";
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; \
    frame-ancestors 'none'";

pub(super) fn render(templates: &Templates, visit: &Visit, response: Response) -> HttpResponse {
    let Response { status, body, mut cookies, notice, written } = response;
    let mut set = |name, value| cookies.push(Cookie { name, value, max_age_s: None });
    if let Some(token) = written {
        set(WRITTEN_COOKIE, with_earlier_writes(visit, &token).unwrap_or(token));
    }
    // A browser can go back to a submitted page only if it may keep that page.
    let is_draft = matches!(&body, Body::Page(_, data) if data["is_draft"] == true);
    let mut http = http::Response::builder()
        .status(status)
        .header(header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY)
        .header(header::X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(header::REFERRER_POLICY, "same-origin")
        .header(header::CACHE_CONTROL, if is_draft { "private, no-cache" } else { "no-store" });
    if visit.head.uri.path() == super::signin::SIGN_OUT && status == 303 {
        http = http.header("clear-site-data", "\"cache\"");
    }
    let (content_type, content) = match body {
        Body::File(content_type, content) => (content_type, content),
        Body::Redirect(url) => {
            notice.into_iter().for_each(|notice| set(NOTICE_COOKIE, notice));
            http = http.header(header::LOCATION, url);
            (HTML, String::new())
        }
        Body::Page(template, data) => {
            let secret = visit.cookie(csrf::COOKIE).unwrap_or_else(random::uuid);
            // A script's background request leaves the notice for the next page.
            let carried = visit.cookie(NOTICE_COOKIE).filter(|_| !visit.is_background());
            if carried.is_some() {
                set(NOTICE_COOKIE, String::new());
            }
            let variables = variables(visit, &secret, notice.or(carried), data);
            set(csrf::COOKIE, secret);
            let limits = visit.services.sign_in.limits;
            let page = match visit.caller.as_ref().map(|caller| visit.start(caller)) {
                Some(call) => templates.render_for(Viewer { call, limits }, template, &variables),
                None => templates.render(template, &variables),
            };
            match page {
                Ok(page) => (HTML, page),
                Err(error) => {
                    tracing::error!(%error, template, "cannot render a console page");
                    return internal_error();
                }
            }
        }
    };
    for cookie in visit.set_cookies.iter().chain(&cookies) {
        http = http.header(header::SET_COOKIE, set_cookie(visit, cookie));
    }
    let http = http.header(header::CONTENT_TYPE, content_type);
    http.body(Full::from(content)).unwrap_or_else(|_| internal_error())
}

pub(super) fn internal_error() -> HttpResponse {
    let mut response = http::Response::new(Full::from("The console cannot show this page.\n"));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    response
}

/// Describes the signed-in principal. Templates read the result as `me`.
pub(super) fn principal(visit: &Visit) -> Option<Value> {
    let caller = visit.caller.as_ref()?;
    let described = visit.services.cluster.core.peek(|node| {
        let arn = caller.arn(node.identity()).to_string();
        let account = node.accounts().0.get(&caller.account);
        let alias = account.and_then(|account| account.alias.as_ref()).map(ToString::to_string);
        let (kind, name) = match caller.principal {
            identity::Principal::Root => ("root", Some("Root user")),
            identity::Principal::User(_) => ("user", arn.rsplit('/').next()),
            identity::Principal::Role(_) => ("role", arn.split_once('/').map(|(_, name)| name)),
        };
        let (account, id) = (caller.account.to_string(), caller.unique_id().to_string());
        let assumers = caller.session.iter().flat_map(|session| &session.assumers);
        let assumers: Vec<String> = assumers.map(|(_, id)| id.to_string()).collect();
        let signin_url =
            format!("{}/console/signin/{}", visit.origin(), alias.as_ref().unwrap_or(&account));
        json!({
            "kind": kind, "name": name, "arn": arn, "id": id, "assumers": assumers,
            "account": account, "alias": alias, "signin_url": signin_url,
            "origin": visit.origin(),
            "manages": node.control().first_account() == Some(caller.account),
        })
    });
    described.ok()
}

/// Adds the browser's tokens that `token` does not cover, as from nodes that this one cannot reach.
fn with_earlier_writes(visit: &Visit, token: &str) -> Option<String> {
    let earlier = visit.cookie(WRITTEN_COOKIE)?;
    let joined = visit.services.cluster.core.peek(|node| {
        let covered = node.open_token(token).unwrap_or_default();
        let is_needed =
            |it: &&str| node.open_token(it).is_ok_and(|it| !crdt::dominates(&covered, &it));
        earlier.split(',').filter(is_needed).chain([token]).collect::<Vec<_>>().join(",")
    });
    joined.ok()
}

/// Returns the variables that every template has, overridden by the handler's `data`.
fn variables(visit: &Visit, csrf_secret: &str, notice: Option<String>, data: Value) -> Value {
    let mut variables = json!({
        "me": principal(visit),
        "session": visit.session.as_deref().map(super::signin::describe),
        "node": visit.services.cluster.local.node,
        "path": visit.head.uri.path(),
        "form": visit.fields.to_json(),
        "csrf_token": csrf::token(csrf_secret),
        "submission": random::uuid(),
        "notice": notice,
        "behind": visit.behind,
        "now": clock::wall().secs(),
    });
    if let (Value::Object(variables), Value::Object(data)) = (&mut variables, data) {
        variables.extend(data);
    }
    variables
}

fn set_cookie(visit: &Visit, Cookie { name, value, max_age_s }: &Cookie) -> String {
    let max_age_s = if value.is_empty() { Some(0) } else { *max_age_s };
    let max_age = max_age_s.map(|secs| format!("; Max-Age={secs}")).unwrap_or_default();
    let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
    let secure = if visit.context.secure_transport { "; Secure" } else { "" };
    let prefix = visit.cookie_prefix();
    format!("{prefix}{name}={value}; Path=/; HttpOnly; SameSite=Lax{secure}{max_age}")
}
