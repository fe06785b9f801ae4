//! Parses the body of `/v1/plan`, and writes its reply.
//!
//! **Invariants.** An unknown field is an error, and a repeated member of `columns` is too: either
//! could drop a `Deny` from the filter.

use aws_api::ApiError;
use serde::{Deserialize, Serialize, Serializer, ser::SerializeMap as _};
use serde_json::{Value, json};
use wire::v1::{self, plan_part};

use super::{
    request::{Call, Item, Signed, parse},
    values::{Columns, Entries, Keys, List, Members, Tests, Whole},
};
use crate::{api::edge::plan_messages::Options, authz::check::Refusal};

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Body {
    principal: Option<String>,
    request: Option<Box<Signed>>,
    bearer_token: Option<String>,
    action: String,
    resource: String,
    context: Option<Entries<Keys>>,
    resource_account: Option<String>,
    consistency_token: Option<String>,
    wait_ms: Option<Whole>,
    columns: Option<Members<String, Columns>>,
    types: Option<Members<String, Columns>>,
    relations: Option<Members<Relation, Columns>>,
    strict: Option<bool>,
    unknown: Option<List<String, Keys>>,
    absent: Option<List<String, Keys>>,
    dialect: Option<String>,
    first_parameter: Option<Whole>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
struct Relation {
    table: String,
    column: String,
    #[serde(default)]
    r#type: String,
    key: String,
    references: String,
    #[serde(default)]
    r#where: Members<String, Tests>,
}

#[derive(Serialize)]
struct Reply<'a> {
    kind: &'static str,
    tree: Option<Node<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sql: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    parameters: Option<&'a [String]>,
    #[serde(skip_serializing_if = "str::is_empty")]
    principal: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Value>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    undeclared_keys: &'a [String],
    consistency_token: &'a str,
    staleness_ms: u64,
}

pub(super) fn request(body: &[u8]) -> Result<Call, ApiError> {
    let body: Body = parse(body)?;
    let item = Item {
        principal: body.principal,
        request: body.request,
        bearer_token: body.bearer_token,
        action: body.action,
        resource: body.resource,
        context: body.context,
        resource_account: body.resource_account,
        consistency_token: body.consistency_token,
        wait_ms: body.wait_ms,
        strict: body.strict,
        unknown: body.unknown,
        ..Item::default()
    };
    let relation = |(name, Relation { table, column, r#type, key, references, r#where })| {
        let r#where = r#where.0.into_iter().collect();
        (name, v1::PlanRelation { table, column, r#type, key, references, r#where })
    };
    let options = Options {
        columns: body.columns.unwrap_or_default().0,
        types: body.types.unwrap_or_default().0,
        relations: body.relations.unwrap_or_default().0.into_iter().map(relation).collect(),
        absent: body.absent.unwrap_or_default().0,
        dialect: body.dialect,
        first_parameter: body.first_parameter.map(|first| first.0),
    };
    Ok(Call::Plan(Box::new((item.into_check().map_err(Refusal::from)?, options))))
}

pub(super) fn reply(reply: &v1::PlanReply) -> Vec<u8> {
    let has_sql = !reply.sql.is_empty();
    let error = || json!({"code": reply.error_code, "message": reply.error_message});
    let reply = Reply {
        kind: match reply.kind() {
            v1::PlanKind::All => "all",
            v1::PlanKind::Conditional => "conditional",
            v1::PlanKind::None | v1::PlanKind::Unspecified => "none",
        },
        tree: reply.tree.as_ref().map(Node),
        sql: has_sql.then_some(&reply.sql),
        parameters: has_sql.then_some(&reply.parameters),
        principal: &reply.principal,
        error: (!reply.error_code.is_empty()).then(error),
        undeclared_keys: &reply.undeclared_keys,
        consistency_token: &reply.consistency_token,
        staleness_ms: reply.staleness_ms,
    };
    serde_json::to_vec(&reply).expect("all keys are strings")
}

/// A node of the tree, with only the fields of its operator.
struct Node<'a>(&'a v1::PlanNode);

impl Serialize for Node<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let v1::PlanNode { op, operands, column, values, value, min, max, text, pattern } = self.0;
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("op", op)?;
        if !operands.is_empty() {
            map.serialize_entry("operands", &Vec::from_iter(operands.iter().map(Node)))?;
        }
        for (name, field) in [("column", column), ("min", min), ("max", max)] {
            if !field.is_empty() {
                map.serialize_entry(name, field)?;
            }
        }
        if !values.is_empty() {
            map.serialize_entry("values", values)?;
        }
        if let Some(value) = value {
            map.serialize_entry("value", value)?;
        }
        if op == "like" {
            map.serialize_entry("text", &Vec::from_iter(text.iter().map(Part)))?;
        }
        if op == "like" || op == "arn_like" {
            map.serialize_entry("pattern", &Vec::from_iter(pattern.iter().map(Part)))?;
        }
        map.end()
    }
}

struct Part<'a>(&'a v1::PlanPart);

impl Serialize for Part<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let v1::PlanPart { part, if_null } = self.0;
        let part = part.as_ref().map(|part| match part {
            plan_part::Part::Text(text) => ("text", text),
            plan_part::Part::Wildcard(wildcard) => ("wildcard", wildcard),
            plan_part::Part::Column(column) => ("column", column),
        });
        serializer.collect_map(part.into_iter().chain(if_null.iter().map(|text| ("if_null", text))))
    }
}
