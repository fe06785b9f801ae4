//! Times and durations in arguments. `model::time` has their forms.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub(crate) use cli_common::duration::parse;
use model::Timestamp;
pub(crate) use model::lifetime::parse_secs;

/// Parses a time. A duration counts back from this machine's clock.
pub(crate) fn parse_time(text: &str) -> Result<Timestamp, String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    model::time::parse(text, Timestamp::from_ms(now.as_millis().try_into().unwrap_or(u64::MAX)))
}

/// As milliseconds in a message's field.
pub(crate) fn to_ms(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// Writes a lifetime as `--for` takes it, such as `1h30m`.
pub(crate) fn show_secs(secs: u64) -> String {
    let parts =
        [(secs / 86_400, "d"), (secs / 3_600 % 24, "h"), (secs / 60 % 60, "m"), (secs % 60, "s")];
    let used = parts.into_iter().filter(|(count, _)| *count > 0);
    used.map(|(count, unit)| count.to_string() + unit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lifetime_is_shown_as_it_is_typed() {
        for text in ["1s", "1h30m", "2d5s", "23h59m59s", "366d"] {
            assert_eq!(parse_secs(text).map(show_secs).as_deref(), Ok(text));
        }
    }

    #[test]
    fn units_are_read_and_everything_else_refused() {
        for (text, ms) in [("1ms", 1), ("10s", 10_000), ("1m5s", 65_000), ("1d", 86_400_000)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)));
        }
        assert!(parse("4294967295ms").is_ok());
        for text in ["", "10", "s", "0s", "-1s", "1.5s", "10 s", "4294967296ms"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
