//! Parses TOML that may hold secrets. The library's own errors quote lines and values.

use serde::de::DeserializeOwned;

use crate::text_file::line_at;

/// Parses the text of a settings or context file.
///
/// # Errors
/// The line number, the key and the expected form, without the line's text.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    toml::from_str(text).map_err(|error| describe(error, text))
}

fn describe(mut error: toml::de::Error, text: &str) -> String {
    // Without its input, the error prints the key's path after the message.
    error.set_input(None);
    let printed = error.to_string();
    let key = printed.strip_prefix(error.message()).unwrap_or_default().trim();
    let cause = without_value(error.message());
    let Some(span) = error.span().filter(|span| span.end > 0) else { return cause };
    let line = line_at(text.as_bytes(), span.start);
    let place = format!("line {line} {key}");
    let hint = text.lines().nth(line - 1).and_then(|line| line.chars().find_map(pasted_character));
    format!("{}: {cause}{}", place.trim_end(), hint.unwrap_or_default())
}

/// Removes the value from serde's messages, such as `invalid type: string "x", expected u32`.
fn without_value(message: &str) -> String {
    if message.starts_with("invalid type:") || message.starts_with("invalid value:") {
        let found = message.split(['"', '`', ',']).next().unwrap_or_default().trim_end();
        let (_, expected) = message.rsplit_once(", expected ").unwrap_or(("", "another value"));
        let expected = match expected {
            "u16" | "u32" | "u64" | "usize" => "a non-negative integer without quotes",
            _ if expected.starts_with("struct ") => "a table",
            _ => expected,
        };
        return format!("{found}, expected {expected}");
    }
    message.to_owned()
}

fn pasted_character(character: char) -> Option<&'static str> {
    match character {
        '\u{a0}' => Some(" (the line has a no-break space)"),
        '\u{200b}' | '\u{feff}' => Some(" (the line has a zero-width space or byte order mark)"),
        '\u{2018}'..='\u{201f}' => Some(" (the line has typographic quotes)"),
        _ => None,
    }
}
