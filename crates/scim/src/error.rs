//! Error responses (RFC 7644, section 3.12).

use serde_json::{Value, json};

/// A refused request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct Error {
    /// The HTTP status.
    pub status: u16,
    /// The RFC's keyword for the cause, if it has one.
    pub scim_type: Option<&'static str>,
    /// The explanation.
    pub detail: String,
}

impl Error {
    /// Returns an error that has no keyword.
    pub fn new(status: u16, detail: impl Into<String>) -> Self {
        Self { status, scim_type: None, detail: detail.into() }
    }

    /// Returns the error for a missing or unusable value.
    pub fn invalid_value(detail: impl Into<String>) -> Self {
        Self::bad_request("invalidValue", detail)
    }

    /// Returns the error for a name that is taken.
    pub fn uniqueness(detail: impl Into<String>) -> Self {
        Self { scim_type: Some("uniqueness"), ..Self::new(409, detail) }
    }

    /// Returns the response body.
    pub fn to_json(&self) -> Value {
        let mut body = json!({
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:Error"],
            "status": self.status.to_string(),
            "detail": self.detail,
        });
        if let (Some(body), Some(scim_type)) = (body.as_object_mut(), self.scim_type) {
            body.insert("scimType".to_owned(), scim_type.into());
        }
        body
    }

    pub(crate) fn invalid_syntax(detail: impl Into<String>) -> Self {
        Self::bad_request("invalidSyntax", detail)
    }

    pub(crate) fn invalid_filter(detail: impl Into<String>) -> Self {
        Self::bad_request("invalidFilter", detail)
    }

    pub(crate) fn bad_request(scim_type: &'static str, detail: impl Into<String>) -> Self {
        Self { scim_type: Some(scim_type), ..Self::new(400, detail) }
    }
}
