//! The reasons why a call has no answer. A deny is an answer, never an error.

/// Writ gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// No node answered within the deadline.
    #[error("no Writ node answered: {causes}")]
    Unavailable {
        /// The failure of each node.
        causes: String,
    },
    /// A node refused the call: invalid input, the service's own API key, or a rate limit.
    #[error("Writ refused the call with {status} {code}: {message}")]
    Refused {
        /// The HTTP status.
        status: u16,
        /// The error's code, such as `InvalidInput`.
        code: String,
        /// The cause.
        message: String,
    },
    /// A consistency token is invalid or covers lost writes. Later answers may lack its writes. If
    /// the client itself held the token, it has dropped it.
    #[error("Writ refused a token: {message}")]
    TokenRefused {
        /// The cause.
        message: String,
    },
    /// The cursor is too old for every node that answered, so changes were missed. Take a new
    /// cursor, and then read your entities again.
    #[error("the cursor has expired: {causes}")]
    CursorExpired {
        /// The answer or failure of each node.
        causes: String,
    },
    /// A row has no ARN, because a variable's value does not have the declared type.
    #[error("the row has no readable `{variable}`")]
    #[non_exhaustive]
    UnreadableRow {
        /// The variable's name.
        variable: String,
    },
}

/// A setting of the client, of a resource or of the layer is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidSetting {
    /// The list of endpoints is empty, or one is malformed.
    #[error("give at least one endpoint, each an http or https URL without a user or a query")]
    Endpoints,
    /// The API key cannot be a header's value.
    #[error("the API key is empty or has an invalid character")]
    ApiKey,
    /// A part of the access key cannot be a header's value.
    #[error("a part of the access key is empty or has an invalid character")]
    AccessKey,
    /// The timeout is out of range.
    #[error("the timeout must be positive and at most an hour")]
    Timeout,
    /// reqwest refused the TLS settings.
    #[error("cannot build the HTTP client: {cause}")]
    Tls {
        /// reqwest's message.
        cause: String,
    },
    /// The origin is malformed.
    #[error("the origin must be an http or https URL without a query")]
    Origin,
    /// A rule is malformed.
    #[error("route {path}: {problem}")]
    Route {
        /// The rule's path.
        path: String,
        /// The requirement that the rule fails.
        problem: &'static str,
    },
    /// A resource's declaration is malformed.
    #[error("resource {arn}: {problem}")]
    #[non_exhaustive]
    Resource {
        /// The template of the ARN.
        arn: String,
        /// The requirement that the declaration fails.
        problem: &'static str,
    },
}
