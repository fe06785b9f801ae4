//! The requests. Their fields have the names of the HTTP API.

use std::{collections::BTreeMap, fmt, time::Duration};

use data_encoding::HEXLOWER;
use http::{HeaderMap, Method, header::HOST};
use serde::Serialize;
use sha2::{Digest as _, Sha256};

/// Condition keys and their values.
pub type Context = BTreeMap<String, Vec<String>>;

/// The principal that a check or a plan is about.
#[derive(Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// An ARN or a unique id.
    Principal(String),
    /// The sender of a request.
    Request(SignedRequest),
    /// The holder of a JWT or an API key.
    BearerToken(String),
}

impl fmt::Debug for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Principal(name) => f.debug_tuple("Principal").field(name).finish(),
            Self::Request(request) => f.debug_tuple("Request").field(request).finish(),
            Self::BearerToken(_) => f.debug_tuple("BearerToken").finish_non_exhaustive(),
        }
    }
}

/// A client's HTTP request, as the service received it.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct SignedRequest {
    /// The HTTP method.
    pub method: String,
    /// The service's own origin, then the path and the query as the client sent them.
    pub url: String,
    /// The values of each header.
    pub headers: BTreeMap<String, Vec<String>>,
    /// The SHA-256 of the body, in hexadecimal.
    pub body_sha256: Option<String>,
}

impl SignedRequest {
    /// Hashes the body, and omits the `Host` header. Writ then takes the host from `url`, so a
    /// signature for another host fails.
    pub fn new(method: &Method, url: String, headers: &HeaderMap, body: &[u8]) -> Self {
        let mut lines = BTreeMap::<_, Vec<_>>::new();
        for (name, value) in headers.iter().filter(|(name, _)| *name != HOST) {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            lines.entry(name.to_string()).or_default().push(value);
        }
        let body_sha256 = Some(HEXLOWER.encode(&Sha256::digest(body)));
        Self { method: method.to_string(), url, headers: lines, body_sha256 }
    }
}

/// Omits the URL and the headers, which contain credentials.
impl fmt::Debug for SignedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignedRequest").field("method", &self.method).finish_non_exhaustive()
    }
}

/// Asks whether the subject may perform an action on a resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Check {
    /// The principal.
    #[serde(flatten)]
    pub subject: Subject,
    /// `service:Action`.
    pub action: String,
    /// An ARN or `*`.
    pub resource: String,
    /// The condition keys that the service supplies. An empty list is absent, and an omitted key is
    /// unknown.
    pub context: Context,
    /// The resource's policy, as JSON text.
    pub resource_policy: Option<String>,
    /// The account that owns the resource.
    pub resource_account: Option<String>,
    /// Adds an explanation. Requires `writ:GetExplanation`.
    pub explain: bool,
    /// Leaves the decision's statements empty.
    pub verdict_only: bool,
    /// The answer covers these writes too.
    #[serde(skip)]
    pub consistency_token: Option<String>,
}

impl Check {
    /// Returns a check without the optional fields.
    pub fn new(subject: Subject, action: impl Into<String>, resource: impl Into<String>) -> Self {
        Self {
            subject,
            action: action.into(),
            resource: resource.into(),
            context: Context::new(),
            resource_policy: None,
            resource_account: None,
            explain: false,
            verdict_only: false,
            consistency_token: None,
        }
    }

    /// Adds a value to a condition key.
    #[must_use]
    pub fn with_key(mut self, key: impl Into<String>, value: impl ToString) -> Self {
        self.context.entry(key.into()).or_default().push(value.to_string());
        self
    }
}

/// Asks for the rows on which the subject may perform an action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PlanRequest {
    /// The principal.
    #[serde(flatten)]
    pub subject: Subject,
    /// `service:Action`.
    pub action: String,
    /// A row's ARN, with `{name}` for each part that comes from a column.
    pub resource: String,
    /// The column of each template variable and condition key.
    pub columns: BTreeMap<String, String>,
    /// The type of each column that is not text.
    pub types: BTreeMap<String, ColumnType>,
    /// The resource condition keys that no row has.
    pub absent: Vec<String>,
    /// The condition keys that are equal for all rows.
    pub context: Context,
    /// The account that owns all rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resource_account: Option<String>,
    /// Without a dialect, the plan has no SQL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dialect: Option<Dialect>,
    /// For PostgreSQL, the number of the first placeholder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_parameter: Option<u32>,
    /// The answer covers these writes too.
    #[serde(skip)]
    pub consistency_token: Option<String>,
}

impl PlanRequest {
    /// Returns a request without the optional fields.
    pub fn new(subject: Subject, action: impl Into<String>, resource: impl Into<String>) -> Self {
        Self {
            subject,
            action: action.into(),
            resource: resource.into(),
            columns: BTreeMap::new(),
            types: BTreeMap::new(),
            absent: Vec::new(),
            context: Context::new(),
            resource_account: None,
            dialect: None,
            first_parameter: None,
            consistency_token: None,
        }
    }

    /// Maps a template variable or a condition key to a column.
    #[must_use]
    pub fn with_column(mut self, key: impl Into<String>, column: impl Into<String>) -> Self {
        self.columns.insert(key.into(), column.into());
        self
    }
}

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ColumnType {
    /// Any value, cast to text.
    Text,
    /// An integer.
    Integer,
    /// A boolean, also if the database stores 1 and 0.
    Boolean,
}

/// The SQL dialect of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Dialect {
    /// PostgreSQL, with the placeholders `$1`, `$2` and so on.
    Postgres,
    /// SQLite, with the placeholder `?`.
    Sqlite,
    /// MySQL and MariaDB, with the placeholder `?`.
    Mysql,
}

/// Waits for writes to propagate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Wait {
    /// The writes.
    pub consistency_token: String,
    /// The nodes that must have them, such as `all` or `region:NAME`.
    pub scope: String,
    /// The stage that they must reach.
    pub stage: Stage,
    /// The time to wait, up to an hour.
    #[serde(skip)]
    pub timeout: Duration,
}

impl Wait {
    /// Returns a wait of up to 10 seconds, until the writes are visible on all nodes.
    pub fn new(consistency_token: impl Into<String>) -> Self {
        Self {
            consistency_token: consistency_token.into(),
            scope: "all".to_owned(),
            stage: Stage::Visible,
            timeout: Duration::from_secs(10),
        }
    }
}

/// The progress of a write on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// It is in memory.
    Received,
    /// It is on disk.
    Durable,
    /// Every later request sees it.
    Visible,
    /// It is visible, and its names are confirmed.
    Confirmed,
    /// No concurrent write can still arrive.
    Stable,
}
