//! Lifetimes as people type them after `--for`.

/// Parses a lifetime, such as `90s`, `2h`, `7d` or `1h30m`, into seconds.
///
/// # Errors
/// A text that names the fault.
pub fn parse_secs(text: &str) -> Result<u64, String> {
    match crate::time::parse_duration_ms(text)? {
        ..1000 => Err("the duration must be at least 1s".to_owned()),
        ms if ms % 1000 > 0 => Err("the duration must be whole seconds".to_owned()),
        ms => Ok(ms / 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lifetime_adds_its_parts_and_a_fault_is_named() {
        for (text, secs) in [("1s", 1), ("2h", 7_200), ("1h30m", 5_400), ("366d", 31_622_400)] {
            assert_eq!(parse_secs(text), Ok(secs));
        }
        for text in ["10", "h", "-1h", "1.5h", "2 h", "", "1w", "1h30", "\u{665}s"] {
            assert!(parse_secs(text).unwrap_err().contains("units"), "{text}");
        }
        assert!(parse_secs("0s").unwrap_err().contains("at least"));
        assert!(parse_secs("1500ms").unwrap_err().contains("whole seconds"));
        assert!(parse_secs("999999999999999999d").unwrap_err().contains("too long"));
    }
}
