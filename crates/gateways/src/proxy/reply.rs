//! The HTTP replies for a proxy and its client.
//!
//! **Invariants.** A subrequest gets status 200 only if the request may pass. Its refusal of a
//! client has status 401 or 403, because nginx turns any other status into a 500.

use quick_xml::escape::escape;
use serde_json::json;
use thiserror::Error;

use super::{PRINCIPAL_HEADER, S3};
use crate::lacking;

/// Marks a reply that is for the client, even with status 200.
const ANSWER: &str = "x-writ-answer";
/// The path and the query that the proxy must send to the store.
pub(super) const STORE_URI: &str = "x-writ-uri";
/// Each has a header for the proxy to add, as `NAME: VALUE`. nginx can only read fixed names.
pub(super) const ADDED_HEADERS: [&str; 10] = [
    "x-writ-header-0",
    "x-writ-header-1",
    "x-writ-header-2",
    "x-writ-header-3",
    "x-writ-header-4",
    "x-writ-header-5",
    "x-writ-header-6",
    "x-writ-header-7",
    "x-writ-header-8",
    "x-writ-header-9",
];
/// nginx reads the headers of a reply into one buffer, by default of 4 KiB.
const MESSAGE_BYTES_MAX: usize = 2048;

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
    #[error(
        "{principal} is not authorized to perform {action} on {resource}{}",
        lacking(lacked_keys)
    )]
    Denied {
        /// The client's ARN.
        principal: String,
        /// The first denied action.
        action: String,
        /// The resource of that action.
        resource: String,
        /// The unknown condition keys that could change the verdict.
        lacked_keys: Vec<String>,
    },
    /// The client has signed a body that the proxy did not send.
    #[error("the signature covers the body, so the proxy must send the body to Writ")]
    UnseenBody,
}

impl Refusal {
    /// Returns the status and the error code for a client of `service`.
    pub(super) fn code(&self, service: &str) -> (u16, &str) {
        let unauthenticated = if service == S3 { 403 } else { 401 };
        match self {
            Self::Ambiguous(_) => (403, "InvalidURI"),
            Self::Header(..) | Self::TooLong { .. } => (403, "InvalidRequest"),
            Self::NoRoute | Self::MultiObjectDelete | Self::UnseenBody => {
                (403, "UnsupportedOperation")
            }
            Self::WrongService(_) => (unauthenticated, "SignatureDoesNotMatch"),
            Self::Unauthenticated { code, .. } => (unauthenticated, code.as_str()),
            Self::KeyList(_) => (403, "MalformedXML"),
            Self::Denied { .. } | Self::UnknownUser => (403, "AccessDenied"),
        }
    }
}

/// An HTTP reply. Unless it [lets the request pass](Self::passes), the client receives it.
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
        let (status, code) = refusal.code(service);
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
        if service == S3 {
            headers.push(("x-writ-message", as_header(message)));
        }
        Self { status, headers, body }
    }

    /// Returns true if the proxy must pass the request on.
    pub fn passes(&self) -> bool {
        self.status == 200 && !self.is_answer()
    }

    /// Returns the reply for a proxy that passes the request on at status 200.
    #[must_use]
    pub fn for_subrequest(self) -> Self {
        match (self.is_answer(), self.status) {
            (true, 200) => {
                let message = "Writ answers this call itself, so the proxy must send it to \
                    /v1/forward-auth/nginx-redirect/s3 or use ext_authz";
                Self::error(S3, 403, "UnsupportedOperation", message)
            }
            (true, _) => Self { status: 403, ..self },
            (false, _) => self,
        }
    }

    /// Tells the client that the S3 store has failed. A 503 would send the proxy to another node.
    pub fn store_failure(cause: &str) -> Self {
        Self::error(S3, 502, "StoreUnavailable", cause)
    }

    pub(super) fn into_answer(mut self) -> Self {
        self.headers.push((ANSWER, "true".to_owned()));
        self
    }

    fn is_answer(&self) -> bool {
        self.headers.iter().any(|(name, _)| *name == ANSWER)
    }
}

/// Returns the start of a message as XML text in ASCII, from which nginx can build an error.
fn as_header(message: &str) -> String {
    let mut text = String::new();
    for c in message.chars() {
        match c {
            _ if text.len() >= MESSAGE_BYTES_MAX => break,
            _ if c.is_control() => text.push(' '),
            _ if c.is_ascii() && !"<>&".contains(c) => text.push(c),
            _ => text += &format!("&#{};", u32::from(c)),
        }
    }
    // A header loses its last spaces, and a key can end in one.
    text.strip_suffix(' ').map_or_else(|| text.clone(), |start| format!("{start}&#32;"))
}
