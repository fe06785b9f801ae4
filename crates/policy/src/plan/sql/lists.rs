//! Renders tests of a list's items as subqueries: arrays, JSON arrays and relations.
//!
//! **Invariants.** The subqueries' own columns have names that begin with `writ_`, so they hide no
//! column of the application.

use std::collections::BTreeSet;

use super::{Column, ColumnType, Dialect, Filter, PlanError, Test, Writer};
use crate::plan::column::{List, Relation};

const EXISTS: &str = "EXISTS (SELECT 1";

impl Writer {
    pub(super) fn any_item(&mut self, column: &Column, test: &Filter) -> Result<(), PlanError> {
        let has_index = matches!(column.list, Some(List::Relation(_)));
        match &column.list {
            // With `IN`, each database can start at the relation's index.
            Some(List::Relation(relation)) if self.wants_index => {
                self.quoted(&relation.references).push(" IS NOT NULL AND ");
                self.quoted(&relation.references).push(" IN (SELECT writ_key").relation(relation);
                self.push("writ_key IS NOT NULL AND ");
            }
            _ if column.is_json() => self.exists_in_json().items(column)?,
            Some(_) | None => self.push(EXISTS).items(column)?,
        }
        let before = std::mem::replace(&mut self.wants_index, has_index);
        self.name(column).push(" IS NOT NULL AND ").filter(test)?;
        self.push(")").wants_index = before;
        Ok(())
    }

    pub(super) fn several_items(&mut self, column: &Column) -> Result<(), PlanError> {
        self.push("1 < (SELECT COUNT(*)").items(column)?;
        self.name(column).push(" IS NOT NULL)");
        Ok(())
    }

    pub(super) fn item(&mut self, list: &List) -> &mut Self {
        let text = match (list, self.dialect) {
            (List::OnlyItem(relation), _) => {
                self.push("(SELECT writ_item").own_rows(relation);
                "writ_item IS NOT NULL LIMIT 1)"
            }
            (List::Json | List::JsonScalars, Dialect::Postgres { .. }) => {
                "(writ_item #>> CAST(ARRAY[] AS TEXT[]))"
            }
            (List::Json, Dialect::Mysql) => {
                "IF(JSON_TYPE(writ_item) = 'STRING', JSON_UNQUOTE(writ_item), NULL)"
            }
            (List::JsonScalars, Dialect::Mysql) => {
                "IF(JSON_TYPE(writ_item) = 'NULL', NULL, JSON_UNQUOTE(writ_item))"
            }
            (List::Json | List::JsonScalars, Dialect::Sqlite)
            | (List::Array | List::Relation(_), _) => "writ_item",
        };
        self.push(text)
    }

    pub(super) fn malformed(&mut self, column: &Column) {
        if column.list == Some(List::JsonScalars) {
            self.is_encoded_twice(column);
            return self.push(" OR ").has_no_scalar(column);
        }
        let (before, after, item) = match self.dialect {
            Dialect::Postgres { .. } => (
                "JSONB_TYPEOF(CAST(",
                " AS JSONB)) NOT IN ('array', 'null')",
                "JSONB_TYPEOF(writ_item) NOT IN ('string', 'null')",
            ),
            Dialect::Sqlite => {
                ("JSON_TYPE(", ") NOT IN ('array', 'null')", "writ_type NOT IN ('text', 'null')")
            }
            Dialect::Mysql => (
                "JSON_TYPE(",
                ") NOT IN ('ARRAY', 'NULL')",
                "JSON_TYPE(writ_item) NOT IN ('STRING', 'NULL')",
            ),
        };
        self.push("COALESCE(").push(before).quoted(column.name()).push(after).push(", ");
        self.quoted(column.name()).push(" IS NOT NULL) OR ").exists_in_json().json_items(column);
        self.push(item).push(")");
    }

