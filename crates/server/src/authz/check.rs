//! The request and the result of an authorization check, shared by all protocols.

use aws_api::{ApiError, sigv4::ClientRequest};
use identity::{Caller, RequestContext, directory::UserKey};
use model::{AccountId, Secret, fold};
use policy::{Decision, Explanation, Layer, Shown, Verdict};
use thiserror::Error;

use crate::{
    authn::rate_limits::Throttled,
    engine::handle::{NoAnswer, NotReached, Stopping},
};

/// The authenticated sender of a call.
#[derive(Clone)]
pub enum Requester {
    /// A principal with an access key, a session or an API key.
    Caller(Box<Caller>, RequestContext),
    /// The operator, with this writer's own certificate, or the application that embeds this node.
    Own,
}

impl Requester {
    /// Returns the caller's account; `None` for the operator.
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Caller(caller, _) => Some(caller.account),
            Self::Own => None,
        }
    }
}

/// The principal that a check is about.
#[derive(Clone)]
pub enum Subject {
    /// An ARN or a unique id.
    Named(String),
    /// A credential that the node has verified.
    Verified(Box<Caller>),
    /// The signer of a request that the node must verify.
    Signed(Box<ClientRequest>),
    /// The holder of a JWT or an API key that the node must verify.
    Bearer(Secret<String>),
    /// A user of the requester's account that has signed in at the requester.
    SignedIn(UserKey),
}

impl Subject {
    /// Stands for the credential of a whole batch, so that no check needs a copy of it.
    pub(crate) fn shared() -> Self {
        Self::Bearer(Secret::new(String::new()))
    }

    pub(super) fn is_shared(&self) -> bool {
        matches!(self, Self::Bearer(token) if token.expose().is_empty())
    }

    /// Returns the ARN or unique id that the requester gave.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Named(name) => Some(name),
            Self::Verified(_) | Self::Signed(_) | Self::Bearer(_) | Self::SignedIn(_) => None,
        }
    }
}

/// One authorization check.
#[derive(Clone)]
pub struct Check {
    /// The principal.
    pub subject: Subject,
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN.
    pub resource: String,
    /// Condition keys.
    pub context: Vec<(String, Vec<String>)>,
    /// See [`identity::authz::question::Question::unknown_keys`].
    pub unknown_keys: &'static [&'static str],
    /// See [`identity::authz::question::Question::unreadable_keys`].
    pub unreadable_keys: Vec<String>,
    /// See [`identity::authz::question::Question::shown`].
    pub shown: Shown,
    /// See [`identity::authz::question::Question::absent_keys`].
    pub absent_keys: Vec<String>,
    /// The resource's policy, as JSON.
    pub resource_policy: Option<String>,
    /// The account that owns the resource.
    pub resource_account: Option<AccountId>,
    /// Consistency tokens, separated by commas; may be empty.
    pub consistency_token: String,
    /// The time that the node may wait for the tokens; 0 selects the default.
    pub wait_ms: u32,
    /// The level of detail.
    pub detail: Detail,
}

impl Check {
    /// Returns a check for the verdict alone, with no optional field set.
    pub fn new(subject: Subject, action: String, resource: String) -> Self {
        Self {
            subject,
            action,
            resource,
            context: Vec::new(),
            unknown_keys: &[],
            unreadable_keys: Vec::new(),
            shown: Shown::NOTHING,
            absent_keys: Vec::new(),
            resource_policy: None,
            resource_account: None,
            consistency_token: String::new(),
            wait_ms: 0,
            detail: Detail::Verdict,
        }
    }

    /// Returns those of an answer's lacked keys that the caller has not itself called unknown.
    pub(crate) fn undeclared(&self, mut lacked_keys: Vec<String>) -> Vec<String> {
        lacked_keys.retain(|key| !self.unreadable_keys.iter().any(|own| fold(own) == *key));
        lacked_keys
    }

    /// Returns true if deciding it may need a timer or a connection.
    pub(crate) fn may_need_io(&self) -> bool {
        !self.consistency_token.is_empty() || self.subject.name().is_none()
    }
}

