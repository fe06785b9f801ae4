//! The answer to a request that does not reach the application.

use http::{
    HeaderValue, Response, StatusCode,
    header::{CONTENT_TYPE, WWW_AUTHENTICATE},
};

use super::{ANONYMOUS, NO_CREDENTIAL, Rejection};
use crate::Subject;

/// A refused request, for [`WritLayer::refuse`](super::WritLayer::refuse).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Refusal {
    /// The status of the default answer.
    pub status: StatusCode,
    /// Its text.
    pub message: &'static str,
    /// The cause.
    pub reason: Reason,
    /// The rule's action, if Writ has denied it.
    pub action: Option<String>,
}

/// The cause of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// The request is ambiguous or malformed.
    Invalid,
    /// It has no valid credential.
    Unauthenticated,
    /// Writ denies a rule without a row, or the token names no user.
    Denied,
    /// Writ denies the loaded row.
    Hidden,
    /// `load` found no row.
    Missing,
    /// No rule matches.
    NoRule,
    /// The signed body is over the limit.
    TooLarge,
    /// Writ gave no answer, or `load` or `subject` failed.
    Unavailable,
}

impl Refusal {
    /// A visitor may get access by signing in.
    pub(super) fn denial(subject: &Subject, reason: Reason, action: Option<&str>) -> Self {
        if matches!(subject, Subject::Principal(name) if name == ANONYMOUS) {
            return NO_CREDENTIAL.into();
        }
        let action = action.map(str::to_owned);
        Self { status: StatusCode::FORBIDDEN, message: "access denied", reason, action }
    }

    /// Returns the default answer.
    pub fn to_response(&self) -> Response<String> {
        let mut response = Response::new(format!("{}\n", self.message));
        *response.status_mut() = self.status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain"));
        if self.status == StatusCode::UNAUTHORIZED {
            response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        response
    }
}

impl From<Rejection> for Refusal {
    fn from(Rejection(status, message): Rejection) -> Self {
        let reason = match status {
            StatusCode::BAD_REQUEST => Reason::Invalid,
            StatusCode::UNAUTHORIZED => Reason::Unauthenticated,
            StatusCode::FORBIDDEN => Reason::NoRule,
            StatusCode::PAYLOAD_TOO_LARGE => Reason::TooLarge,
            _ => Reason::Unavailable,
        };
        Self { status, message, reason, action: None }
    }
}
