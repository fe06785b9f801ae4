//! Answers a plan's protobuf request. The JSON API converts from and to the same messages.

use std::num::NonZeroU16;

use aws_api::ApiError;
use policy::plan::{BadRows, Column, Dialect, Filter, Part, PlanError, Relation, Rows, Sql, Test};
use wire::v1::{self, plan_part};

use crate::authz::{
    checks::{
        Check, Checks, Detail, Refusal, Requester, Served,
        plan::{PLAN, Plan, Planned},
    },
    limits::{self, BadField},
};

/// A plan's request, apart from its subject's check.
pub(crate) struct Options {
    pub(crate) columns: Vec<(String, String)>,
    pub(crate) types: Vec<(String, String)>,
    pub(crate) relations: Vec<(String, v1::PlanRelation)>,
    pub(crate) absent: Vec<String>,
    pub(crate) dialect: Option<String>,
    pub(crate) first_parameter: Option<u32>,
}

/// Plans `check`, whose resource is the template.
pub(crate) async fn answer(
    checks: &Checks,
    requester: &Requester,
    mut check: Check,
    options: Options,
) -> Result<v1::PlanReply, Refusal> {
    let Options { columns, types, relations, absent, dialect, first_parameter } = options;
    check.absent_keys.extend(absent);
    check_fields(&check)?;
    let dialect = parse_dialect(dialect.as_deref(), first_parameter)?;
    let invalid = |bad: BadRows| Refusal::Invalid(bad.to_string());
    let mut rows =
        Rows::new(&check.resource, &columns, &types, &check.absent_keys).map_err(invalid)?;
    for (key, message) in relations {
        rows.add_relation(&key, relation(message)).map_err(invalid)?;
    }
    let Served { value, consistency_token, staleness_ms } =
        checks.plan(requester, PLAN, check, rows).await?;
    let Plan { outcome, principal, undeclared_keys } = value;
    let (filter, error) = match outcome {
        Planned::Filter(filter) => (filter, None),
        Planned::Unidentified(error) => (Filter::None, Some(error)),
        Planned::Inexact(cause) => return Err(inexact(cause)),
        Planned::Hidden => return Err(Refusal::Denied(hidden())),
    };
    let sql = dialect.map(|dialect| filter.to_sql(dialect)).transpose().map_err(inexact)?;
    let Sql { text: sql, parameters } = sql.unwrap_or_default();
    let (error_code, error_message) =
        error.map(|error| (error.code.to_owned(), error.message)).unwrap_or_default();
    Ok(v1::PlanReply {
        kind: kind(&filter).into(),
        tree: Some(node(filter).map_err(inexact)?),
        sql,
        parameters,
        consistency_token,
        staleness_ms,
        principal: principal.unwrap_or_default(),
        error_code,
        error_message,
        undeclared_keys,
    })
}

