//! A call of one of Writ's operations, such as `CreateGrant`.

use std::time::Duration;

use serde_json::Value;

/// The request of [`crate::Client::call`]. A node's `/v1/openapi.json` has each operation's fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// Such as `CreateGrant`.
    pub name: String,
    /// A JSON object.
    pub fields: Value,
    /// The node applies this token's writes before it handles the call.
    pub consistency_token: Option<String>,
    /// Takes the place of the client's timeout.
    pub timeout: Option<Duration>,
}

impl Operation {
    /// Returns a call without a token, and with the client's timeout.
    pub fn new(name: impl Into<String>, fields: Value) -> Self {
        Self { name: name.into(), fields, consistency_token: None, timeout: None }
    }
}
