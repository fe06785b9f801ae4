//! Refuses the paths, queries and headers that applications read in different ways.
//!
//! **Invariants.** Nothing is normalized. A decoded path has the same segments as the escaped one.

use http::{HeaderMap, StatusCode, header::AUTHORIZATION};
use percent_encoding::percent_decode_str;

use super::Rejection;

const TARGET_BYTES_MAX: usize = 16 << 10;
/// Frameworks let these headers replace the method, the path or the principal.
const RESERVED_HEADERS: [&str; 5] = [
    "x-http-method",
    "x-http-method-override",
    "x-method-override",
    "x-rewrite-url",
    "x-writ-principal",
];

pub(super) fn check_headers(headers: &HeaderMap, target: &str) -> Result<(), Rejection> {
    let normal = |name: &str| name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let path = target.split_once('?').map_or(target, |(path, _)| path);
    let is_overridden = headers.iter().any(|(name, value)| match &*normal(name.as_str()) {
        // Azure Application Gateway adds this header to every request.
        "x-original-url" => value != target && value != path,
        name => RESERVED_HEADERS.contains(&name),
    });
    let problem = if is_overridden {
        "a header overrides the method, the path or the principal"
    } else if headers.get_all(AUTHORIZATION).iter().count() > 1 {
        "the Authorization header is repeated"
    } else {
        return Ok(());
    };
    Err(Rejection(StatusCode::BAD_REQUEST, problem))
}

/// Returns the decoded path of a raw path and query, or `None` if either is ambiguous.
pub(super) fn decoded_path(target: &str) -> Option<String> {
    let (escaped, query) = target.split_once('?').unwrap_or((target, ""));
    let is_override = |pair: &str| {
        let name = percent_decode_str(pair.split_once('=').map_or(pair, |(name, _)| name));
        name.decode_utf8_lossy().eq_ignore_ascii_case("_method")
    };
    // Some routers match before they decode, and some after.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/.-_".contains(&byte);
    if target.len() > TARGET_BYTES_MAX
        || target.contains(|c: char| c == '#' || !c.is_ascii_graphic())
        || escaped.contains(';')
        || escapes(escaped).any(|byte| byte.is_none_or(is_plain))
        || query.split(['&', ';']).any(is_override)
    {
        return None;
    }
    let path = percent_decode_str(escaped).decode_utf8().ok()?;
    let is_escaped_twice = escapes(&path).flatten().any(|byte| b"/\\.%".contains(&byte));
    (!is_escaped_twice && has_plain_segments(&path)).then(|| path.into_owned())
}

/// Returns true for an absolute path that a file system would not resolve to another one.
pub(super) fn has_plain_segments(path: &str) -> bool {
    let is_dots =
        |segment: &str| matches!(segment.split(';').next().map(str::trim), Some("." | ".."));
    path.starts_with('/')
        && !path.contains(|c: char| c == '\\' || c.is_control())
        && !path.contains("//")
        && !path.split('/').any(is_dots)
}

/// Yields the byte of each escape, and `None` for each other percent sign.
fn escapes(text: &str) -> impl Iterator<Item = Option<u8>> {
    text.split('%').skip(1).map(|rest| {
        let digits = rest.get(..2).filter(|digits| !digits.starts_with('+'))?;
        u8::from_str_radix(digits, 16).ok()
    })
}
