//! Finds the permissions that an HTTP request needs, for a reverse proxy that asks about it.
//!
//! [`forward_auth`] and [`envoy`] read the proxy's message into a [`ProxiedRequest`]. [`Router`]
//! applies the rules of the service that the proxy names, and [`S3Rules`] those of S3.
//!
//! **Invariants.** A request that matches no rule is refused. So is a request that the backend
//! might read as another method, path or principal than Writ does.

pub mod envoy;
pub mod forward_auth;
mod keys;
mod reply;
mod routes;
mod s3;
mod services;
mod spellings;
mod uri;

use std::net::IpAddr;

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

pub use self::{
    keys::{HEADER_KEYS, route_shows_absence, store_shows_absence},
    reply::{Refusal, Reply},
    routes::{InvalidRoute, Route, RouteRule},
    s3::{
        BucketList, BucketOwners, Guard, Guarded, IfPresent, InvalidHost, Next, NoBucketList,
        S3Call, S3Host, S3Refusal, S3Rules, StoreKind, StoreRequest, UNKNOWN_KEYS, UPLOAD_KEYS,
    },
    services::{ServiceSettings, UserBy, UserHeader},
};
use crate::{Permission, TEXT_BYTES_MAX, entry};

/// The header that tells the backend the client's ARN.
const PRINCIPAL_HEADER: &str = "x-writ-principal";
/// The name of the built-in rule set.
pub const S3: &str = "s3";

/// Headers that a client must not send. Web frameworks let them replace the method or the path.
const RESERVED_HEADERS: [&str; 6] = [
    PRINCIPAL_HEADER,
    "x-http-method",
    "x-http-method-override",
    "x-method-override",
    "x-original-url",
    "x-rewrite-url",
];

/// A client's request, as a proxy reports it. The headers and the URI hold credentials.
pub struct ProxiedRequest {
    /// The HTTP method.
    pub method: String,
    /// The path and the query, escaped as on the wire.
    pub uri: String,
    /// The headers, with `host`. The names are in lower case.
    pub headers: Vec<(String, String)>,
    /// The SHA-256 of the body in hex, if the proxy sent the whole body.
    pub body_sha256: Option<String>,
    /// The body, if the proxy sent it and the rules [need it](Self::needs_body).
    pub body: Option<Vec<u8>>,
    /// The address that the proxy received the request from, which can be a load balancer's.
    pub source: IpAddr,
    /// True if the client used TLS.
    pub secure: bool,
}

impl ProxiedRequest {
    /// Returns the client's API key or JWT, if the request has one.
    pub fn bearer_key(&self) -> Result<Option<&str>, Refusal> {
        let parts = self.header("authorization")?.and_then(|value| value.split_once(' '));
        Ok(parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, key)| key))
    }

    /// Returns true if the request has no credential, not even a malformed one.
    pub fn is_anonymous(&self) -> bool {
        self.header("authorization") == Ok(None)
            && !self.uri.to_ascii_lowercase().contains("x-amz-")
    }

    /// Returns true if the rules of `service` read the body of this request.
    pub fn needs_body(&self, service: &str) -> bool {
        service == S3 && s3::needs_body(self)
    }

    /// Returns true if the request may have a body that the proxy has not sent. HTTP/2 and a
    /// subrequest need not announce one.
    pub fn may_hide_body(&self) -> bool {
        let is_empty = match self.header("content-length") {
            Ok(None) => matches!(self.method.as_str(), "GET" | "HEAD" | "OPTIONS" | "DELETE"),
            length => length == Ok(Some("0")),
        };
        self.body_sha256.is_none() && !(is_empty && self.header("transfer-encoding") == Ok(None))
    }

    /// Attaches a whole body.
    pub fn set_body(&mut self, body: &[u8]) {
        self.body_sha256 = Some(HEXLOWER.encode(&Sha256::digest(body)));
        self.body = Some(body.to_vec());
    }

    /// Returns the method that a CORS preflight asks about.
    fn preflight_method(&self) -> Result<Option<&str>, Refusal> {
        if self.method != "OPTIONS" || self.header("origin")?.is_none() {
            return Ok(None);
        }
        self.header("access-control-request-method")
    }

    fn header(&self, name: &str) -> Result<Option<&str>, Refusal> {
        let mut values = self.headers.iter().filter(|(key, _)| key == name);
        match (values.next(), values.next()) {
            (first, None) => Ok(first.map(|(_, value)| value.as_str())),
            (_, Some(_)) => Err(Refusal::Header(name.to_owned(), "is repeated")),
        }
    }

    fn check_headers(&self) -> Result<(), Refusal> {
        for (name, value) in &self.headers {
            let normal = normal_name(name);
            // Azure Application Gateway adds this header to every request.
            let is_echo = normal == "x-original-url"
                && (*value == self.uri || self.uri.split('?').next() == Some(value));
            if RESERVED_HEADERS.contains(&normal.as_str()) && !is_echo {
                return Err(Refusal::Header(normal, "is not allowed"));
            }
            // A proxy removes the headers that `Connection` lists, after Writ has relied on them.
            if name == "connection" && value.to_ascii_lowercase().contains("x-") {
                return Err(Refusal::Header(normal, "lists an end-to-end header"));
            }
        }
        Ok(())
    }
}

