//! Durations as people type them.
//!
//! **Must not know:** what they are for.

use std::time::Duration;

/// Parses `500ms`, `10s`, `5m`, `1h`.
///
/// # Errors
/// What is expected, in words.
pub(crate) fn parse(text: &str) -> Result<Duration, String> {
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let unit_ms = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => 0,
    };
    let ms = number.parse::<u64>().ok().and_then(|number| number.checked_mul(unit_ms));
    // What a message's field holds.
    let ms = ms.filter(|ms| unit_ms > 0 && *ms > 0 && *ms <= u64::from(u32::MAX));
    ms.map(Duration::from_millis)
        .ok_or_else(|| "a number and a unit are expected: 500ms, 10s, 5m, 1h".to_owned())
}

/// Parses a lifetime, such as `90s`, `2h`, `7d` or `1h30m`, into seconds.
///
/// # Errors
/// A text that names the fault.
pub(crate) fn parse_secs(text: &str) -> Result<u64, String> {
    let mut total: u64 = 0;
    for part in text.split_inclusive(|c: char| !c.is_ascii_digit()) {
        let units = [('s', 1), ('m', 60), ('h', 3_600), ('d', 86_400)];
        let split = units.iter().find_map(|(unit, secs)| Some((part.strip_suffix(*unit)?, secs)));
        let Some((number, unit_secs)) = split.filter(|(number, _)| !number.is_empty()) else {
            return Err(
                "expected whole numbers with the units s, m, h or d, as in 1h30m".to_owned()
            );
        };
        let secs = number.parse::<u64>().ok().and_then(|number| number.checked_mul(*unit_secs));
        total = secs.and_then(|secs| total.checked_add(secs)).ok_or("the duration is too long")?;
    }
    if total == 0 {
        return Err("the duration must be at least 1s".to_owned());
    }
    Ok(total)
}

/// As milliseconds in a message's field.
pub(crate) fn to_ms(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_read_and_everything_else_refused() {
        for (text, ms) in [("1ms", 1), ("10s", 10_000), ("5m", 300_000), ("1h", 3_600_000)] {
            assert_eq!(parse(text), Ok(Duration::from_millis(ms)));
        }
        assert!(parse("4294967295ms").is_ok());
        for text in ["", "10", "s", "0s", "-1s", "1.5s", "10 s", "1d", "4294967296ms"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_lifetime_adds_its_parts_and_a_fault_is_named() {
        for (text, secs) in [("1s", 1), ("2h", 7_200), ("1h30m", 5_400), ("366d", 31_622_400)] {
            assert_eq!(parse_secs(text), Ok(secs));
        }
        for text in ["10", "h", "-1h", "1.5h", "2 h", "500ms", "1w", "1h30", "\u{665}s"] {
            assert!(parse_secs(text).unwrap_err().contains("units"), "{text}");
        }
        assert!(parse_secs("0s").unwrap_err().contains("at least"));
        assert!(parse_secs("").unwrap_err().contains("at least"));
        assert!(parse_secs("999999999999999999d").unwrap_err().contains("too long"));
    }
}
