//! The condition keys that a client's request shows.
//!
//! **Invariants.** A key that the request leaves in doubt is unknown. A proxy's address never
//! counts as the client's, even if the client has written it into a forwarding header.

use std::net::{IpAddr, SocketAddr};

use http::{
    HeaderMap, HeaderName, HeaderValue,
    header::{REFERER, USER_AGENT},
    request::Parts,
};

use crate::{Caller, Subject, facts::VALUE_BYTES_MAX};

const FORWARDING_HEADERS: [&str; 3] = ["x-forwarded-for", "x-real-ip", "forwarded"];

type SourceIp = fn(&Parts) -> Option<IpAddr>;

pub(super) fn caller(subject: Subject, origin: &str, parts: &Parts, source_ip: SourceIp) -> Caller {
    let scheme = entries(&parts.headers, "x-forwarded-proto").first().map(|it| it.to_lowercase());
    let is_secure =
        origin.starts_with("https:") && !matches!(scheme.as_deref(), Some("http" | "ws"));
    let mut caller = Caller::new(subject);
    for (key, values) in [
        ("aws:SecureTransport", Some(vec![is_secure.to_string()])),
        ("aws:SourceIp", address(parts, source_ip).map(|address| vec![address])),
        ("aws:UserAgent", header(&parts.headers, &USER_AGENT)),
        ("aws:Referer", header(&parts.headers, &REFERER)),
    ] {
        match values {
            Some(values) => _ = caller.context.insert(key.to_owned(), values),
            None => caller.unknown.push(key.to_owned()),
        }
    }
    caller
}

/// The address is unknown if its sender forwards for another one. If `source_ip` took it from a
/// header, the entries after it are listed proxies, and only that header counts.
fn address(parts: &Parts, source_ip: SourceIp) -> Option<String> {
    let address = source_ip(parts)?.to_canonical();
    let hops = |name| entries(&parts.headers, name).into_iter().filter(|it| !it.is_empty());
    let mut lists = FORWARDING_HEADERS.map(|name| Vec::from_iter(hops(name).map(|it| host(&it))));
    let read =
        lists.iter().find_map(|hops| hops.get(..hops.iter().rposition(|it| *it == Some(address))?));
    if let Some(earlier) = read.filter(|_| follows_headers(parts, source_ip, address)) {
        lists = [earlier.to_vec(), Vec::new(), Vec::new()];
    }
    lists.iter().flatten().all(|hop| *hop == Some(address)).then(|| address.to_string())
}

/// Returns the address in one entry of a forwarding header.
fn host(entry: &str) -> Option<IpAddr> {
    let entry = entry.to_ascii_lowercase();
    let client = entry.split(';').find_map(|pair| pair.trim().strip_prefix("for="));
    let text = client.unwrap_or(&entry).trim_matches('"');
    let with_port = || Some(text.parse::<SocketAddr>().ok()?.ip());
    Some(text.trim_matches(['[', ']']).parse().ok().or_else(with_port)?.to_canonical())
}

/// Returns true if `source_ip` gives another address once the headers have that one in its place.
fn follows_headers(parts: &Parts, source_ip: SourceIp, address: IpAddr) -> bool {
    let other = match address {
        IpAddr::V4(address) => IpAddr::V4((address.to_bits() ^ 1).into()),
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() ^ 1).into()),
    };
    let (old, new, mut parts) = (address.to_string(), other.to_string(), parts.clone());
    for value in parts.headers.values_mut() {
        let replaced = value.to_str().map(|text| HeaderValue::try_from(text.replace(&old, &new)));
        if let Ok(Ok(replaced)) = replaced {
            *value = replaced;
        }
    }
    source_ip(&parts).is_some_and(|found| found.to_canonical() == other)
}

/// Returns the comma-separated entries of all of a header's lines.
fn entries(headers: &HeaderMap, name: &str) -> Vec<String> {
    let bytes = headers.get_all(name).iter().flat_map(|it| it.as_bytes().split(|it| *it == b','));
    bytes.map(|entry| String::from_utf8_lossy(entry).trim().to_owned()).collect()
}

/// Returns no value for a missing header, and `None` for one that is repeated or unreadable.
fn header(headers: &HeaderMap, name: &HeaderName) -> Option<Vec<String>> {
    let text = |line: &HeaderValue| {
        str::from_utf8(line.as_bytes())
            .ok()
            .filter(|it| it.len() <= VALUE_BYTES_MAX)
            .map(Into::into)
    };
    let lines: Vec<_> = headers.get_all(name).iter().map(text).collect::<Option<_>>()?;
    (lines.len() <= 1).then_some(lines)
}
