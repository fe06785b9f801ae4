//! The condition keys that a client's request shows.
//!
//! **Invariants.** A key that the request leaves in doubt is unknown. A proxy's address never
//! counts as the client's, even if the client has written it into a forwarding header.

use std::net::IpAddr;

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

/// Only a header's last entry shows that an address is the client's, unless `source_ip` itself
/// took it from a header.
fn address(parts: &Parts, source_ip: SourceIp) -> Option<String> {
    let address = source_ip(parts)?.to_canonical();
    let text = address.to_string();
    let is_last = |name: &&str| entries(&parts.headers, name).last().is_none_or(|it| *it == text);
    (FORWARDING_HEADERS.iter().all(is_last) || follows_headers(parts, source_ip, address))
        .then_some(text)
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
