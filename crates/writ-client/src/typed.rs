//! Checks and plans with typed values and unknown keys.
//!
//! These types wrap [`Check`] and [`PlanRequest`], which programs build as literals and which
//! therefore cannot gain a field.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Value, json};

use crate::{Check, Context, Fact, FieldType, PlanRequest, Type};

/// A check that tells absent keys from unknown ones. A [`Check`] converts to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct TypedCheck {
    /// The other fields.
    #[serde(flatten)]
    pub check: Check,
    /// An omitted key is unknown: it can satisfy a `Deny`, and never an `Allow`. The default is
    /// true. With false, every omitted key is absent.
    pub strict: bool,
    /// The absent keys. A final `*` covers each key with that prefix that has no value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<String>,
    /// The unknown keys.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<String>,
}

/// A plan's request with every column type, and with relations. A [`PlanRequest`] converts to it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TypedPlanRequest {
    /// The other fields.
    pub request: PlanRequest,
    /// An omitted key is unknown. The default is true. With false, every omitted key is absent.
    pub strict: bool,
    /// The unknown keys.
    pub unknown: Vec<String>,
    /// The type of each column. An entry takes the place of one in `request`.
    pub types: BTreeMap<String, FieldType>,
    /// The condition keys whose values are in another table.
    pub relations: BTreeMap<String, Relation>,
}

/// A list in another table.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Relation {
    fields: Value,
    pub(crate) kind: Type,
}

impl TypedCheck {
    /// Sets a condition key.
    #[must_use]
    pub fn with_fact(mut self, key: &str, fact: impl Into<Fact>) -> Self {
        set(&mut self.check.context, &mut self.unknown, key, &fact.into());
        self
    }
}

impl From<Check> for TypedCheck {
    fn from(check: Check) -> Self {
        Self { check, strict: true, absent: Vec::new(), unknown: Vec::new() }
    }
}

impl TypedPlanRequest {
    /// Sets a condition key that is equal for all rows.
    #[must_use]
    pub fn with_fact(mut self, key: &str, fact: impl Into<Fact>) -> Self {
        set(&mut self.request.context, &mut self.unknown, key, &fact.into());
        self
    }

    pub(crate) fn body(&self) -> Value {
        let Self { request, strict, unknown, types, relations } = self;
        let mut body = json!(request);
        body["strict"] = json!(strict);
        body["unknown"] = json!(unknown);
        for (column, kind) in types {
            body["types"][column] = kind.name().into();
        }
        for (key, Relation { fields, kind }) in relations {
            body["relations"][key] = fields.clone();
            body["relations"][key]["type"] = kind.name().into();
        }
        body
    }
}

impl From<PlanRequest> for TypedPlanRequest {
    fn from(request: PlanRequest) -> Self {
        let (unknown, types, relations) = Default::default();
        Self { request, strict: true, unknown, types, relations }
    }
}

impl Relation {
    /// A row's values are the `column` of each row in `table` whose `key` equals `references`.
    pub fn new(table: &str, column: &str, key: &str, references: &str) -> Self {
        let fields =
            json!({"table": table, "column": column, "key": key, "references": references});
        Self { fields, kind: Type::Text }
    }

    /// Sets the type of `column`. The default is text.
    pub fn with_type(self, kind: Type) -> Self {
        Self { kind, ..self }
    }

    /// Keeps only the rows of `table` in which a text column has this value.
    pub fn only_where(mut self, column: &str, value: &str) -> Self {
        self.fields["where"][column] = value.into();
        self
    }
}

fn set(context: &mut Context, unknown: &mut Vec<String>, key: &str, fact: &Fact) {
    context.remove(key);
    match fact.values() {
        Some(values) => _ = context.insert(key.to_owned(), values),
        None => unknown.push(key.to_owned()),
    }
}