fn relation(message: v1::PlanRelation) -> Relation {
    let v1::PlanRelation { table, column, r#type, key, references, r#where } = message;
    let mut relation = Relation::default();
    (relation.table, relation.column, relation.kind) = (table, column, r#type);
    (relation.key, relation.references, relation.equal) = (key, references, r#where);
    relation
}

/// Refuses the fields of a check that a plan would otherwise ignore.
fn check_fields(check: &Check) -> Result<(), BadField> {
    limits::check_fields("", &check.action, &check.resource, [].into_iter())?;
    if check.resource_policy.is_some() {
        return Err(bad("resource_policy", "cannot be part of a plan"));
    }
    match check.detail {
        Detail::Statements => Ok(()),
        Detail::Explanation => Err(bad("explain", "cannot be part of a plan")),
        Detail::Verdict | Detail::Probe => Err(bad("verdict_only", "cannot be part of a plan")),
    }
}

fn parse_dialect(name: Option<&str>, first: Option<u32>) -> Result<Option<Dialect>, BadField> {
    // Generated clients send the default with every dialect.
    match (name, first.filter(|first| *first != 1)) {
        (Some("postgres"), _) => {
            let first = u16::try_from(first.unwrap_or(1)).ok().and_then(NonZeroU16::new);
            let first_parameter =
                first.ok_or_else(|| bad("first_parameter", "must be from 1 to 65535"))?;
            Ok(Some(Dialect::Postgres { first_parameter }))
        }
        (None, None) => Ok(None),
        (Some("sqlite"), None) => Ok(Some(Dialect::Sqlite)),
        (Some("mysql"), None) => Ok(Some(Dialect::Mysql)),
        (None | Some("sqlite" | "mysql"), Some(_)) => {
            Err(bad("first_parameter", "needs the dialect postgres"))
        }
        (Some(_), _) => Err(bad("dialect", "must be postgres, sqlite or mysql")),
    }
}

fn bad(field: &'static str, problem: &str) -> BadField {
    BadField { field, problem: problem.to_owned() }
}

fn inexact(cause: PlanError) -> Refusal {
    Refusal::Invalid(format!("No exact plan exists: {cause}"))
}

fn hidden() -> ApiError {
    ApiError::access_denied("A plan would reveal the policies of another account: use checks")
}

fn kind(filter: &Filter) -> v1::PlanKind {
    if *filter == Filter::All {
        v1::PlanKind::All
    } else if *filter == Filter::None {
        v1::PlanKind::None
    } else {
        v1::PlanKind::Conditional
    }
}

fn node(filter: Filter) -> Result<v1::PlanNode, PlanError> {
    let branch = |name, operands: Vec<Filter>| {
        let operands = operands.into_iter().map(node).collect::<Result<_, _>>()?;
        Ok(v1::PlanNode { operands, ..op(name) })
    };
    match filter {
        Filter::All => Ok(op("true")),
        Filter::None => Ok(op("false")),
        Filter::Null(column) => Ok(on("null", &column)),
        Filter::Test(column, test) => Ok(leaf(&column, test)),
        Filter::Like { text, pattern } => {
            Ok(v1::PlanNode { text: parts(text), pattern: parts(pattern), ..op("like") })
        }
        Filter::Not(operand) => branch("not", vec![*operand]),
        Filter::And(operands) => branch("and", operands),
        Filter::Or(operands) => branch("or", operands),
        Filter::Any(list, test) => {
            Ok(v1::PlanNode { operands: vec![node(*test)?], ..on("any", &list) })
        }
        Filter::Several(list) => Ok(on("several", &list)),
        Filter::Malformed(list) => Ok(on("malformed", &list)),
        Filter::Inexact(cause) => Err(cause),
    }
}

fn leaf(column: &Column, test: Test) -> v1::PlanNode {
    let with_value = |name, value| v1::PlanNode { value: Some(value), ..on(name, column) };
    match test {
        Test::In(values) => v1::PlanNode { values: Vec::from_iter(values), ..on("in", column) },
        Test::StartsWith(value) => with_value("starts_with", value),
        Test::EqualsIgnoreCase(value) => with_value("equals_ignore_case", value),
        Test::StartsWithIgnoreCase(value) => with_value("starts_with_ignore_case", value),
        Test::Between(min, max) => {
            v1::PlanNode { min: min.to_string(), max: max.to_string(), ..on("between", column) }
        }
        Test::ArnLike { head, tail } => {
            v1::PlanNode { pattern: parts([head, tail].concat()), ..on("arn_like", column) }
        }
    }
}

fn parts(parts: Vec<Part>) -> Vec<v1::PlanPart> {
    let message = |part| {
        let (part, if_null) = match part {
            Part::Text(text) => (plan_part::Part::Text(text), None),
            Part::One => (plan_part::Part::Wildcard("?".to_owned()), None),
            Part::Many => (plan_part::Part::Wildcard("*".to_owned()), None),
            Part::Column { column, if_null } => {
                (plan_part::Part::Column(column.name().to_owned()), if_null)
            }
        };
        v1::PlanPart { part: Some(part), if_null }
    };
    parts.into_iter().map(message).collect()
}

fn op(name: &str) -> v1::PlanNode {
    v1::PlanNode { op: name.to_owned(), ..Default::default() }
}

fn on(name: &str, column: &Column) -> v1::PlanNode {
    v1::PlanNode { column: column.name().to_owned(), ..op(name) }
}
