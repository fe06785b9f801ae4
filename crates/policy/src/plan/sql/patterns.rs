//! Renders wildcard patterns: as `GLOB` in SQLite, whose `LIKE` ignores case, and otherwise as
//! `LIKE`. The escape character is `!`, because MySQL's modes disagree about the backslash.

use super::{Column, ColumnType, Dialect, Part, Writer};
use crate::pattern::ARN_COLONS;

/// Each special character with its escaped form. The first one occurs in the other forms.
const LIKE_ESCAPES: [(&str, &str); 3] = [("!", "!!"), ("%", "!%"), ("_", "!_")];
const GLOB_ESCAPES: [(&str, &str); 3] = [("[", "[[]"), ("*", "[*]"), ("?", "[?]")];
/// The first five fields of an ARN, as a regular expression of PostgreSQL.
const ARN_HEAD: &str = "^(?:[^:]*:){5}";

/// An operand of a concatenation.
enum Piece<'a> {
    Value(String),
    Column(&'a Column, Option<&'a str>),
    /// A column whose characters must not act as wildcards.
    Escaped(&'a Column, Option<&'a str>),
}

impl Writer {
    pub(super) fn like(&mut self, text: &[Part], pattern: &[Part]) {
        let column = if let [only] = text { only.required() } else { None };
        match (column.filter(|column| column.kind() == ColumnType::Text), self.dialect) {
            // `GLOB` ignores collations, and uses an index only on a bare column.
            (Some(column), Dialect::Sqlite) => _ = self.name(column),
            (Some(column), Dialect::Mysql) => {
                self.prefix_hint(column, pattern);
                self.text(column);
            }
            (None, _) | (_, Dialect::Postgres { .. }) => self.concatenation(&text_pieces(text)),
        }
        self.matches(pattern);
    }

    /// Tests the whole pattern, which an index can serve, and then both sides of the fifth colon.
    /// The head has five colons on both sides, so none of its wildcards can match one.
    pub(super) fn arn_like(&mut self, column: &Column, head: &[Part], tail: &[Part]) {
        let whole = Part::Column { column: column.clone(), if_null: None };
        self.like(&[whole], &[head, tail].concat());
        self.push(" AND ");
        match self.dialect {
            Dialect::Postgres { .. } => {
                self.push("SUBSTRING(").text(column).push(" FROM ").string(ARN_HEAD).push(")");
                self.matches(head);
                self.push(" AND REGEXP_REPLACE(").text(column).push(", ").string(ARN_HEAD);
                self.push(", '')");
            }
            Dialect::Mysql => {
                self.push("CONCAT(").five_fields(column).push(", ").string(":").push(")");
                self.matches(head);
                self.push(" AND SUBSTRING(").text(column).push(", CHAR_LENGTH(");
                self.five_fields(column).push(") + 2)");
            }
            Dialect::Sqlite => {
                self.push("SUBSTR(").text(column).push(", 1, LENGTH(").text(column);
                self.push(") - LENGTH(").last_field(column).push("))");
                self.matches(head);
                self.push(" AND ").last_field(column);
            }
        }
        self.matches(tail);
    }

    /// Writes MySQL's expression for the text before the fifth colon.
    fn five_fields(&mut self, column: &Column) -> &mut Self {
        self.push("SUBSTRING_INDEX(").text(column).push(", ").string(":").push(", 5)")
    }

    /// Writes SQLite's expression for the text after the fifth colon. Nested calls would repeat
    /// the column 32 times, and nested queries would overflow the parser's stack.
    fn last_field(&mut self, column: &Column) -> &mut Self {
        self.push("(WITH writ_0(v) AS (SELECT ").text(column).push(")");
        for at in 0..ARN_COLONS {
            let rest = "SUBSTR(v, INSTR(v, CHAR(58)) + 1)";
            self.push(&format!(", writ_{}(v) AS (SELECT {rest} FROM writ_{at})", at + 1));
        }
        self.push(&format!(" SELECT v FROM writ_{ARN_COLONS})"))
    }

