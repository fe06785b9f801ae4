//! Renders comparisons that ignore case. No database's `LOWER` agrees with [`model::fold`], so the
//! pattern lists, for each character of the value, all characters that fold to it.

use std::{collections::BTreeMap, sync::LazyLock};

use super::{Column, Dialect, Writer};

/// The only character whose lower case has two characters, and that lower case.
const DOTTED_I: (&str, &str) = ("\u{130}", "i\u{307}");
/// Unicode has no letters with case beyond its first two planes.
const LAST_CASED: char = '\u{1ffff}';

/// The other characters that fold to each character.
static UPPER_CASES: LazyLock<BTreeMap<char, Vec<char>>> = LazyLock::new(|| {
    let mut table = BTreeMap::<char, Vec<char>>::new();
    for upper in '\0'..=LAST_CASED {
        let mut lower = upper.to_lowercase();
        if let (Some(lower), None) = (lower.next().filter(|lower| *lower != upper), lower.next()) {
            table.entry(lower).or_default().push(upper);
        }
    }
    table
});

impl Writer {
    pub(super) fn equals_ignore_case(&mut self, column: &Column, value: &str) {
        let end = match self.dialect {
            Dialect::Postgres { .. } => "$",
            Dialect::Sqlite => "",
            // MySQL's `$` also matches before a final line break.
            Dialect::Mysql => "\\z",
        };
        self.matches_classes(column, value, end);
    }

    pub(super) fn starts_with_ignore_case(&mut self, column: &Column, value: &str) {
        self.matches_classes(column, value, if self.dialect == Dialect::Sqlite { "*" } else { "" });
    }

    fn matches_classes(&mut self, column: &Column, value: &str, end: &str) {
        let (operator, start) = match self.dialect {
            Dialect::Postgres { .. } => (" ~ ", "^"),
            Dialect::Sqlite => (" GLOB ", ""),
            Dialect::Mysql => (" REGEXP ", "\\A"),
        };
        let classes: String = value.chars().map(|c| self.class(c)).collect();
        let (upper, lower) = DOTTED_I;
        if value.contains(lower) || value.ends_with('i') {
            self.push("REPLACE(").text(column).push(", ").string(upper).push(", ");
            self.string(lower).push(")");
        } else {
            self.text(column);
        }
        self.push(operator).string(&format!("{start}{classes}{end}"));
    }

    /// Returns the pattern for all characters that fold to `lower`.
    fn class(&self, lower: char) -> String {
        match (UPPER_CASES.get(&lower), self.dialect) {
            (Some(uppers), _) => format!("[{lower}{}]", String::from_iter(uppers)),
            (None, Dialect::Sqlite) => self.escape(&lower.to_string()),
            (None, _) if lower.is_ascii_punctuation() => format!("\\{lower}"),
            (None, _) => lower.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_covers_every_character_that_folding_changes() {
        for c in '\0'..=char::MAX {
            let mut lower = c.to_lowercase();
            assert!(lower.clone().all(|lower| lower.to_lowercase().eq([lower])), "{c:?}");
            match (lower.next().unwrap(), lower.next()) {
                (one, None) => {
                    assert!(one == c || UPPER_CASES.get(&one).unwrap().contains(&c), "{c:?}")
                }
                _ => assert_eq!((&*c.to_string(), &*c.to_lowercase().to_string()), DOTTED_I),
            }
        }
    }
}