/// The rules of all services.
#[derive(Clone, Debug, Default)]
pub struct Router {
    /// The configured routes. The first match counts.
    pub routes: Vec<Route>,
    /// The host names of the S3 store.
    pub s3_hosts: Vec<S3Host>,
}

/// The needs of one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routed {
    /// The position of the configured rule that applies; `None` for S3.
    pub rule: Option<usize>,
    /// The client needs all of them. There are none if the request is public.
    pub permissions: Vec<Permission>,
    /// The condition keys whose values are too long to pass on.
    pub unknown_keys: Vec<String>,
    /// True for the later calls of a multipart upload, which do not repeat the [`UPLOAD_KEYS`].
    pub continues_upload: bool,
}

impl Routed {
    /// Adds the condition keys of the client's connection, and applies the limits on sizes.
    fn with_connection(mut self, request: &ProxiedRequest) -> Result<Self, Refusal> {
        for Permission { action: _, resource, context } in &mut self.permissions {
            context.push(entry("aws:SourceIp", request.source.to_canonical().to_string()));
            context.push(entry("aws:SecureTransport", request.secure.to_string()));
            for (name, key) in HEADER_KEYS {
                context.extend(request.header(name)?.map(|value| entry(key, value)));
            }
            within("resource", resource, TEXT_BYTES_MAX)?;
            let is_long = |value: &String| value.len() > TEXT_BYTES_MAX;
            let long = context.extract_if(.., |(_, values)| values.iter().any(is_long));
            self.unknown_keys.extend(long.map(|(key, _)| key));
        }
        self.unknown_keys.sort();
        self.unknown_keys.dedup();
        Ok(self)
    }
}

impl Router {
    /// Applies the rules of `service` to a request that the proxy will pass on unchanged.
    pub fn resolve(&self, service: &str, request: &ProxiedRequest) -> Result<Routed, Refusal> {
        if service == S3 {
            let rules = S3Rules::new(self.s3_hosts.clone(), BucketOwners::default(), None);
            let call = rules.resolve(request).map_err(S3Refusal::into_shared)?;
            return (call.next == Next::Pass).then_some(call.routed).ok_or(Refusal::NoRoute);
        }
        request.check_headers()?;
        let (path, query) = uri::split(&request.uri)?;
        routes::route(&self.routes, service, request, path, query)?.with_connection(request)
    }

    /// Returns the actions that the rules name.
    pub fn actions(&self) -> Vec<String> {
        let built_in = s3::actions().filter(|_| !self.s3_hosts.is_empty());
        self.routes.iter().filter_map(Route::action).map(str::to_owned).chain(built_in).collect()
    }
}

/// Returns a header's name as CGI and WSGI servers read it: `x_user` is `x-user` there.
fn normal_name(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric(), "-")
}

fn within(field: &str, text: &str, bytes_max: usize) -> Result<(), Refusal> {
    if text.len() > bytes_max {
        return Err(Refusal::TooLong { field: field.to_owned(), bytes_max });
    }
    Ok(())
}

#[cfg(test)]
mod tests;
