//! Measures a JSON text before a parser builds its values. A nested object takes seven bytes in the
//! text and hundreds in memory.

use std::fmt;

/// The nesting limit of `serde_json`.
const LEVELS_MAX: usize = 127;

/// The limits of a request's body, apart from its length.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    containers_max: usize,
    values_max: usize,
}

/// A text is over a limit. It displays as the end of a sentence about the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OverLimit(usize, &'static str);

impl Limits {
    /// For Writ's own operations. The largest import fits.
    pub const OPERATION: Self = Self { containers_max: 12_800, values_max: 65_536 };
    /// For the other protocols. A SCIM group with 1 MiB of members fits.
    pub const OTHER: Self = Self { containers_max: 32_768, values_max: 262_144 };

    /// Counts without allocating. A malformed text is left to its parser.
    ///
    /// # Errors
    /// When the text is over a limit.
    pub fn check(self, text: &[u8]) -> Result<(), OverLimit> {
        let (mut levels, mut containers, mut values) = (0_usize, 0, 0);
        let mut bytes = text.iter();
        while let Some(byte) = bytes.next() {
            match byte {
                b'"' => {
                    while bytes.find(|it| matches!(it, b'"' | b'\\')) == Some(&b'\\') {
                        bytes.next();
                    }
                }
                b'{' | b'[' => {
                    (levels, containers, values) = (levels + 1, containers + 1, values + 1);
                }
                b'}' | b']' => levels = levels.saturating_sub(1),
                b',' => values += 1,
                _ => continue,
            }
            if levels > LEVELS_MAX {
                return Err(OverLimit(LEVELS_MAX, "levels"));
            } else if containers > self.containers_max {
                return Err(OverLimit(self.containers_max, "objects and lists"));
            } else if values > self.values_max {
                return Err(OverLimit(self.values_max, "values"));
            }
        }
        Ok(())
    }
}

impl fmt::Display for OverLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "is over its limit of {} {}", self.0, self.1)
    }
}

impl std::error::Error for OverLimit {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_refused_one_past_each_limit() {
        let check = |text: String| {
            Limits::OPERATION.check(text.as_bytes()).map_err(|over| over.to_string())
        };
        let list = |item: &str, count| format!("[{}]", vec![item; count].join(","));
        for (fits, over, limit) in [
            ("[".repeat(127), "[".repeat(128), "127 levels"),
            (list("{}", 12_799), list("{}", 12_800), "12800 objects and lists"),
            (list("1", 65_536), list("1", 65_537), "65536 values"),
        ] {
            assert_eq!(check(fits), Ok(()));
            assert_eq!(check(over), Err(format!("is over its limit of {limit}")));
        }
        assert_eq!(check(format!(r#"["\\", "\"{}"]"#, "[".repeat(200))), Ok(()));
    }
}
