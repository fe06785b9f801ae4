//! The error of every operation. Each protocol encodes it, and none classifies a cause again.

use aws_api::{ApiError, Service};
use identity::RequestContext;
use node::{Refusal, WriterAddress};
use wire::v1::ControlRefusal;

use crate::{
    audit::CannotRecord,
    authn::federation::NoSession,
    authz::check,
    cluster::control::CommandError,
    engine::handle::{NoAnswer, NotReached, Stopping},
};

/// A refused or failed call.
#[derive(Clone, Debug)]
pub(crate) struct Error {
    pub(crate) kind: Kind,
    /// The message, with the code and status that HTTP clients get.
    pub(crate) api: ApiError,
}

/// The class of an error. Each has one gRPC code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Invalid,
    Unauthenticated,
    Denied,
    NotFound,
    AlreadyExists,
    /// The state, or the node's role, rules the call out.
    Precondition,
    /// The node has dropped the position that the caller asks for.
    OutOfRange,
    Throttled,
    /// A later attempt or another node may succeed.
    Unavailable,
    Internal,
}

impl Kind {
    /// Returns the `errorCode` in the audit records of Writ's own operations.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Invalid => "invalid_argument",
            Self::Unauthenticated => "unauthenticated",
            Self::Denied => "permission_denied",
            Self::NotFound => "not_found",
            Self::AlreadyExists => "already_exists",
            Self::Precondition => "failed_precondition",
            Self::OutOfRange => "out_of_range",
            Self::Throttled => "resource_exhausted",
            Self::Unavailable => "unavailable",
            Self::Internal => "internal",
        }
    }
}

impl Error {
    /// Converts the Query API's error for throttling, which has the status 400.
    pub(crate) fn throttled(error: ApiError) -> Self {
        Self { kind: Kind::Throttled, api: ApiError { status: 429, ..error } }
    }

    pub(crate) fn invalid(cause: impl ToString) -> Self {
        ApiError::invalid_input(cause.to_string()).into()
    }

    pub(crate) fn unauthenticated(cause: impl ToString) -> Self {
        Self { kind: Kind::Unauthenticated, ..Self::denied(cause) }
    }

    pub(crate) fn denied(cause: impl ToString) -> Self {
        ApiError::access_denied(cause.to_string()).into()
    }

    pub(crate) fn not_found(cause: impl ToString) -> Self {
        ApiError::no_such_entity(cause.to_string()).into()
    }

    pub(crate) fn already_exists(cause: impl ToString) -> Self {
        Self { kind: Kind::AlreadyExists, api: ApiError::entity_already_exists(cause.to_string()) }
    }

    pub(crate) fn precondition(cause: impl ToString) -> Self {
        Self { kind: Kind::Precondition, ..Self::invalid(cause) }
    }

    /// A read replica's refusal. Clients take its code as the sign to call another node.
    pub(crate) fn not_a_writer(cause: impl ToString) -> Self {
        // The status is 400, because a retry at this node would be refused again.
        let api = ApiError { code: "NotAWriter", ..ApiError::invalid_input(cause.to_string()) };
        Self { kind: Kind::Precondition, api }
    }

    pub(crate) fn unavailable(cause: impl ToString) -> Self {
        ApiError::service_unavailable(cause.to_string()).into()
    }

    pub(crate) fn internal(cause: impl ToString) -> Self {
        ApiError::service_failure(Service::Iam, cause.to_string()).into()
    }

    /// Converts a refusal for a client of the HTTP listener. A replica names a writer's URL.
    pub(super) fn for_http(refusal: &Refusal, request: &RequestContext) -> Self {
        let scheme = if request.secure_transport { "https" } else { "http" };
        Self::refused(refusal, &|writer| format!("{scheme}://{}", writer.aws_address))
    }

    /// Converts a refusal for a gRPC client. A replica names a writer's gRPC address.
    pub(super) fn for_grpc(refusal: &Refusal) -> Self {
        Self::refused(refusal, &|writer| writer.grpc_address.clone())
    }

