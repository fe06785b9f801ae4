//! The answers of a node.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::Subject;

/// The payload of a JWT.
pub type Claims = Map<String, Value>;

/// The answer to a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "a decision can be a deny: test `allowed`"]
#[non_exhaustive]
pub struct Decision {
    /// Grant access only if this is true.
    pub allowed: bool,
    /// The kind of decision.
    pub verdict: Verdict,
    /// The ARN behind a valid signature or bearer token.
    pub principal: Option<String>,
    /// Set for an unknown principal or a bad credential.
    pub error: Option<ErrorDetail>,
    /// The statements that decided.
    pub statements: Vec<Statement>,
    /// Set if the check had `explain`.
    pub explanation: Option<Value>,
    /// Identifies the state that the node read.
    #[serde(default)]
    pub consistency_token: String,
    /// The age of the node's news from the writers.
    #[serde(default)]
    pub staleness_ms: u64,
    /// The payload of the subject's bearer token, if that is a JWT which Writ has verified.
    #[serde(skip)]
    pub claims: Claims,
    /// For a deny: the keys that the check omitted, and that could have changed the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undeclared_keys: Vec<String>,
}

impl Decision {
    pub(crate) fn with_claims(self, subject: &Subject) -> Self {
        // A node names the principal only of a credential that it has verified.
        let (Subject::BearerToken(token), Some(_), None) = (subject, &self.principal, &self.error)
        else {
            return self;
        };
        let payload = token.split('.').nth(1).unwrap_or_default().trim_end_matches('=');
        let payload = BASE64_URL_SAFE_NO_PAD.decode(payload).unwrap_or_default();
        Self { claims: serde_json::from_slice(&payload).unwrap_or_default(), ..self }
    }
}

/// The kind of a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The policies allow the action.
    Allow,
    /// A statement denies the action.
    ExplicitDeny,
    /// No statement allows the action.
    ImplicitDeny,
}

/// An error's code and cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ErrorDetail {
    /// A code, such as `SignatureDoesNotMatch`.
    pub code: String,
    /// The cause.
    pub message: String,
}

/// A policy statement that decided a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Statement {
    /// A policy ARN, `OWNER_ARN/inline/NAME`, `session` or `resource`.
    pub policy: String,
    /// The statement's `Sid`.
    pub sid: String,
    /// Its position in the policy, from 0.
    pub index: u32,
    /// True if its effect is `Allow`.
    pub allows: bool,
}

/// A filter for the rows that a check would allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use]
#[non_exhaustive]
pub struct Plan {
    /// Says whether the filter depends on the row.
    pub kind: PlanKind,
    /// The filter as a tree.
    pub tree: Value,
    /// The filter as a boolean expression, if the request had a dialect.
    pub sql: Option<String>,
    /// The values to bind, in order.
    #[serde(default)]
    pub parameters: Vec<String>,
    /// The ARN behind a valid signature or bearer token.
    pub principal: Option<String>,
    /// Set for an unknown principal or a bad credential.
    pub error: Option<ErrorDetail>,
    /// Identifies the state that the node read.
    pub consistency_token: String,
    /// The age of the node's news from the writers.
    pub staleness_ms: u64,
    /// The keys that policies test, and that the request omitted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undeclared_keys: Vec<String>,
}

/// The kind of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PlanKind {
    /// Every row passes.
    All,
    /// No row passes.
    None,
    /// The filter tests the row.
    Conditional,
}

/// The result of a wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[must_use = "a wait can time out: test `propagated`"]
#[non_exhaustive]
pub struct WaitOutcome {
    /// True if the writes have propagated.
    pub propagated: bool,
    /// The way in which the wait ended.
    pub result: WaitResult,
    /// The cause of a failure.
    pub reason: String,
    /// The nodes that lack the writes.
    pub missing: Vec<NodeLag>,
    /// The nodes that answer nothing until they have the writes.
    pub fenced: Vec<NodeLag>,
    /// The missing nodes that were removed, and whose stop an operator must confirm.
    #[serde(default)]
    pub may_still_serve: Vec<NodeLag>,
    /// The written fields that another write changed, or `None` if the node cannot tell.
    pub not_in_effect: Option<Vec<FieldFate>>,
}

/// The way in which a wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaitResult {
    /// Every node in the scope has the writes or is fenced.
    Propagated,
    /// The time ran out.
    TimedOut,
    /// The wait can never succeed.
    Unsatisfiable,
}

/// A node that lacks writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeLag {
    /// The node's id.
    pub node: u32,
    /// The number of transactions that it lacks.
    pub lag: u64,
    /// The cause.
    pub why: String,
}

/// A written field that another write changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FieldFate {
    /// `superseded` or `contested`.
    pub state: String,
    /// The field.
    pub field: String,
    /// The authors of the other writes.
    pub by: Vec<String>,
}
