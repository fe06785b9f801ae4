//! Renders a filter as a SQL expression.
//!
//! **Invariants.** Every value is a parameter, and every identifier is quoted. Apart from
//! placeholders and MySQL's JSON paths, the text has no `$`, `?`, `%` or `:`. No test is NULL or
//! depends on a collation.
//! A comparison in the column's own collation only serves an index: an exact test always follows.

mod case;
mod lists;
mod numbers;
mod patterns;
mod times;
mod uuids;

use std::{collections::BTreeSet, num::NonZeroU16};

use super::{Column, ColumnType, Filter, Part, PlanError, Test, matching::is_integer};

/// The longest chain of `AND` or `OR`. SQLite counts each link against its depth limit of 1,000.
const CHAIN_MAX: usize = 64;

/// A database's SQL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dialect {
    /// PostgreSQL.
    Postgres {
        /// The number of the first placeholder.
        first_parameter: NonZeroU16,
    },
    /// SQLite.
    Sqlite,
    /// MySQL and MariaDB.
    Mysql,
}

/// A boolean expression with its parameters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sql {
    /// The expression, in parentheses.
    pub text: String,
    /// One value for each placeholder, in order.
    pub parameters: Vec<String>,
}

impl Filter {
    /// Renders the filter.
    ///
    /// # Errors
    /// When a value has the character U+0000.
    pub fn to_sql(&self, dialect: Dialect) -> Result<Sql, PlanError> {
        let mut writer = Writer { dialect, sql: Sql::default(), wants_index: true };
        writer.filter(self)?;
        if writer.sql.parameters.iter().any(|value| value.contains('\0')) {
            return Err(PlanError::NulCharacter);
        }
        Ok(writer.sql)
    }
}

struct Writer {
    dialect: Dialect,
    sql: Sql,
    /// False inside a negation, which no index serves.
    wants_index: bool,
}

impl Writer {
    /// Writes the filter in parentheses.
    fn filter(&mut self, filter: &Filter) -> Result<(), PlanError> {
        self.push("(");
        match filter {
            Filter::All => _ = self.push("1 = 1"),
            Filter::None => _ = self.push("1 = 0"),
            Filter::Null(column) => _ = self.name(column).push(" IS NULL"),
            Filter::Test(column, test) => self.test(column, test),
            Filter::Like { text, pattern } => {
                self.like(text, pattern);
                self.not_null(text.iter().chain(pattern).filter_map(Part::required));
            }
            Filter::Not(operand) => {
                let before = std::mem::replace(&mut self.wants_index, false);
                self.push("NOT ").filter(operand)?;
                self.wants_index = before;
            }
            Filter::And(operands) => self.chain(operands, " AND ")?,
            Filter::Or(operands) => self.chain(operands, " OR ")?,
            Filter::Any(list, test) => self.any_item(list, test)?,
            Filter::Several(list) => self.several_items(list)?,
            Filter::Malformed(list) => self.malformed(list),
            Filter::Inexact(cause) => return Err(cause.clone()),
        }
        self.push(")");
        Ok(())
    }

    fn chain(&mut self, operands: &[Filter], operator: &str) -> Result<(), PlanError> {
        let group_size = if operands.len() > CHAIN_MAX { CHAIN_MAX } else { 1 };
        for (at, group) in operands.chunks(group_size).enumerate() {
            self.push(if at == 0 { "" } else { operator });
            if let [operand] = group {
                self.filter(operand)?;
            } else {
                self.push("(").chain(group, operator)?;
                self.push(")");
            }
        }
        Ok(())
    }

    fn test(&mut self, column: &Column, test: &Test) {
        match test {
            Test::In(values) => self.one_of(column, values),
            Test::StartsWith(prefix) => {
                let text = Part::Column { column: column.clone(), if_null: None };
                self.like(&[text], &[Part::Text(prefix.clone()), Part::Many]);
            }
            Test::EqualsIgnoreCase(value) => self.equals_ignore_case(column, value),
            Test::StartsWithIgnoreCase(value) => self.starts_with_ignore_case(column, value),
            Test::Between(min, max) => self.between(column, *min, *max),
            Test::ArnLike { head, tail } => {
                self.arn_like(column, head, tail);
                self.not_null(tail.iter().filter_map(Part::required));
            }
        }
        self.not_null([column]);
    }

