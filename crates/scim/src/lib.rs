//! SCIM 2.0 (RFC 7643 and RFC 7644): routes, schemas, filters, edits and discovery documents.
//!
//! ```
//! use scim::{Edit, Object, ResourceType};
//!
//! let patch = br#"{"Operations": [{"op": "Replace", "path": "active", "value": "False"}]}"#;
//! let stored = Object::from_iter([("userName".to_owned(), "ann".into())]);
//! let edit = Edit::patch(ResourceType::User, stored, &scim::parse_body(patch)?)?;
//! assert_eq!(edit.active, Some(false));
//! # Ok::<(), scim::Error>(())
//! ```
//!
//! **Invariants.** An [`Edit`] holds only attributes of the schema, in the schema's spelling, and
//! never a password. No error quotes an attribute's value.
//!
//! **Must not know:** IAM, storage, authentication.
#![deny(clippy::indexing_slicing, clippy::string_slice)]

pub mod discovery;
mod edit;
mod error;
mod filter;
mod query;
mod route;
mod schema;

pub use edit::{ATTRIBUTE_BYTES_MAX, Edit, MemberEdit, OPERATIONS_MAX, Revocation, VALUES_MAX};
pub use error::Error;
pub use filter::{FILTER_BYTES_MAX, FILTER_DEPTH_MAX, Filter};
pub use query::{Query, RESULTS_MAX, list_response};
pub use route::{PREFIX, Route};
pub use schema::ResourceType;
use serde_json::Value;

/// The media type of every response.
pub const CONTENT_TYPE: &str = "application/scim+json";

/// A JSON object.
pub type Object = serde_json::Map<String, Value>;

/// Parses a request body, which may start with a byte order mark.
///
/// # Errors
/// When the body is not a JSON object, or is over a limit.
pub fn parse_body(body: &[u8]) -> Result<Object, Error> {
    let measured = model::json::Limits::OTHER.check(body);
    measured.map_err(|over| Error::invalid_syntax(format!("the body {over}")))?;
    let text = model::text::from_utf8(body);
    match serde_json::from_str(text.ok_or_else(|| Error::invalid_syntax("the body is not UTF-8"))?)
    {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(Error::invalid_syntax("the body must be a JSON object")),
        Err(error) => Err(Error::invalid_syntax(format!("the body is not valid JSON: {error}"))),
    }
}

/// Finds a member of a message. SCIM's names are case-insensitive.
fn member<'a>(object: &'a Object, name: &str) -> Option<&'a Value> {
    object.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

/// Treats null as an empty list, and any other single value as a list of one.
fn items(value: &Value) -> &[Value] {
    match value.as_array() {
        Some(items) => items,
        None if value.is_null() => &[],
        None => std::slice::from_ref(value),
    }
}

/// RFC 7643, section 2.5: null and an empty list mean the same as a missing attribute.
fn is_unassigned(value: &Value) -> bool {
    items(value).is_empty() || value.as_object().is_some_and(Object::is_empty)
}

/// Reads a boolean. Entra ID sends the strings `True` and `False`.
fn boolean(value: &Value) -> Option<bool> {
    value.as_bool().or_else(|| value.as_str()?.to_ascii_lowercase().parse().ok())
}
