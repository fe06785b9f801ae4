//! Plans: turns a principal's policies into a filter on the rows of an application's table.
//!
//! ```
//! use std::sync::Arc;
//! use policy::{Context, Document, DocumentKind, Layers, Source, SourceLabel};
//! use policy::plan::{Dialect, Rows, plan};
//!
//! let text = r#"{"Statement": {
//!     "Effect": "Allow", "Action": "shop:*", "Resource": "arn:aws:shop:::order/eu-*"
//! }}"#;
//! let alternatives = vec![Arc::new(Document::parse(text, DocumentKind::Identity)?)];
//! let source = Source { label: SourceLabel::Session, certain: true, alternatives };
//! let layers = Layers { identity: vec![source], ..Layers::default() };
//!
//! let columns = [("id".to_owned(), "orders.id".to_owned())];
//! let rows = Rows::new("arn:aws:shop:::order/{id}", &columns, &[], &[])?;
//! let filter = plan(&layers, "shop:GetOrder", &rows, &Context::new())?;
//! assert_eq!(filter.to_sql(Dialect::Sqlite)?.parameters, ["eu-*"]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! **Invariants.** A row passes the filter exactly when [`evaluate`](crate::evaluate) allows the
//! row's request. A plan that cannot keep this promise is an error, never an approximation.

mod column;
mod conditions;
mod filter;
mod layers;
mod matching;
mod patterns;
mod rows;
mod sql;

use thiserror::Error;

pub use self::{
    column::{Column, ColumnType, Relation},
    filter::{Filter, Number, Part, Test},
    layers::{lacked_keys, plan},
    rows::{BadRows, Rows},
    sql::{Dialect, Sql},
};
use crate::{
    Context, DECISION_STEPS_MAX,
    budget::{Budget, Scope},
    truth::{Bound, Truth},
};

/// The most tests and values in one filter. The SQL then has fewer than SQLite's 32,766 parameters.
pub const PLAN_TERMS_MAX: usize = 5_000;
/// The most bytes of all values in one filter.
pub const PLAN_BYTES_MAX: usize = 256 << 10;

/// The reason why no exact filter exists.
#[derive(Clone, Debug, Error, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum PlanError {
    /// The request does not say whether rows have this key.
    #[error("a policy uses the key `{0}`, which is not in `columns`, `context` or `absent`")]
    UnmappedKey(String),
    /// A check takes this key from the node, and never from the row.
    #[error("`columns` maps the key `{0}`, which Writ supplies")]
    ReservedKey(String),
    /// The key has a column, and also one value for all rows.
    #[error("the key `{0}` is in both `columns` and `context`")]
    AmbiguousKey(String),
    /// SQL cannot parse the column as the operator does.
    #[error("a policy applies {operator} to the column `{column}`, which SQL cannot do exactly")]
    Operator {
        /// The operator's family, in words.
        operator: &'static str,
        /// The column's name.
        column: String,
    },
    /// A policy variable that is a column stands where SQL cannot compare it.
    #[error("a policy has the column `{column}` as a variable {place}")]
    Variable {
        /// The column's name.
        column: String,
        /// The variable's position, in words.
        place: &'static str,
    },
    /// The service or the account of the resource could differ between rows.
    #[error("the resource's account matters, so `resource` needs five colons before any variable")]
    VariableAccount,
    /// A rule on Kubernetes objects needs parts of the ARN that differ between rows.
    #[error("the Kubernetes rule on {0} depends on the row")]
    Kubernetes(&'static str),
    /// Plans do not read resource policies.
    #[error("a plan cannot include a resource policy")]
    ResourcePolicy,
    /// Each role has a trust policy of its own, which a check reads.
    #[error("the action needs each role's trust policy, which only a check reads")]
    TrustPolicy,
    /// PostgreSQL rejects the character, and SQLite's `GLOB` stops at it.
    #[error("a value has the character U+0000, which SQL cannot compare")]
    NulCharacter,
    /// The database has no arrays.
    #[error("only PostgreSQL has arrays, so the column `{0}` needs the type `json`")]
    Array(String),
    /// See [`PLAN_TERMS_MAX`].
    #[error("the filter is over its limit of {PLAN_TERMS_MAX} tests and values")]
    TooManyTerms,
    /// See [`PLAN_BYTES_MAX`].
    #[error("the filter is over its limit of {PLAN_BYTES_MAX} bytes of values")]
    TooManyBytes,
    /// See [`DECISION_STEPS_MAX`].
    #[error("the plan is over its limit of {DECISION_STEPS_MAX} steps")]
    TooManySteps,
}

impl Bound {
    fn of(self, truth: Truth) -> Filter {
        Filter::from(self.admits(truth))
    }
}

/// The inputs that all parts of one plan share.
#[derive(Clone, Copy)]
struct Planner<'a> {
    rows: &'a Rows,
    context: &'a Context,
    budget: &'a Budget,
    /// A variable's key, and one of its several values.
    chosen: Option<(&'a str, &'a str)>,
    /// The keys of relations that are variables, each with the rows that the result is for.
    counts: &'a [(&'a str, Count)],
}

/// The number of a relation's values in a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Count {
    AtMostOne,
    Several,
}

impl<'a> Planner<'a> {
    fn scope(self) -> Scope<'a> {
        Scope { context: self.context, budget: self.budget }
    }
}
