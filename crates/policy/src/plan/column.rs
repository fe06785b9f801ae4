//! The columns of an application's query, and their types.

use std::{collections::BTreeMap, sync::Arc};

/// The type of a column, which fixes the text that a check sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ColumnType {
    /// Any value that the database can cast to text.
    Text,
    /// A signed integer of up to 64 bits, in decimal digits.
    Integer,
    /// `true` or `false`.
    Boolean,
    /// A decimal or a 64-bit floating-point number. Only numeric operators can read it.
    Number,
    /// A UUID, in lower case with hyphens.
    Uuid,
    /// A date or a timestamp. Only date operators can read it.
    Time,
}

impl ColumnType {
    pub(super) fn parse(name: &str) -> Option<Self> {
        Some(match name {
            "text" | "enum" => Self::Text,
            "integer" => Self::Integer,
            "boolean" => Self::Boolean,
            "number" => Self::Number,
            "uuid" => Self::Uuid,
            "time" => Self::Time,
            _ => return None,
        })
    }
}

/// A column of the application's query.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Column {
    pub(super) name: Arc<str>,
    pub(super) kind: ColumnType,
    pub(super) list: Option<List>,
}

/// The place of a key's several values.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum List {
    /// An array of PostgreSQL.
    Array,
    /// A JSON array of strings.
    Json,
    /// A JSON string, number or boolean, or an array of them.
    JsonScalars,
    Relation(Arc<Relation>),
    /// The only value of a relation, which is no list. It is NULL without a value.
    OnlyItem(Arc<Relation>),
}

/// A table with one row for each value of a key, such as the shares of documents.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Relation {
    /// The table's name.
    pub table: String,
    /// Its column with the values.
    pub column: String,
    /// The name of that column's type; empty for text.
    pub kind: String,
    /// Its foreign key.
    pub key: String,
    /// The resource's column that the foreign key refers to, with its table.
    pub references: String,
    /// Only the rows count in which these columns have these texts.
    pub equal: BTreeMap<String, String>,
}

impl Column {
    pub(super) fn new(name: &str, kind: ColumnType) -> Self {
        Self { name: name.into(), kind, list: None }
    }

    /// Returns its name, such as `orders.team`. For a relation, that is the condition key, and
    /// `KEY[0]` for its only value.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns its type, or that of a list's items.
    pub fn kind(&self) -> ColumnType {
        self.kind
    }

    /// Returns true if a row has one text for it, which SQL can compute.
    pub(super) fn has_text(&self) -> bool {
        matches!(self.list, None | Some(List::OnlyItem(_)))
            && !matches!(self.kind, ColumnType::Number | ColumnType::Time)
    }

    pub(super) fn is_json(&self) -> bool {
        matches!(self.list, Some(List::Json | List::JsonScalars))
    }
}