    /// Tests for a string that may hold a list, an object or a string in JSON.
    fn is_encoded_twice(&mut self, column: &Column) {
        let (before, after) = match self.dialect {
            Dialect::Postgres { .. } => {
                ("JSONB_TYPEOF(CAST(", " AS JSONB)) IS NOT DISTINCT FROM 'string' AND ")
            }
            Dialect::Sqlite => ("JSON_TYPE(", ") IS 'text' AND "),
            Dialect::Mysql => ("JSON_TYPE(", ") <=> 'STRING' AND "),
        };
        self.push(before).quoted(column.name()).push(after).exists_in_json().json_items(column);
        let pattern = r#"(?s)^[ \t\r\n]*(\[.*\]|\{.*\}|".*")[ \t\r\n]*$"#;
        match self.dialect {
            Dialect::Postgres { .. } => self.text(column).push(" ~ ").string(pattern),
            Dialect::Mysql => self.text(column).push(" REGEXP ").string(pattern),
            Dialect::Sqlite => {
                let matches = |glob| format!("TRIM(writ_item, CHAR(32, 9, 13, 10)) GLOB '{glob}'");
                self.push(&["[[]*]", "{*}", r#""*""#].map(matches).join(" OR "))
            }
        };
        self.push(")");
    }

    /// Tests for an object or a nested array. Only PostgreSQL writes out a number's exponent, as a
    /// check does, so such a number counts too in the other databases.
    fn has_no_scalar(&mut self, column: &Column) {
        if self.dialect == Dialect::Sqlite {
            self.push("JSON_TYPE(").quoted(column.name()).push(") IS 'object' OR ");
        }
        self.exists_in_json().json_items(column);
        self.push(match self.dialect {
            Dialect::Postgres { .. } => "JSONB_TYPEOF(writ_item) IN ('array', 'object'))",
            Dialect::Sqlite => {
                "writ_type IN ('array', 'object') OR \
                 writ_type = 'real' AND INSTR(LOWER(writ_item), 'e') > 0)"
            }
            Dialect::Mysql => {
                "JSON_TYPE(writ_item) IN ('ARRAY', 'OBJECT') OR \
                 JSON_TYPE(writ_item) NOT IN ('STRING', 'BOOLEAN', 'NULL') AND \
                 INSTR(LOWER(JSON_UNQUOTE(writ_item)), 'e') > 0)"
            }
        });
    }

    /// Writes the source of a row's items, up to a further condition.
    fn items(&mut self, column: &Column) -> Result<(), PlanError> {
        match (&column.list, self.dialect) {
            (Some(List::Relation(relation)), _) => self.own_rows(relation),
            _ if column.is_json() => self.json_items(column),
            (_, Dialect::Postgres { .. }) => {
                self.push(" FROM UNNEST(").quoted(column.name());
                self.push(") AS writ_list(writ_item) WHERE ");
            }
            (_, Dialect::Sqlite | Dialect::Mysql) => {
                return Err(PlanError::Array(column.name().to_owned()));
            }
        }
        Ok(())
    }

    /// With `EXISTS`, MySQL may evaluate a `JSON_TABLE` once for all rows.
    fn exists_in_json(&mut self) -> &mut Self {
        self.push(if self.dialect == Dialect::Mysql { "0 < (SELECT COUNT(*)" } else { EXISTS })
    }

    fn json_items(&mut self, column: &Column) {
        let has_scalars = column.list == Some(List::JsonScalars);
        let (before, after) = match self.dialect {
            // Each database puts a single value into an array.
            Dialect::Postgres { .. } if has_scalars => (
                " FROM JSONB_ARRAY_ELEMENTS(CAST('[]' AS JSONB) || CAST(",
                " AS JSONB)) AS writ_list(writ_item)",
            ),
            // `->` gives a number's own digits.
            Dialect::Sqlite if has_scalars => (
                " FROM (SELECT CASE WHEN type IN ('text', 'null') THEN value ELSE \
                 writ_json -> fullkey END AS writ_item, type AS writ_type FROM (SELECT ",
                " AS writ_json), JSON_EACH(writ_json))",
            ),
            Dialect::Mysql if has_scalars => (
                " FROM JSON_TABLE(JSON_MERGE_PRESERVE('[]', ",
                "), '$[*]' COLUMNS (writ_item JSON PATH '$')) AS writ_list",
            ),
            Dialect::Postgres { .. } => (
                " FROM (SELECT CAST(",
                " AS JSONB) AS writ_json) AS writ_row, JSONB_ARRAY_ELEMENTS(CASE WHEN \
                 JSONB_TYPEOF(writ_json) = 'array' THEN writ_json END) AS writ_list(writ_item)",
            ),
            Dialect::Sqlite => (
                " FROM (SELECT value AS writ_item, type AS writ_type FROM (SELECT ",
                " AS writ_json), JSON_EACH(writ_json))",
            ),
            Dialect::Mysql => {
                (" FROM JSON_TABLE(", ", '$[*]' COLUMNS (writ_item JSON PATH '$')) AS writ_list")
            }
        };
        self.push(before).quoted(column.name()).push(after).push(" WHERE ");
    }

    fn own_rows(&mut self, relation: &Relation) {
        self.relation(relation);
        self.push("writ_key = ").quoted(&relation.references).push(" AND ");
    }

    fn relation(&mut self, relation: &Relation) {
        let Relation { table, column, key, equal, .. } = relation;
        let own = |name| format!("writ_table.{name}");
        self.push(" FROM (SELECT ").quoted(&own(key)).push(" AS writ_key, ");
        self.quoted(&own(column)).push(" AS writ_item FROM ").quoted(table);
        let test = |(name, value): (_, &String)| {
            let values = BTreeSet::from([value.clone()]);
            Filter::Test(Column::new(&own(name), ColumnType::Text), Test::In(values))
        };
        let written =
            self.push(" AS writ_table WHERE ").filter(&Filter::all(equal.iter().map(test)));
        written.expect("a test of equality is exact");
        self.push(") AS writ_list WHERE ");
    }
}
