//! Finds the permissions that an HTTP request needs, for a reverse proxy that asks about it.
//!
//! [`forward_auth`] and [`envoy`] read the proxy's message into a [`ProxiedRequest`]. [`Router`]
//! applies the rules of the service that the proxy names.
//!
//! **Invariants.** A request that matches no rule is refused. So is a request that the backend
//! might read as another method, path or principal than Writ does.

pub mod envoy;
pub mod forward_auth;
mod reply;
mod routes;
mod s3;
mod uri;

use std::net::IpAddr;

pub use self::{
    reply::{Refusal, Reply},
    routes::{InvalidRoute, Route, RouteRule},
    s3::{InvalidHost, S3Host, UNKNOWN_KEYS},
};
use crate::{Permission, TEXT_BYTES_MAX, entry};

/// The header that tells the backend the client's ARN.
const PRINCIPAL_HEADER: &str = "x-writ-principal";
/// The name of the built-in rule set.
const S3: &str = "s3";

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
    /// The address that the proxy received the request from, which can be a load balancer's.
    pub source: IpAddr,
    /// True if the client used TLS.
    pub secure: bool,
}

impl ProxiedRequest {
    /// Returns the client's API key, if the request has one.
    pub fn bearer_key(&self) -> Result<Option<&str>, Refusal> {
        let parts = self.header("authorization")?.and_then(|value| value.split_once(' '));
        Ok(parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer")).map(|(_, key)| key))
    }

    fn header(&self, name: &str) -> Result<Option<&str>, Refusal> {
        let mut values = self.headers.iter().filter(|(key, _)| key == name);
        match (values.next(), values.next()) {
            (first, None) => Ok(first.map(|(_, value)| value.as_str())),
            (_, Some(_)) => Err(Refusal::Header(name.to_owned(), "is repeated")),
        }
    }

    /// Adds each header that the request has to `context`, under its condition key.
    fn copy_headers(
        &self,
        keys: &[(&str, &str)],
        context: &mut crate::Context,
    ) -> Result<(), Refusal> {
        for (name, key) in keys {
            context.extend(self.header(name)?.map(|value| entry(*key, value)));
        }
        Ok(())
    }

    fn check_headers(&self) -> Result<(), Refusal> {
        for (name, value) in &self.headers {
            // CGI and WSGI servers read `x_writ_principal` as `x-writ-principal`.
            let normal = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
            if RESERVED_HEADERS.contains(&normal.as_str()) {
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

impl Router {
    /// Returns the permissions that a request to `service` needs. There is at least one.
    pub fn route(
        &self,
        service: &str,
        request: &ProxiedRequest,
    ) -> Result<Vec<Permission>, Refusal> {
        request.check_headers()?;
        let (path, query) = uri::split(&request.uri)?;
        let mut permissions = match service {
            S3 => s3::route(&self.s3_hosts, request, path, query)?,
            _ => routes::route(&self.routes, service, &request.method, path, query)?,
        };
        for Permission { action: _, resource, context } in &mut permissions {
            context.push(entry("aws:SourceIp", request.source.to_canonical().to_string()));
            context.push(entry("aws:SecureTransport", request.secure.to_string()));
            let keys = [("user-agent", "aws:UserAgent"), ("referer", "aws:Referer")];
            request.copy_headers(&keys, context)?;
            within("resource", resource, TEXT_BYTES_MAX)?;
            for (key, values) in context {
                values.iter().try_for_each(|value| within(key, value, TEXT_BYTES_MAX))?;
            }
        }
        Ok(permissions)
    }

    /// Returns the actions that the rules name.
    pub fn actions(&self) -> Vec<String> {
        let built_in = s3::actions().filter(|_| !self.s3_hosts.is_empty());
        self.routes.iter().map(|route| route.action().to_owned()).chain(built_in).collect()
    }
}

fn within(field: &str, text: &str, bytes_max: usize) -> Result<(), Refusal> {
    if text.len() > bytes_max {
        return Err(Refusal::TooLong { field: field.to_owned(), bytes_max });
    }
    Ok(())
}

#[cfg(test)]
mod tests;
