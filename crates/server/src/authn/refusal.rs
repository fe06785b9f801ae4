//! The error of federated sign-in, shared by OpenID Connect and SAML.

use identity::{
    Error,
    sts::{saml_assertion::AssertionRefusal, web_identity::TokenRefusal},
};

use crate::engine::handle::{NoAnswer, Stopping};

/// Why there is no session.
#[derive(Debug)]
pub enum NoSession {
    /// What the client is told.
    Refused(Error),
    /// The node does not know who is trusted, or is stopping.
    NoAnswer(NoAnswer),
    /// The node cannot record the issue, for example because it is a read replica.
    NotRecorded(node::Refusal),
}

impl From<NoAnswer> for NoSession {
    fn from(error: NoAnswer) -> Self {
        Self::NoAnswer(error)
    }
}

impl From<Stopping> for NoSession {
    fn from(error: Stopping) -> Self {
        Self::NoAnswer(error.into())
    }
}

impl From<Error> for NoSession {
    fn from(refusal: Error) -> Self {
        Self::Refused(refusal)
    }
}

impl From<AssertionRefusal> for NoSession {
    fn from(refusal: AssertionRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl From<TokenRefusal> for NoSession {
    fn from(refusal: TokenRefusal) -> Self {
        Self::Refused(refusal.into())
    }
}