/// The level of detail that the caller wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// The verdict alone.
    Verdict,
    /// The verdict alone, for a search. It does not count as a use of the service.
    Probe,
    /// The verdict and the deciding statements.
    Statements,
    /// The interpreter's explanation. It does not count as a use of the service.
    Explanation,
}

/// The result of a check, at the requested [`Detail`].
#[derive(Debug)]
pub enum Decided {
    /// The verdict alone.
    Verdict(Verdict),
    /// The verdict and the deciding statements.
    Statements(Decision),
    /// A full explanation.
    Explanation(Box<Explanation>),
    /// A deny, because the principal is unknown or the signature is invalid.
    Unidentified(Box<ApiError>),
}

/// The answer to one check.
#[derive(Debug)]
pub struct Answer {
    /// The result.
    pub decided: Decided,
    /// The ARN of a verified credential; `None` for a named principal.
    pub principal: Option<String>,
    /// The rule and the keys of a JWT, for an explanation.
    pub token: Option<Box<wire::v1::TokenReading>>,
    /// For a denial: the unknown keys that could change it. They are empty for a principal of
    /// another account, whose policies the requester must not learn.
    pub lacked_keys: Vec<String>,
}

impl Answer {
    pub(super) fn new(decided: Decided) -> Self {
        Self { decided, principal: None, token: None, lacked_keys: Vec::new() }
    }

    pub(super) fn unidentified(error: ApiError) -> Self {
        Self::new(Decided::Unidentified(Box::new(error)))
    }

    /// Returns the verdict.
    pub fn verdict(&self) -> Verdict {
        match &self.decided {
            Decided::Verdict(verdict) => *verdict,
            Decided::Statements(decision) => decision.verdict,
            Decided::Explanation(explanation) => explanation.decision.verdict,
            Decided::Unidentified(_) => Verdict::ImplicitDeny { layer: Layer::Identity },
        }
    }

    /// Returns true if the verdict is an allow.
    pub fn is_allowed(&self) -> bool {
        self.verdict() == Verdict::Allow
    }

    /// Returns the verdict's name in replies, metrics and the decision log.
    pub fn verdict_name(&self) -> &'static str {
        match self.verdict() {
            Verdict::Allow => "allow",
            Verdict::ExplicitDeny { .. } => "explicit_deny",
            Verdict::ImplicitDeny { .. } => "implicit_deny",
        }
    }
}

/// A value, with the durable state that the node read it from.
#[derive(Debug)]
pub struct Served<T> {
    /// The value.
    pub value: T,
    /// The state's consistency token.
    pub consistency_token: String,
    /// The node's staleness at the time of the read.
    pub staleness_ms: u64,
}

/// The reason why a whole call got no answer.
#[derive(Debug, Error)]
pub enum Refusal {
    /// A field is malformed or over its limit. The message names the field.
    #[error("{0}")]
    Invalid(String),
    /// The requester's policies do not allow the call.
    #[error("{}", .0.message)]
    Denied(ApiError),
    /// The requester is over its rate limit.
    #[error(transparent)]
    Throttled(#[from] Throttled),
    /// The node is stale, behind a token, not serving or stopping. Another node may answer.
    #[error("{0}")]
    Unavailable(String),
}

impl From<NoAnswer> for Refusal {
    fn from(error: NoAnswer) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<Stopping> for Refusal {
    fn from(error: Stopping) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<NotReached> for Refusal {
    fn from(error: NotReached) -> Self {
        match error {
            NotReached::Token(error) => Self::Invalid(format!("`consistency_token`: {error}")),
            NotReached::Behind { .. } | NotReached::Stopping(_) => {
                Self::Unavailable(error.to_string())
            }
        }
    }
}

impl From<Refusal> for ApiError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Invalid(message) => Self::invalid_input(message),
            Refusal::Denied(error) => error,
            Refusal::Throttled(throttled) => throttled.into(),
            Refusal::Unavailable(message) => Self::service_unavailable(message),
        }
    }
}
