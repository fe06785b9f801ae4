//! Reads the subrequest of nginx's `auth_request`, Caddy's `forward_auth` and Traefik's
//! `forwardAuth`. It has the client's headers, and the rest of the request in `X-Forwarded-*`.
//!
//! **Invariants.** Each fact has one header, which is required and has no fallback. A proxy that
//! fails to set it breaks every honest request, so the mistake cannot go unnoticed.

use std::net::{IpAddr, SocketAddr};

use super::ProxiedRequest;
use crate::InvalidField;

/// The header with the proxy's own API key. `Authorization` belongs to the client.
pub const KEY_HEADER: &str = "x-writ-gateway-key";

/// Rebuilds the client's request from the subrequest's headers, whose names are in lower case.
pub fn parse(mut headers: Vec<(String, String)>) -> Result<ProxiedRequest, InvalidField> {
    let mut take = |name: &str| take(&mut headers, name);
    let (method, uri) = (take("x-forwarded-method")?, take("x-forwarded-uri")?);
    let host = take("x-forwarded-host")?;
    let secure = matches!(take("x-forwarded-proto")?.as_str(), "https" | "wss");
    // The proxy itself wrote the last entry. The node decides whether it trusts the others.
    let hops = take("x-forwarded-for")?;
    let source = hops.rsplit(',').next().and_then(|last| hop_address(last.trim()));
    let source =
        source.ok_or_else(|| InvalidField::new("x-forwarded-for", "is not an IP address"))?;
    // Some SDKs sign `Content-Length`, which a subrequest without a body cannot keep. Only the
    // signature check reads this value.
    let length = take("x-forwarded-content-length").ok().filter(|length| !length.is_empty());
    headers.retain(|(name, _)| !["host", "content-length", KEY_HEADER].contains(&name.as_str()));
    headers.extend([("host".to_owned(), host), ("x-forwarded-for".to_owned(), hops)]);
    headers.extend(length.map(|length| ("content-length".to_owned(), length)));
    Ok(ProxiedRequest { method, uri, headers, body_sha256: None, body: None, source, secure })
}

/// Like [`parse`], for the subrequest of ingress-nginx's `auth-url`. That proxy passes a client's
/// own `X-Forwarded-Uri` on, so the two forms must never be mixed.
pub fn parse_ingress_nginx(
    mut headers: Vec<(String, String)>,
) -> Result<ProxiedRequest, InvalidField> {
    let url = take(&mut headers, "x-original-url")?;
    let method = take(&mut headers, "x-original-method")?;
    // nginx refuses a `Host` with a slash.
    let split = url
        .split_once("://")
        .and_then(|(scheme, rest)| Some((scheme, rest.split_at_checked(rest.find('/')?)?)));
    let (scheme, (host, uri)) =
        split.ok_or_else(|| InvalidField::new("x-original-url", "is not an absolute URL"))?;
    for (part, value) in [("method", &*method), ("proto", scheme), ("host", host), ("uri", uri)] {
        let name = format!("x-forwarded-{part}");
        headers.retain(|(other, _)| *other != name);
        headers.push((name, value.to_owned()));
    }
    parse(headers)
}

/// Removes a header that must occur exactly once, and returns its value.
fn take(headers: &mut Vec<(String, String)>, name: &str) -> Result<String, InvalidField> {
    let mut values = headers.extract_if(.., |(key, _)| key == name);
    match (values.next(), values.next()) {
        (Some((_, value)), None) => Ok(value),
        (None, _) => Err(InvalidField::new(name, "is missing")),
        (Some(_), Some(_)) => Err(InvalidField::new(name, "is repeated")),
    }
}

/// Reads one entry of `X-Forwarded-For`. Some proxies add brackets or a port.
pub fn hop_address(hop: &str) -> Option<IpAddr> {
    let with_port = || Some(hop.parse::<SocketAddr>().ok()?.ip());
    hop.trim_matches(['[', ']']).parse().ok().or_else(with_port)
}