    fn not_null<'a>(&mut self, columns: impl IntoIterator<Item = &'a Column>) {
        for column in BTreeSet::from_iter(columns) {
            self.push(" AND ").name(column).push(" IS NOT NULL");
        }
    }

    fn one_of(&mut self, column: &Column, values: &BTreeSet<String>) {
        match (column.kind(), self.dialect) {
            (ColumnType::Integer, _) => _ = self.name(column).list(values, Self::integer),
            (ColumnType::Uuid, _) => self.one_of_uuids(column, values),
            (ColumnType::Boolean, _) if values.len() > 1 => _ = self.push("1 = 1"),
            (ColumnType::Boolean, _) => {
                self.push(if values.contains("true") { "" } else { "NOT " }).name(column);
            }
            (_, Dialect::Postgres { .. }) if self.wants_index => {
                self.push("CAST(").name(column).push(" AS TEXT)").list(values, Self::bind);
                // In this form, the planner does not count the same selectivity twice.
                self.push(" AND NULLIF(").text(column).list(values, Self::bind);
                self.push(", FALSE) IS NOT NULL");
            }
            (_, Dialect::Postgres { .. }) => {
                self.text(column).list(values, Self::bind);
            }
            (_, Dialect::Sqlite) => {
                if self.wants_index {
                    // A column without a declared type does not convert `'5'` to its integer 5.
                    self.name(column).list(values, |writer, value| {
                        writer.bind(value);
                        if is_integer(value) { writer.push(", ").integer(value) } else { writer }
                    });
                    self.push(" AND ");
                }
                self.text(column).push(" COLLATE BINARY").list(values, Self::bind);
            }
            (_, Dialect::Mysql) => self.one_of_in_mysql(column, values),
        }
    }

    fn one_of_in_mysql(&mut self, column: &Column, values: &BTreeSet<String>) {
        // Bytes compare without the padding of `utf8mb4_bin`.
        fn bytes<'a>(writer: &'a mut Writer, value: &str) -> &'a mut Writer {
            writer.push("CAST(").string(value).push(" AS BINARY)")
        }
        if self.wants_index && values.iter().all(|value| value.is_ascii()) {
            self.name(column).list(values, Self::bind).push(" AND ");
        } else if self.wants_index {
            // A character that the column's character set lacks would be an error as text.
            self.push("(LEFT(CHARSET(").name(column).push("), 4) <> 'utf8' OR ");
            self.name(column).list(values, bytes).push(") AND ");
        }
        self.push("CAST(").text(column).push(" AS BINARY)").list(values, bytes);
    }

    fn list(
        &mut self,
        values: &BTreeSet<String>,
        write: impl for<'a> Fn(&'a mut Self, &str) -> &'a mut Self,
    ) -> &mut Self {
        for (at, value) in values.iter().enumerate() {
            write(self.push(if at == 0 { " IN (" } else { ", " }), value);
        }
        self.push(if values.is_empty() { " IN (NULL) IS TRUE" } else { ")" })
    }

    /// Writes the text that a check sees for the column.
    fn text(&mut self, column: &Column) -> &mut Self {
        let (before, after) = match self.dialect {
            Dialect::Postgres { .. } => ("CAST(", " AS TEXT) COLLATE \"C\""),
            Dialect::Sqlite => ("CAST(", " AS TEXT)"),
            Dialect::Mysql => ("CONVERT(", " USING utf8mb4) COLLATE utf8mb4_bin"),
        };
        self.push(before);
        match column.kind() {
            ColumnType::Text | ColumnType::Integer | ColumnType::Number | ColumnType::Time => {
                self.name(column)
            }
            ColumnType::Uuid => self.uuid_text(column),
            ColumnType::Boolean => {
                self.push("CASE WHEN ").name(column).push(" THEN 'true' WHEN NOT ");
                self.name(column).push(" THEN 'false' END")
            }
        };
        self.push(after)
    }

    /// Writes the column, or the current item of a list.
    fn name(&mut self, column: &Column) -> &mut Self {
        match &column.list {
            None => self.quoted(column.name()),
            Some(list) => self.item(list),
        }
    }

    fn quoted(&mut self, name: &str) -> &mut Self {
        // SQLite reads an unknown name in double quotes as a string, which would hide a typo.
        let quote = if matches!(self.dialect, Dialect::Postgres { .. }) { "\"" } else { "`" };
        for (at, identifier) in name.split('.').enumerate() {
            self.push(if at == 0 { "" } else { "." }).push(quote).push(identifier).push(quote);
        }
        self
    }

    /// Binds a value as text that compares exactly.
    fn string(&mut self, value: &str) -> &mut Self {
        match self.dialect {
            Dialect::Postgres { .. } => self.push("CAST(").bind(value).push(" AS TEXT)"),
            Dialect::Sqlite => self.bind(value),
            Dialect::Mysql => {
                self.push("CONVERT(").bind(value).push(" USING utf8mb4) COLLATE utf8mb4_bin")
            }
        }
    }

    fn integer(&mut self, value: &str) -> &mut Self {
        match self.dialect {
            Dialect::Postgres { .. } => self.push("CAST(").string(value).push(" AS BIGINT)"),
            Dialect::Sqlite => self.push("CAST(").bind(value).push(" AS INTEGER)"),
            Dialect::Mysql => self.push("CAST(").bind(value).push(" AS SIGNED)"),
        }
    }

    fn bind(&mut self, value: &str) -> &mut Self {
        let earlier = self.sql.parameters.len();
        self.sql.parameters.push(value.to_owned());
        match self.dialect {
            Dialect::Postgres { first_parameter } => {
                self.push("$").push(&(usize::from(first_parameter.get()) + earlier).to_string())
            }
            Dialect::Sqlite | Dialect::Mysql => self.push("?"),
        }
    }

    fn push(&mut self, text: &str) -> &mut Self {
        self.sql.text.push_str(text);
        self
    }
}
