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
                self.quoted(&relation.references)
                    .push(" IN (SELECT writ_key")
                    .relation(relation)?;
                self.push("writ_key IS NOT NULL AND ");
            }
            Some(List::Json) => self.exists_in_json().items(column)?,
            Some(List::Relation(_) | List::Array) | None => self.push(EXISTS).items(column)?,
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
        self.push(match (list, self.dialect) {
            (List::Json, Dialect::Postgres { .. }) => "(writ_item #>> CAST(ARRAY[] AS TEXT[]))",
            (List::Json, Dialect::Mysql) => {
                "IF(JSON_TYPE(writ_item) = 'STRING', JSON_UNQUOTE(writ_item), NULL)"
            }
            (List::Json, Dialect::Sqlite) | (List::Array | List::Relation(_), _) => "writ_item",
        })
    }

    pub(super) fn malformed(&mut self, column: &Column) {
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

    /// Writes the source of a row's items, up to a further condition.
    fn items(&mut self, column: &Column) -> Result<(), PlanError> {
        match (&column.list, self.dialect) {
            (Some(List::Relation(relation)), _) => {
                self.relation(relation)?;
                self.push("writ_key = ").quoted(&relation.references).push(" AND ");
            }
            (Some(List::Json), _) => self.json_items(column),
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
        let (before, after) = match self.dialect {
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

    fn relation(&mut self, relation: &Relation) -> Result<(), PlanError> {
        let Relation { table, column, key, equal, .. } = relation;
        let own = |name| format!("writ_table.{name}");
        self.push(" FROM (SELECT ").quoted(&own(key)).push(" AS writ_key, ");
        self.quoted(&own(column)).push(" AS writ_item FROM ").quoted(table);
        let test = |(name, value): (_, &String)| {
            let values = BTreeSet::from([value.clone()]);
            Filter::Test(Column::new(&own(name), ColumnType::Text), Test::In(values))
        };
        self.push(" AS writ_table WHERE ").filter(&Filter::all(equal.iter().map(test)))?;
        self.push(") AS writ_list WHERE ");
        Ok(())
    }
}
