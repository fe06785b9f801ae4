//! Renders an event as text and as JSON.
//!
//! **Invariants.** An event takes exactly one line, whatever its fields hold.

use model::Timestamp;
use serde_json::{Value, json};
use wire::v1::ChangeEvent;

use crate::options::Format;

pub(super) fn line(event: &ChangeEvent, format: Format) -> String {
    match format {
        Format::Table => columns(event) + "\n",
        Format::Json => ascii(&value(event).to_string()) + "\n",
    }
}

/// Returns the event in the form of the HTTP API.
pub(super) fn value(event: &ChangeEvent) -> Value {
    let ChangeEvent { id, cause, arn, action, author, token, time_ms } = event;
    json!({
        "id": id, "cause": cause, "arn": arn, "action": action, "author": author, "token": token,
        "time_ms": time_ms,
    })
}

/// Always returns five words, so that a script can split the line.
fn columns(event: &ChangeEvent) -> String {
    let ChangeEvent { id: _, cause, arn, action, author, token: _, time_ms } = event;
    let time = if *time_ms == 0 { String::new() } else { Timestamp::from_ms(*time_ms).to_string() };
    let word = |text: &String| match text.as_str() {
        "" => "-".to_owned(),
        text => text.replace(|c: char| c.is_control() || c.is_whitespace(), "\u{fffd}"),
    };
    [&time, cause, action, arn, author].map(word).join("  ")
}

/// JSON lets a string hold characters at which some readers end a line, such as U+2028.
fn ascii(json: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        Ok(_) | Err(_) => format!("\\u{unit:04x}"),
    };
    json.encode_utf16().map(escape).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_cannot_forge_a_line_or_a_column() {
        let arn = "a\nb c\u{1b}[2J\u{85}\u{2028}😀".to_owned();
        let event = ChangeEvent { cause: "call".into(), arn, time_ms: 1000, ..Default::default() };
        assert_eq!(
            line(&event, Format::Table).replace('\u{fffd}', "?"),
            "1970-01-01T00:00:01Z  call  -  a?b?c?[2J??😀  -\n"
        );
        let json = line(&event, Format::Json);
        assert!(json.trim_end().bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{json}");
        assert_eq!(serde_json::from_str::<Value>(&json).unwrap(), value(&event));
    }
}