    fn refused(refusal: &Refusal, address: &dyn Fn(&WriterAddress) -> String) -> Self {
        let mut message = refusal.to_string();
        let api = match refusal {
            Refusal::Identity(error) => return aws_api::error_of(error).into(),
            Refusal::NotReady
            | Refusal::Leaving
            | Refusal::EarlierProcess(_)
            | Refusal::Removed
            | Refusal::CutOff
            | Refusal::BelowFloor(_)
            | Refusal::FeatureLevel => return Self::unavailable(message),
            Refusal::NotAWriter { writer } => {
                message.extend(writer.iter().map(|writer| format!(": ask {}", address(writer))));
                return Self::not_a_writer(message);
            }
            Refusal::TooLarge => ApiError::limit_exceeded(message),
            Refusal::NoAccount(_) => ApiError::no_such_entity(message),
            Refusal::AccountInUse(_) => ApiError::entity_already_exists(message),
        };
        Self { kind: Kind::Precondition, api }
    }
}

impl From<ApiError> for Error {
    fn from(api: ApiError) -> Self {
        let kind = match api.status {
            401 => Kind::Unauthenticated,
            403 => Kind::Denied,
            404 => Kind::NotFound,
            409 => Kind::Precondition,
            429 => Kind::Throttled,
            503 => Kind::Unavailable,
            500.. => Kind::Internal,
            _ => Kind::Invalid,
        };
        Self { kind, api }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        error.api
    }
}

impl From<identity::Error> for Error {
    fn from(error: identity::Error) -> Self {
        aws_api::error_of(&error).into()
    }
}

impl From<check::Refusal> for Error {
    fn from(refusal: check::Refusal) -> Self {
        match refusal {
            check::Refusal::Denied(api) => Self { kind: Kind::Denied, api },
            check::Refusal::Invalid(_)
            | check::Refusal::Throttled(_)
            | check::Refusal::Unavailable(_) => ApiError::from(refusal).into(),
        }
    }
}

impl From<Stopping> for Error {
    fn from(error: Stopping) -> Self {
        Self::unavailable(error)
    }
}

impl From<NoAnswer> for Error {
    fn from(error: NoAnswer) -> Self {
        Self::unavailable(error)
    }
}

impl From<CannotRecord> for Error {
    fn from(error: CannotRecord) -> Self {
        Self::unavailable(error)
    }
}

impl From<NotReached> for Error {
    fn from(error: NotReached) -> Self {
        match error {
            NotReached::Token(_) => Self::invalid(error),
            NotReached::Behind { .. } | NotReached::Stopping(_) => Self::unavailable(error),
        }
    }
}

impl From<NoSession> for Error {
    fn from(cause: NoSession) -> Self {
        match cause {
            NoSession::Refused(error) => error.into(),
            NoSession::NoAnswer(error) => error.into(),
            NoSession::NotRecorded(refusal) => {
                Self::refused(&refusal, &|writer| writer.aws_address.clone())
            }
        }
    }
}

impl From<CommandError> for Error {
    fn from(error: CommandError) -> Self {
        use ControlRefusal::{
            AccountExists, AccountUnknown, NodeUnknown, TokenExpired, TokenRole, TokenUnknown,
        };
        match error {
            CommandError::Refused(NodeUnknown | AccountUnknown) => Self::not_found(error),
            CommandError::Refused(AccountExists) => Self::already_exists(error),
            CommandError::Refused(TokenUnknown | TokenExpired | TokenRole) => Self::denied(error),
            CommandError::Refused(_) => Self::precondition(error),
            CommandError::Unanswered(_) => Self::unavailable(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_names_a_writer() {
        let (grpc_address, aws_address) = ("h:7401".to_owned(), "h:7400".to_owned());
        let writer = Some(WriterAddress { node: crdt::NodeId(1), grpc_address, aws_address });
        let refusal = Refusal::NotAWriter { writer };
        let Error { kind, api } = Error::for_grpc(&refusal);
        assert_eq!(kind, Kind::Precondition);
        assert_eq!(api.message, "this node is a read replica: ask h:7401");
        let api = Error::for_http(&refusal, &RequestContext::default()).api;
        assert_eq!(
            api.to_string(),
            "NotAWriter (400): this node is a read replica: ask http://h:7400"
        );
    }
}
