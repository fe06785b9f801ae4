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
    engine::handle::NoAnswer,
    runtime::{clock, random},
    service::app::App,
};

/// Gives a session, and the token of the state that it is from.
///
/// # Errors
/// When what vouches is not verified, or the role does not trust it.
pub async fn answer(
    app: &App,
    request: &RequestContext,
    call: &Federated,
) -> Result<(Reply, String), NoSession> {
    if !app.serves()? {
        return Err(NoAnswer::NotServing.into());
    }
    match call {
        Federated::WebIdentity(call) => {
            let token = app.verifier.verify(&app.core, call).await?;
            let assume = |identity: &Identity, unsigned: &Unsigned<'_>| {
                let session = web_identity::assume(identity, unsigned, call, &token)?;
                Ok(Reply::AssumeRoleWithWebIdentity(Box::new(session)))
            };
            decide(app, request, assume).await
        }
        Federated::Saml(call) => {
            let assertion = crate::authn::saml::verify(&app.core, call).await?;
            let endpoint = app.saml_endpoint.as_deref();
            let assume = |identity: &Identity, unsigned: &Unsigned<'_>| {
                let session =
                    saml_assertion::assume(identity, unsigned, call, &assertion, endpoint)?;
                Ok(Reply::AssumeRoleWithSAML(Box::new(session)))
            };
            decide(app, request, assume).await
        }
    }
}

async fn decide(
    app: &App,
    request: &RequestContext,
    assume: impl FnOnce(&Identity, &Unsigned<'_>) -> Result<Reply, Error>,
) -> Result<(Reply, String), NoSession> {
    let entropy = random::entropy();
    let read = app.core.answer(|node| {
        let (keys, accounts) = (node.keys(), node.accounts());
        let unsigned = Unsigned { now: clock::wall(), entropy: &entropy, request, keys, accounts };
        assume(node.identity(), &unsigned)
    });
    let (result, token) = read.await?;
    Ok((result?, token))
}
