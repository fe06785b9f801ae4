//! Short durations, as people type them.

use std::time::Duration;

/// Parses a duration, such as `500ms`, `10s` or `1h30m`.
///
/// # Errors
/// When the text is no duration, is zero, or does not fit the 32 bits of a message's field.
pub fn parse(text: &str) -> Result<Duration, String> {
    match u32::try_from(model::time::parse_duration_ms(text)?) {
        Ok(0) => Err("the duration must be at least 1ms".to_owned()),
        Ok(ms) => Ok(Duration::from_millis(ms.into())),
        Err(_) => Err("the duration must be at most 49d".to_owned()),
    }
}
