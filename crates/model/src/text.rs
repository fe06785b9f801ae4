//! The text of a body that arrives over the network.

use std::borrow::Cow;

/// Reads UTF-8 without its byte order mark, because a client may send a file as an editor saved it.
/// Returns `None` for other bytes.
///
/// ```
/// assert_eq!(model::text::from_utf8(b"\xef\xbb\xbf{}"), Some("{}"));
/// assert_eq!(model::text::from_utf8(b"caf\xe9"), None);
/// ```
pub fn from_utf8(bytes: &[u8]) -> Option<&str> {
    // The library copies the text only to replace malformed bytes.
    match encoding_rs::UTF_8.decode_with_bom_removal(bytes).0 {
        Cow::Borrowed(text) => Some(text),
        Cow::Owned(_) => None,
    }
}
