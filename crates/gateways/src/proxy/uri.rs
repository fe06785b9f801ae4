//! Decodes paths and queries, and refuses the forms that servers read in different ways.
//!
//! **Invariants.** Nothing is normalized: the backend may get the original URI and normalize it
//! differently. A decoded path has the same segments as the escaped one.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::{Refusal, Refusal::Ambiguous, within};

const URI_BYTES_MAX: usize = 16 << 10;
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Splits a request target into its path, without the first slash, and its query.
pub(super) fn split(uri: &str) -> Result<(&str, &str), Refusal> {
    within("uri", uri, URI_BYTES_MAX)?;
    if uri.contains(|c: char| c == '#' || !c.is_ascii_graphic()) {
        return Err(Ambiguous("a character that must be escaped"));
    }
    let uri = uri.strip_prefix('/').ok_or(Ambiguous("no leading slash"))?;
    Ok(uri.split_once('?').unwrap_or((uri, "")))
}

/// Decodes a path from [`split`].
pub(super) fn decode_path(escaped: &str) -> Result<String, Refusal> {
    let path = decode_once(escaped)?;
    if has_second_reading(&path) { Err(Ambiguous("a double escape")) } else { Ok(path) }
}

/// Like [`decode_path`], but the result may have a [second reading](has_second_reading).
pub(super) fn decode_once(escaped: &str) -> Result<String, Refusal> {
    // Servlet containers drop the part of a segment after a semicolon.
    if escaped.contains(';') {
        return Err(Ambiguous("an unescaped semicolon"));
    }
    // Some routers match before they decode, and some after.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/.-_".contains(&byte);
    if escapes(escaped).flatten().any(is_plain) {
        return Err(Ambiguous("an escaped slash, dot, letter, digit, `-` or `_`"));
    }
    let path = decode(escaped)?;
    check_segments(&path).map(|()| path)
}

/// Returns true if a server that decodes twice would find other segments in a decoded path.
pub(super) fn has_second_reading(path: &str) -> bool {
    escapes(path).flatten().any(|byte| b"/\\.%".contains(&byte))
}

/// Refuses a decoded relative path that a file system would resolve to another path.
pub(super) fn check_segments(path: &str) -> Result<(), Refusal> {
    if path.contains(|c: char| c == '\\' || c.is_control()) {
        Err(Ambiguous("a backslash or a control character"))
    } else if path.starts_with('/') || path.contains("//") {
        Err(Ambiguous("an empty segment"))
    } else {
        check_dots(path)
    }
}

/// Refuses a decoded path with a dot segment or a control character.
pub(super) fn check_dots(path: &str) -> Result<(), Refusal> {
    let is_dots =
        |segment: &str| matches!(segment.split(';').next().map(str::trim), Some("." | ".."));
    if path.contains(char::is_control) {
        Err(Ambiguous("a control character"))
    } else if path.split(['/', '\\']).any(is_dots) {
        Err(Ambiguous("a dot segment"))
    } else {
        Ok(())
    }
}

/// A query in which each parameter occurs once. The names stay escaped, so an escaped name never
/// equals a known one.
pub(super) struct Query(BTreeMap<String, String>);

impl Query {
    pub(super) fn parse(escaped: &str) -> Result<Self, Refusal> {
        if escaped.contains(';') {
            return Err(Ambiguous("an unescaped semicolon"));
        }
        let mut parameters = BTreeMap::new();
        for pair in escaped.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if parameters.insert(name.to_owned(), decode(&value.replace('+', " "))?).is_some() {
                return Err(Ambiguous("a repeated query parameter"));
            }
        }
        Ok(Self(parameters))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Removes the parameters whose names pass a test, and returns them.
    pub(super) fn extract(&mut self, test: impl Fn(&str) -> bool) -> Vec<(String, String)> {
        self.0.extract_if(.., |name, _| test(name)).collect()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }
}

pub(super) fn decode(escaped: &str) -> Result<String, Refusal> {
    if escapes(escaped).any(|byte| byte.is_none()) {
        return Err(Ambiguous("a malformed escape"));
    }
    let text = percent_decode_str(escaped).decode_utf8();
    text.map(Into::into).map_err(|_| Ambiguous("invalid UTF-8"))
}

/// Escapes all but the unreserved characters.
pub(super) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Yields the byte of each `%XX`, and `None` for each other percent sign.
fn escapes(text: &str) -> impl Iterator<Item = Option<u8>> {
    text.split('%').skip(1).map(|rest| {
        let digits = rest.get(..2).filter(|digits| !digits.starts_with('+'))?;
        u8::from_str_radix(digits, 16).ok()
    })
}
