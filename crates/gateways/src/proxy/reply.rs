//! The HTTP replies for a proxy and its client.
//!
//! **Invariants.** Every refusal of a client has status 401 or 403, because nginx turns any other
//! status into a 500.

use quick_xml::escape::escape;
use serde_json::json;
use thiserror::Error;

use super::{PRINCIPAL_HEADER, S3};

/// The reason why a client's request does not pass.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Refusal {
    /// Servers differ in how they read the URI.
    #[error("the URI is ambiguous: it has {0}")]
    Ambiguous(&'static str),
    /// A header, and its problem.
    #[error("header `{0}` {1}")]
    Header(String, &'static str),
    /// A part of the request is too long.
    #[error("`{field}` is over its limit of {bytes_max} bytes")]
    TooLong {
        /// The part.
        field: String,
        /// Its limit.
        bytes_max: usize,
    },
    /// The service has no rule for the request.
    #[error("no route rule matches the request")]
    NoRoute,
    /// S3's `DeleteObjects`, without the body that holds its keys.
    #[error("multi-object delete names its keys in the body, which the proxy must send to Writ")]
    MultiObjectDelete,
    /// The body of `DeleteObjects`, and its problem.
    #[error("the list of keys {0}")]
    KeyList(&'static str),
    /// The proxy names a user that does not exist, is disabled or is in conflict.
    #[error("the signed-in user has no active account")]
    UnknownUser,
    /// The signature is for another service than this one.
    #[error("the credential must be scoped to service `{0}`")]
    WrongService(String),
    /// The client's credential is missing or invalid.
    #[error("{message}")]
    Unauthenticated {
        /// AWS's error code.
        code: String,
        /// AWS's error message.
        message: String,
    },
    /// The policies do not allow the request.
    #[error("{principal} is not authorized to perform {action} on {resource}")]
    Denied {
        /// The client's ARN.
        principal: String,
        /// The first denied action.
        action: String,
        /// The resource of that action.
        resource: String,
    },
}

/// An HTTP reply. Status 200 lets the request pass; the client receives any other reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The HTTP status.
    pub status: u16,
    /// The headers. With status 200 they are for the backend.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub body: String,
}

impl Reply {
    /// Lets the request of a principal pass.
    pub fn allow(principal_arn: String) -> Self {
        Self { status: 200, headers: vec![(PRINCIPAL_HEADER, principal_arn)], body: String::new() }
    }

    /// Lets a request pass that needs no credential.
    pub fn allow_anonymous() -> Self {
        // Caddy copies a placeholder to the backend in place of a missing header.
        Self::allow("anonymous".to_owned())
    }

    /// Refuses a client's request to `service`.
    pub fn refuse(service: &str, refusal: &Refusal) -> Self {
        let unauthenticated = if service == S3 { 403 } else { 401 };
        let (status, code) = match refusal {
            Refusal::Ambiguous(_) => (403, "InvalidURI"),
            Refusal::Header(..) | Refusal::TooLong { .. } => (403, "InvalidRequest"),
            Refusal::NoRoute | Refusal::MultiObjectDelete => (403, "UnsupportedOperation"),
            Refusal::WrongService(_) => (unauthenticated, "SignatureDoesNotMatch"),
            Refusal::Unauthenticated { code, .. } => (unauthenticated, code.as_str()),
            Refusal::KeyList(_) => (403, "MalformedXML"),
            Refusal::Denied { .. } | Refusal::UnknownUser => (403, "AccessDenied"),
        };
        Self::error(service, status, code, &refusal.to_string())
    }

    /// Renders an error in the format of the service's clients: XML for S3, otherwise JSON.
    pub fn error(service: &str, status: u16, code: &str, message: &str) -> Self {
        let (content_type, body) = if service == S3 {
            let members = format!("<Code>{code}</Code><Message>{}</Message>", escape(message));
            ("application/xml", format!("<Error>{members}</Error>"))
        } else {
            ("application/json", json!({"code": code, "message": message}).to_string())
        };
        let mut headers =
            vec![("content-type", content_type.into()), ("x-writ-error", code.into())];
        if status == 401 {
            headers.push(("www-authenticate", "Bearer, AWS4-HMAC-SHA256".to_owned()));
        }
        Self { status, headers, body }
    }
}
