//! Lifetimes as people type them after `--for`.

/// Parses a lifetime, such as `90s`, `2h`, `7d` or `1h30m`, into seconds.
///
/// # Errors
/// A text that names the fault.
pub fn parse_secs(text: &str) -> Result<u64, String> {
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

#[cfg(test)]
mod tests {
    use super::*;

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
