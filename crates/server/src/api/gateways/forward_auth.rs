//! Serves forward-auth over HTTP, in the forms of the different proxies.

use aws_api::ApiError;
use gateways::proxy::{
    Reply, S3,
    forward_auth::{self, KEY_HEADER},
};
use http::{HeaderValue, Response, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;

use super::{GatewaysHttp, HttpResponse, Protocol, invalid, status_code};
use crate::api::{
    edge::{callers::Credential, forwarded::ProxyHandler as _},
    listener::Client,
};

pub(super) const PREFIX: &str = "/v1/forward-auth/";
/// The location at which nginx goes on with a request that [`Form::NginxRedirect`] allowed.
const NGINX_LOCATION: &str = "@writ_allowed";

/// The proxy's own configuration selects the form by the path, so a client cannot choose it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// `X-Forwarded-*` describes the request.
    Plain,
    /// Like `Plain`, for a proxy that always sends the body.
    WithBody,
    /// `X-Original-URL` and `X-Original-Method` describe it.
    IngressNginx,
    /// Like `Plain`, for nginx's `proxy_pass`. Unlike `auth_request`, that can send the body, and
    /// gives the client any reply.
    NginxRedirect,
}

impl GatewaysHttp {
    pub(super) async fn forward_auth(
        &self,
        client: &Client,
        parts: &Parts,
        body: Incoming,
    ) -> Result<HttpResponse, ApiError> {
        let mut keys = parts.headers.get_all(KEY_HEADER).iter();
        let key = keys.next().filter(|_| keys.next().is_none()).and_then(|key| key.to_str().ok());
        let (key, action) =
            (Credential::ApiKey(key.unwrap_or_default()), Protocol::ForwardAuth.action());
        // The forwarding headers describe the gateway's client, and the caller is the gateway.
        let gateway = self.callers.requester(&client.peer(), parts, key, action, &|| None).await?;
        let headers = parts.headers.iter().map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        let (form, service) = target(parts);
        let request = match form {
            Form::Plain | Form::WithBody | Form::NginxRedirect => {
                forward_auth::parse(headers.collect())
            }
            Form::IngressNginx => forward_auth::parse_ingress_nginx(headers.collect()),
        };
        let mut request = request.map_err(invalid)?;
        if service != S3 || request.needs_body(service) {
            let body = self.callers.body(client, body).await?;
            // In the other forms, a subrequest can be empty although the client sent a body.
            let is_whole = service != S3 && matches!(form, Form::WithBody | Form::NginxRedirect);
            if is_whole || !body.bytes.is_empty() {
                request.set_body(&body.bytes);
            }
        }
        let mut reply = self.proxies.decide(&gateway, service, request).await?;
        match form {
            Form::NginxRedirect if reply.passes() => {
                reply.headers.push(("x-accel-redirect", NGINX_LOCATION.to_owned()));
            }
            Form::NginxRedirect => {}
            Form::Plain | Form::WithBody | Form::IngressNginx => reply = reply.for_subrequest(),
        }
        Ok(respond(reply))
    }
}

/// Caddy and Traefik pass this reply to the client, so it does not name the gateway's principal.
pub(super) fn refuse_gateway(parts: &Parts, error: &ApiError) -> HttpResponse {
    let (code, message) = match error.status {
        401 => ("InvalidGatewayKey", "the proxy sent no valid API key in `X-Writ-Gateway-Key`"),
        403 => ("GatewayNotAuthorized", "the proxy is not authorized to perform writ:Check"),
        _ => (error.code, error.message.as_str()),
    };
    respond(Reply::error(target(parts).1, error.status, code, message))
}

/// Returns the form and the service that the path names.
fn target(parts: &Parts) -> (Form, &str) {
    let rest = parts.uri.path().strip_prefix(PREFIX).unwrap_or_default();
    match rest.split_once('/') {
        Some(("with-body", service)) => (Form::WithBody, service),
        Some(("ingress-nginx", service)) => (Form::IngressNginx, service),
        Some(("nginx-redirect", service)) => (Form::NginxRedirect, service),
        Some(_) | None => (Form::Plain, rest),
    }
}

fn respond(Reply { status, headers, body }: Reply) -> HttpResponse {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status_code(status);
    for (name, value) in headers {
        match HeaderValue::try_from(value) {
            Ok(value) => drop(response.headers_mut().insert(name, value)),
            Err(_) => *response.status_mut() = http::StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
    response
}
