//! Validates region names that callers supply, before reports and conditions see them.

/// The longest region in a signature's scope, in bytes: it is cached, and conditions see it.
pub const REGION_BYTES_MAX: usize = 64;
/// What a region is: letters, digits, `-`, `_` and `.`, a letter or digit first. It is written in
/// reports, where a spreadsheet would carry out what begins with a sign. None is one, too.
pub fn is_region(text: &str) -> bool {
    let inside = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let begins = text.bytes().next().is_none_or(|byte| byte.is_ascii_alphanumeric());
    text.len() <= REGION_BYTES_MAX && begins && text.bytes().all(inside)
}
