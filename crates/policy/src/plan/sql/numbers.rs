//! Renders numeric ranges. A text column is first tested for the syntax of a check's numbers,
//! because a database's cast reads `abc` as 0 or fails.

use super::{Column, ColumnType, Dialect, Writer};
use crate::{operand::ONE, plan::Number};

/// The syntax of a number, as a regular expression without anchors.
const SYNTAX: &str = "[+-]?[0-9]{1,18}([.][0-9]+)?";
/// Finds a digit other than 0 after the ninth place.
const LONG_FRACTION: &str = "[.][0-9]{9}0*[1-9]";
const DECIMAL: &str = " AS DECIMAL(29, 10))";

impl Writer {
    pub(super) fn between(&mut self, column: &Column, min: Number, max: Number) {
        let (low, high) = (min.to_string(), max.to_string());
        let (operator, syntax) = match (column.kind(), self.dialect) {
            (ColumnType::Integer, _) => {
                self.name(column).push(" BETWEEN ").integer(&low).push(" AND ").integer(&high);
                return;
            }
            (ColumnType::Time, _) => return self.time_between(column, min, max),
            (ColumnType::Number, _) => return self.number_between(column, min, max),
            (_, Dialect::Sqlite) => return self.text_between_in_sqlite(column, min, max),
            (_, Dialect::Postgres { .. }) => (" ~ ", format!("^{SYNTAX}$")),
            (_, Dialect::Mysql) => (" REGEXP ", format!("\\A{SYNTAX}\\z")),
        };
        self.push("CASE WHEN ").text(column).push(operator).string(&syntax);
        self.push(" THEN CAST(CASE WHEN ").text(column).push(operator).string(LONG_FRACTION);
        self.push(" THEN CONCAT(LEFT(").text(column).push(", POSITION('.' IN (").text(column);
        self.push(")) + 9), '5') ELSE LEFT(").text(column).push(", 29) END").push(DECIMAL);
        self.push(" BETWEEN ").decimal(&low).push(" AND ").decimal(&high).push(" ELSE FALSE END");
    }

    /// A bound with a tenth decimal place stands for a strict comparison with its neighbour.
    fn number_between(&mut self, column: &Column, Number(min): Number, Number(max): Number) {
        let (above, min) = if min % 10 == 0 { (" >= ", min) } else { (" > ", min - 1) };
        let (below, max) = if max % 10 == 0 { (" <= ", max) } else { (" < ", max + 1) };
        self.name(column).push(above).decimal(&Number(min).to_string()).push(" AND ");
        self.name(column).push(below).decimal(&Number(max).to_string());
    }

    fn decimal(&mut self, value: &str) -> &mut Self {
        self.push("CAST(").string(value).push(DECIMAL)
    }

    /// SQLite has no regular expressions and no decimals. So this compares pairs of the whole part
    /// and the fraction, which both carry the sign.
    fn text_between_in_sqlite(&mut self, column: &Column, min: Number, max: Number) {
        // `t` is the text, `u` is `t` without its sign, and `p` is the point's position in `u`.
        self.push("(WITH writ_0(t) AS (SELECT ").text(column).push("), ");
        self.push(
            "writ_1(t, u) AS (SELECT t, SUBSTR(t, 1 + (UNICODE(t || ' ') IN (43, 45))) \
             FROM writ_0), \
             writ_2(t, u, p) AS (SELECT t, u, INSTR(u || '.', '.') FROM writ_1) \
             SELECT p BETWEEN 2 AND 19 AND LENGTH(u) <> p \
             AND LENGTH(LTRIM(SUBSTR(u, 1, p - 1) || SUBSTR(u, p + 1), '0123456789')) = 0 \
             AND (CAST(t AS INTEGER), \
             (CAST(SUBSTR(SUBSTR(u, p + 1) || '000000000', 1, 9) AS INTEGER) * 10 \
             + 5 * (LENGTH(RTRIM(u, '0')) > p + 9)) \
             * (1 - 2 * (UNICODE(t) = 45))) BETWEEN ",
        );
        self.pair(min).push(" AND ").pair(max).push(" FROM writ_2)");
    }

    fn pair(&mut self, Number(value): Number) -> &mut Self {
        self.push("(").integer(&(value / ONE).to_string());
        self.push(", ").integer(&(value % ONE).to_string()).push(")")
    }
}
