//! Renders tests of UUID columns. Outside PostgreSQL, applications store a UUID with or without
//! hyphens, in either letter case.

use std::collections::BTreeSet;

use super::{Column, Dialect, Writer};

/// The start and the length of each group of digits.
const GROUPS: [&str; 5] = ["1, 8", "9, 4", "13, 4", "17, 4", "21, 12"];

impl Writer {
    pub(super) fn one_of_uuids(&mut self, column: &Column, values: &BTreeSet<String>) {
        if matches!(self.dialect, Dialect::Postgres { .. }) {
            self.push("CAST(").name(column).push(" AS UUID)");
            self.list(values, |writer, value| writer.push("CAST(").string(value).push(" AS UUID)"));
            return;
        }
        let digits: BTreeSet<_> = values.iter().map(|value| value.replace('-', "")).collect();
        if self.wants_index {
            let spellings =
                values.iter().chain(&digits).flat_map(|it| [it.clone(), it.to_uppercase()]);
            self.name(column).list(&spellings.collect(), Self::bind).push(" AND ");
        }
        self.digits(column).list(&digits, Self::string);
    }

    /// Writes an expression whose text is in lower case, with hyphens.
    pub(super) fn uuid_text(&mut self, column: &Column) -> &mut Self {
        let (open, separator) = match self.dialect {
            Dialect::Postgres { .. } => return self.push("CAST(").name(column).push(" AS UUID)"),
            Dialect::Sqlite => ("(", " || '-' || "),
            Dialect::Mysql => ("CONCAT(", ", '-', "),
        };
        for (at, group) in GROUPS.into_iter().enumerate() {
            self.push(if at == 0 { open } else { separator }).push("SUBSTR(").digits(column);
            self.push(", ").push(group).push(")");
        }
        self.push(")")
    }

    /// A `Deny` must also hold for a column of 16 bytes.
    fn digits(&mut self, column: &Column) -> &mut Self {
        let text = if self.dialect == Dialect::Mysql { " AS CHAR)" } else { " AS TEXT)" };
        self.push("LOWER(CASE WHEN LENGTH(").name(column).push(") = 16 THEN HEX(").name(column);
        self.push(") ELSE REPLACE(CAST(").name(column).push(text).push(", '-', '') END)")
    }
}
