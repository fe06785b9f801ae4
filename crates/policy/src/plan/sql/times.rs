//! Renders ranges of times. A check drops the digits after the milliseconds, and a time without a
//! zone is in UTC.

use model::Timestamp;

use super::{Column, Dialect, Writer};
use crate::{operand::ONE, plan::Number};

impl Writer {
    pub(super) fn time_between(&mut self, column: &Column, min: Number, max: Number) {
        let [min, max] =
            [min, max].map(|it| u64::try_from(it.0 / (ONE / 1000)).unwrap_or_default());
        let (low, high) = (min.to_string(), max.to_string());
        match self.dialect {
            Dialect::Postgres { .. } => {
                if self.wants_index {
                    // A column without a zone compares in the session's zone, hence the extra day.
                    self.name(column).push(" BETWEEN TO_TIMESTAMP(").integer(&low);
                    self.push(" / 1000 - 86400) AND TO_TIMESTAMP(").integer(&high);
                    self.push(" / 1000 + 86400) AND ");
                }
                self.push("FLOOR(CAST(EXTRACT(EPOCH FROM ")
                    .name(column)
                    .push(") AS NUMERIC) * 1000)");
                self.push(" BETWEEN ").integer(&low).push(" AND ").integer(&high);
            }
            Dialect::Mysql => {
                self.name(column).push(" BETWEEN CAST(").bind(&datetime(min, "000"));
                self.push(" AS DATETIME(6)) AND CAST(").bind(&datetime(max, "999"));
                self.push(" AS DATETIME(6))");
            }
            Dialect::Sqlite => {
                // SQLite rounds a fraction, so a 1 replaces the digits after the third.
                self.push("COALESCE(ROUND((JULIANDAY(CASE WHEN SUBSTR(").name(column);
                self.push(", 20, 4) GLOB '.[0-9][0-9][0-9]' THEN SUBSTR(").name(column);
                self.push(", 1, 23) || '1' || LTRIM(SUBSTR(").name(column);
                self.push(", 24), '0123456789') ELSE ").name(column);
                self.push(" END) - 2440587.5) * 86400000) BETWEEN ").integer(&low);
                self.push(" AND ").integer(&high).push(", 0)");
            }
        }
    }
}

fn datetime(ms: u64, microseconds: &str) -> String {
    let seconds = Timestamp::from_secs(ms / 1000).to_string().replace('T', " ");
    format!("{}.{:03}{microseconds}", seconds.trim_end_matches('Z'), ms % 1000)
}
