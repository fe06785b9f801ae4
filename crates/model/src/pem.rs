//! Restores the layout of PEM text that an editor, a template or a paste has changed.

/// The length of a base64 line in strict PEM (RFC 7468).
const LINE_CHARS: usize = 64;

/// Removes byte order marks, indentation and blank lines, and wraps base64 as strict parsers
/// require. It does not validate the text.
///
/// ```
/// let pasted = "\u{feff}  -----BEGIN X-----\r\n  AAAA \r\n\r\n  BBBB\r\n  -----END X-----\r\n";
/// assert_eq!(model::pem::normalize(pasted), "-----BEGIN X-----\nAAAABBBB\n-----END X-----\n");
/// ```
pub fn normalize(text: &str) -> String {
    // Growing the buffer would leave copies of a private key in freed memory.
    let mut normal = String::with_capacity(text.len() + text.len() / LINE_CHARS + 2);
    let (mut in_block, mut column) = (false, 0);
    for line in text.split(['\r', '\n']).map(trim).filter(|line| !line.is_empty()) {
        if in_block && !line.starts_with("-----") {
            for character in line.chars().filter(|character| !character.is_whitespace()) {
                normal.push(character);
                column = (column + 1) % LINE_CHARS;
                if column == 0 {
                    normal.push('\n');
                }
            }
        } else {
            if std::mem::take(&mut column) != 0 {
                normal.push('\n');
            }
            in_block = line.starts_with("-----BEGIN ");
            normal.extend([line, "\n"]);
        }
    }
    normal
}

/// A client that reads a file as Windows-1252 sends its byte order mark as three characters.
fn trim(line: &str) -> &str {
    line.trim_start_matches('\u{feff}').trim_start_matches("\u{ef}\u{bb}\u{bf}").trim()
}
