//! The canonical form of a request, which is what a signature covers.
//! AWS: "Create a signed AWS API request", step 1.
//!
//! **Invariants.** Computed from the request as it is on the wire, and from nothing else.
//!
//! **Must not know:** keys, dates, scopes.

use super::{AuthError, Header, HttpRequest, verifier::is_s3};
use crate::protocol::percent::{RESERVED, decode, encode};

/// Headers whose meaning is lost if they are given twice.
const ONCE: &[&str] = &[
    "authorization",
    "date",
    "host",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-security-token",
];

/// Most canonical heads are shorter than this.
const USUAL_BYTES: usize = 512;

/// A request's headers, sorted by [`key`]. Equal names keep the order of the wire.
pub(super) struct Headers<'a>(Vec<(&'a str, &'a [u8])>);

impl<'a> Headers<'a> {
    pub(super) fn new(headers: impl IntoIterator<Item = &'a (impl Header + 'a)>) -> Self {
        let mut headers: Vec<_> = headers.into_iter().map(Header::pair).collect();
        headers.sort_by_key(|(name, _)| key(name));
        Self(headers)
    }

    /// Those of a request that came in, unless one is there twice that must not be.
    pub(super) fn once(headers: &'a [impl Header]) -> Result<Self, AuthError> {
        let headers = Self::new(headers);
        let pairs = headers.names().zip(headers.names().skip(1)).filter(|(one, next)| one == next);
        let repeated = pairs.filter_map(|(name, _)| ONCE.iter().find(|once| **once == name)).min();
        repeated.map_or(Ok(headers), |name| Err(AuthError::RepeatedHeader(name)))
    }

    /// The name of each header, with repetitions and not in alphabetical order.
    pub(super) fn names(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().map(|(name, _)| *name)
    }

    /// The values of all headers of this name.
    pub(super) fn get(&self, wanted: &str) -> impl Iterator<Item = &'a [u8]> {
        let (_, from) =
            self.0.split_at(self.0.partition_point(|(name, _)| key(name) < key(wanted)));
        from.iter().map_while(move |&(name, value)| (name == wanted).then_some(value))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.get(name).next().is_some()
    }

    /// The first header of this name, as text.
    pub(super) fn text(&self, name: &str) -> Option<Result<&'a str, std::str::Utf8Error>> {
        self.get(name).next().map(std::str::from_utf8)
    }
}

/// The length decides most comparisons.
fn key(name: &str) -> (usize, &str) {
    (name.len(), name)
}

/// The canonical form up to the body's hash, which is its last line.
pub(super) fn canonical_head(
    request: &HttpRequest<'_, impl Header>,
    service: &str,
    headers: &Headers<'_>,
    signed: &[&str],
) -> Result<Vec<u8>, AuthError> {
    let mut canonical = Vec::with_capacity(USUAL_BYTES);
    // AWS: the names of S3's objects are signed as they are, for `a//b` is another than `a/b`.
    let path = if is_s3(service) { request.path.to_owned() } else { canonical_path(request.path) };
    for line in [request.method, &path, &canonical_query(request.query)?] {
        canonical.extend_from_slice(line.as_bytes());
        canonical.push(b'\n');
    }
    for name in signed {
        canonical.extend_from_slice(name.as_bytes());
        canonical.push(b':');
        for (at, value) in headers.get(name).enumerate() {
            canonical.extend((at > 0).then_some(b','));
            push_trimmed(&mut canonical, value);
        }
        canonical.push(b'\n');
    }
    canonical.push(b'\n');
    for (at, name) in signed.iter().enumerate() {
        canonical.extend((at > 0).then_some(b';'));
        canonical.extend_from_slice(name.as_bytes());
    }
    canonical.push(b'\n');
    Ok(canonical)
}

/// Without empty, `.` and `..` segments, and escaped once more than on the wire.
fn canonical_path(path: &str) -> String {
    if path == "/" {
        return path.to_owned();
    }
    let mut segments = Vec::new();
    for segment in path.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            other => segments.push(other),
        }
    }
    let mut normal = "/".to_owned() + &segments.join("/");
    if path.ends_with('/') && !segments.is_empty() {
        normal.push('/');
    }
    encode(normal.as_bytes(), const { &RESERVED.remove(b'/') })
}

/// Sorted by escaped name and value, each escaped in exactly one way.
fn canonical_query(query: &str) -> Result<String, AuthError> {
    let mut pairs = Vec::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let escape = |text: &str| decode(text.as_bytes()).map(|plain| encode(&plain, RESERVED));
        pairs.push((escape(name)?, escape(value)?));
    }
    pairs.sort();
    let pairs: Vec<String> =
        pairs.into_iter().map(|(name, value)| format!("{name}={value}")).collect();
    Ok(pairs.join("&"))
}

/// No white space around the value, single spaces inside.
fn push_trimmed(canonical: &mut Vec<u8>, value: &[u8]) {
    // A session token is long. The compiler finds the least of many bytes at once.
    if value.iter().copied().fold(u8::MAX, u8::min) > b' ' {
        return canonical.extend_from_slice(value);
    }
    let words = value.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    for (at, word) in words.enumerate() {
        canonical.extend((at > 0).then_some(b' '));
        canonical.extend_from_slice(word);
    }
}
