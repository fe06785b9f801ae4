//! Percent-encoding (RFC 3986, section 2.1), as queries, forms and policy documents use it.
//!
//! **Invariants.** What [`encode`] writes, [`decode`] reads back.
//!
//! **Must not know:** what the text means.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode, percent_encode};
use thiserror::Error;

/// All characters but RFC 3986's unreserved ones.
pub(crate) const RESERVED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// A malformed escape. The texts are AWS's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub(crate) enum EscapeError {
    #[error("Illegal hex character in escape % pattern")]
    IllegalHex,
    #[error("Incomplete trailing escape % sequence")]
    Incomplete,
}

/// Escapes the bytes of `escaped` and those outside ASCII, with upper-case digits.
pub(crate) fn encode(bytes: &[u8], escaped: &'static AsciiSet) -> String {
    percent_encode(bytes, escaped).collect()
}

/// Encodes names and values as `application/x-www-form-urlencoded`.
pub fn encode_form<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let escape = |text: &str| encode(text.as_bytes(), RESERVED);
    let pair = |(name, value)| format!("{}={}", escape(name), escape(value));
    pairs.into_iter().map(pair).collect::<Vec<_>>().join("&")
}

/// Undoes escapes; `+` is a space, as HTML forms have it and as AWS reads a query.
pub(crate) fn decode(bytes: &[u8]) -> Result<Vec<u8>, EscapeError> {
    // The library would keep a malformed escape as text.
    for at in memchr::memchr_iter(b'%', bytes) {
        let digits = bytes.get(at + 1..at + 3).ok_or(EscapeError::Incomplete)?;
        if !digits.iter().all(u8::is_ascii_hexdigit) {
            return Err(EscapeError::IllegalHex);
        }
    }
    let spaced: Vec<u8> =
        bytes.iter().map(|&byte| if byte == b'+' { b' ' } else { byte }).collect();
    Ok(match Cow::from(percent_decode(&spaced)) {
        Cow::Borrowed(_) => spaced,
        Cow::Owned(decoded) => decoded,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_reads_back() {
        let bytes: Vec<u8> = (0..=255).collect();
        assert_eq!(decode(encode(&bytes, RESERVED).as_bytes()), Ok(bytes));
        assert_eq!(encode("a b/ü~".as_bytes(), RESERVED), "a%20b%2F%C3%BC~");
        assert_eq!(decode(b"a+%2b%252B"), Ok(b"a +%2B".to_vec()));
    }

    #[test]
    fn broken_escapes_are_refused() {
        assert_eq!(decode(b"a%2"), Err(EscapeError::Incomplete));
        assert_eq!(decode(b"%"), Err(EscapeError::Incomplete));
        assert_eq!(decode(b"%+1"), Err(EscapeError::IllegalHex));
        assert_eq!(decode(b"%g1"), Err(EscapeError::IllegalHex));
    }
}
