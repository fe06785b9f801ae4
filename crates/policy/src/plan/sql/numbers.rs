//! Renders numeric ranges. A text column is first tested for the syntax of a policy's numbers,
//! because a database's cast reads `abc` as 0 or fails.

use super::{Column, ColumnType, Dialect, Writer};
use crate::{operand::ONE, plan::Number};

/// The syntax of a number, as a regular expression without anchors.
const SYNTAX: &str = "[+-]?[0-9]{1,18}([.][0-9]{1,9})?";

impl Writer {
    pub(super) fn between(&mut self, column: &Column, min: Number, max: Number) {
        let (low, high) = (min.to_string(), max.to_string());
        let (operator, syntax) = match (column.kind(), self.dialect) {
            (ColumnType::Integer, _) => {
                self.name(column).push(" BETWEEN ").integer(&low).push(" AND ").integer(&high);
                return;
            }
            (_, Dialect::Sqlite) => return self.text_between_in_sqlite(column, min, max),
            (_, Dialect::Postgres { .. }) => (" ~ ", format!("^{SYNTAX}$")),
            (_, Dialect::Mysql) => (" REGEXP ", format!("\\A{SYNTAX}\\z")),
        };
        let decimal = " AS DECIMAL(27, 9))";
        self.push("CASE WHEN ").text(column).push(operator).string(&syntax);
        self.push(" THEN CAST(").text(column).push(decimal);
        self.push(" BETWEEN CAST(").string(&low).push(decimal);
        self.push(" AND CAST(").string(&high).push(decimal).push(" ELSE FALSE END");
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
             SELECT p BETWEEN 2 AND 19 AND LENGTH(u) - p BETWEEN -1 AND 9 AND LENGTH(u) <> p \
             AND LENGTH(LTRIM(SUBSTR(u, 1, p - 1) || SUBSTR(u, p + 1), '0123456789')) = 0 \
             AND (CAST(t AS INTEGER), \
             CAST(SUBSTR(SUBSTR(u, p + 1) || '000000000', 1, 9) AS INTEGER) \
             * (1 - 2 * (UNICODE(t) = 45))) BETWEEN ",
        );
        self.pair(min).push(" AND ").pair(max).push(" FROM writ_2)");
    }

    fn pair(&mut self, Number(value): Number) -> &mut Self {
        self.push("(").integer(&(value / ONE).to_string());
        self.push(", ").integer(&(value % ONE).to_string()).push(")")
    }
}
