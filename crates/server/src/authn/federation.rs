//! Answers whom an identity provider vouches for: there is no caller.
//!
//! **Invariants.** What vouches is verified first; then all is decided in one state, and nobody is
//! told before that is durable.
//!
//! **Must not know:** tokens, assertions, AWS's words.

use aws_api::Federated;
use identity::{
    Error, Identity, Reply, RequestContext,
    sts::{federation::Unsigned, saml_assertion, web_identity},
};

pub use super::refusal::NoSession;
use crate::{
    authn::oidc::{TrustError, Verifier},
    config::WebIdentity,
    engine::handle::Core,
    runtime::{clock, random},
};

/// This node's federation settings and its cache of providers' keys.
pub struct Federation {
    pub(crate) verifier: Verifier,
    /// An accepted recipient of SAML assertions, besides AWS's sign-in URLs.
    saml_endpoint: Option<String>,
    /// The base URL of the tokens that this cluster issues.
    pub(crate) issuer_url: Option<String>,
}

impl Federation {
    /// Loads the certificates that the settings name.
    ///
    /// # Errors
    /// When the CA certificates cannot be read.
    pub fn new(settings: &WebIdentity) -> Result<Self, TrustError> {
        Ok(Self {
            verifier: Verifier::new(settings)?,
            saml_endpoint: settings.saml_endpoint.clone(),
            issuer_url: settings.issuer_url.clone(),
        })
    }
}

/// Returns a session and the consistency token of the state that allowed it.
///
/// # Errors
/// When the token or assertion is invalid, or the role does not trust it.
pub async fn answer(
    core: &Core,
    federation: &Federation,
    request: &RequestContext,
    call: &Federated,
) -> Result<(Reply, String), NoSession> {
    core.peek(|node| core.check_serving(node))??;
    match call {
        Federated::WebIdentity(call) => {
            let token = federation.verifier.verify(core, call).await?;
            let assume = |identity: &Identity, unsigned: &Unsigned<'_>| {
                let session = web_identity::assume(identity, unsigned, call, &token)?;
                Ok(Reply::AssumeRoleWithWebIdentity(Box::new(session)))
            };
            decide(core, request, assume).await
        }
        Federated::Saml(call) => {
            let assertion = crate::authn::saml::verify(core, call).await?;
            let endpoint = federation.saml_endpoint.as_deref();
            let assume = |identity: &Identity, unsigned: &Unsigned<'_>| {
                let session =
                    saml_assertion::assume(identity, unsigned, call, &assertion, endpoint)?;
                Ok(Reply::AssumeRoleWithSAML(Box::new(session)))
            };
            decide(core, request, assume).await
        }
    }
}

pub(crate) async fn decide(
    core: &Core,
    request: &RequestContext,
    assume: impl FnOnce(&Identity, &Unsigned<'_>) -> Result<Reply, Error>,
) -> Result<(Reply, String), NoSession> {
    let entropy = random::entropy();
    let read = core.answer(|node| {
        let (keys, accounts) = (node.keys(), node.accounts());
        let unsigned = Unsigned { now: clock::wall(), entropy: &entropy, request, keys, accounts };
        assume(node.identity(), &unsigned)
    });
    let (result, token) = read.await?;
    Ok((result?, token))
}