    /// Lets an index of MySQL narrow the rows. Every character set has the ASCII characters.
    ///
    /// MariaDB's index range for `LIKE 'ab%'` misses `ab` followed by an emoji or a tab. So the
    /// hint stops before a printable character, which every matching row then has in that place.
    fn prefix_hint(&mut self, column: &Column, pattern: &[Part]) {
        let Some(Part::Text(text)) = pattern.first().filter(|_| self.wants_index) else { return };
        let mut prefix: String = text.chars().take_while(|c| matches!(c, ' '..='~')).collect();
        while prefix.pop() == Some(' ') {}
        if !prefix.is_empty() {
            let pattern = self.escape(&prefix) + "%";
            self.name(column).push(" LIKE ").bind(&pattern).push(" ESCAPE '!' AND ");
        }
    }

    /// Writes the operator and its right side.
    fn matches(&mut self, pattern: &[Part]) {
        let (operator, one, many, end) = match self.dialect {
            Dialect::Sqlite => (" GLOB ", "?", "*", ""),
            Dialect::Postgres { .. } | Dialect::Mysql => (" LIKE ", "_", "%", " ESCAPE '!'"),
        };
        let mut pieces = Vec::new();
        for part in pattern {
            let text = match part {
                Part::Text(text) => self.escape(text),
                Part::One => one.to_owned(),
                Part::Many => many.to_owned(),
                Part::Column { column, if_null } => {
                    pieces.push(Piece::Escaped(column, if_null.as_deref()));
                    continue;
                }
            };
            match pieces.last_mut() {
                Some(Piece::Value(value)) => value.push_str(&text),
                Some(_) | None => pieces.push(Piece::Value(text)),
            }
        }
        self.push(operator).concatenation(&pieces);
        self.push(end);
    }

    fn concatenation(&mut self, pieces: &[Piece<'_>]) {
        let (open, separator) = match (pieces, self.dialect) {
            ([], _) => return self.piece(&Piece::Value(String::new())),
            ([piece], _) => return self.piece(piece),
            (_, Dialect::Mysql) => ("CONCAT(", ", "),
            (_, Dialect::Postgres { .. } | Dialect::Sqlite) => ("(", " || "),
        };
        for (at, piece) in pieces.iter().enumerate() {
            self.push(if at == 0 { open } else { separator }).piece(piece);
        }
        self.push(")");
    }

    fn piece(&mut self, piece: &Piece<'_>) {
        match *piece {
            Piece::Value(ref value) => _ = self.string(value),
            Piece::Column(column, None) => _ = self.text(column),
            Piece::Column(column, Some(if_null)) => {
                self.push("COALESCE(").text(column).push(", ").string(if_null).push(")");
            }
            Piece::Escaped(column, if_null) => {
                self.push("REPLACE(REPLACE(REPLACE(").piece(&Piece::Column(column, if_null));
                for (special, escaped) in self.escapes() {
                    self.push(", ").string(special).push(", ").string(escaped).push(")");
                }
            }
        }
    }

    pub(super) fn escape(&self, text: &str) -> String {
        let replace = |text: String, (special, escaped)| text.replace(special, escaped);
        self.escapes().into_iter().fold(text.to_owned(), replace)
    }

    fn escapes(&self) -> [(&'static str, &'static str); 3] {
        if self.dialect == Dialect::Sqlite { GLOB_ESCAPES } else { LIKE_ESCAPES }
    }
}

fn text_pieces(text: &[Part]) -> Vec<Piece<'_>> {
    let mut pieces = Vec::new();
    for part in text {
        pieces.push(match part {
            Part::Text(text) => Piece::Value(text.clone()),
            Part::One => Piece::Value("?".to_owned()),
            Part::Many => Piece::Value("*".to_owned()),
            Part::Column { column, if_null } => Piece::Column(column, if_null.as_deref()),
        });
    }
    pieces
}
