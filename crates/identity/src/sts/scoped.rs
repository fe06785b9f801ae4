//! Narrows an existing session. AWS STS: `GetScopedCredentials`.
//!
//! **Invariants.** The new token copies all claims of the caller's token, including its issue time.
//! It therefore keeps every restriction, and every revocation of the original ends it too.

use std::sync::Arc;

use model::Arn;
use policy::{ContextValue, Document, Source, SourceLabel};
use wire::{Message as _, v1};

use super::{Credentials, check_session_policy, mint_until};
use crate::{Ctx, Error, Reader, authz::authorize::demand};

/// The number of scope-down policies that one session can have.
const SCOPE_POLICIES_MAX: usize = 3;

/// AWS: `GetScopedCredentials`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetScopedCredentials {
    /// A policy that must allow each request, in addition to the session's other policies.
    pub policy: Option<String>,
    /// The lifetime from the time of the call. `None`: the rest of the caller's.
    pub duration_secs: Option<u32>,
    /// The minimum length of the token.
    pub token_bytes_min: usize,
}

/// The narrowed session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScopedSession {
    /// Its credentials.
    pub credentials: Credentials,
    /// The caller's ARN.
    pub arn: Arn,
    /// The caller's user id.
    pub user_id: String,
    /// The number of its scope-down policies.
    pub policies: usize,
    /// The caller's source identity.
    pub source_identity: Option<String>,
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetScopedCredentials { policy, duration_secs, token_bytes_min }: &GetScopedCredentials,
) -> Result<ScopedSession, Error> {
    let session = ctx.caller.session.as_ref();
    let expires = match duration_secs {
        Some(secs) => ctx.now.plus_ms(u64::from(*secs) * 1000),
        None => session.map_or(ctx.now, |session| session.expires),
    };
    let secs = expires.since_ms(ctx.now).div_ceil(1000).to_string();
    let extra = vec![("sts:DurationSeconds".to_owned(), ContextValue::Known(vec![secs]))];
    demand(identity, ctx, "sts:GetScopedCredentials", "*", &extra)?;
    let Some(session) = session else {
        let message = "Cannot call GetScopedCredentials without temporary credentials".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    };
    if expires > session.expires {
        return Err(Error::InsufficientSessionLifetime);
    }
    check_session_policy(policy.as_deref())?;
    let claims = v1::SessionClaims::decode(session.claims.expose().as_slice());
    let mut claims = claims.map_err(|_| Error::InvalidClientTokenId)?;
    // Unlike those of `writ login`, a browser's claims lack the sign-in that must end the copy.
    if session.console.is_some() && claims.sign_in.is_none() {
        let message = "Cannot call GetScopedCredentials with a console session".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    }
    claims.padding.clear();
    claims.scope_policies.extend(policy.clone());
    let policies = claims.scope_policies.len();
    if policies > SCOPE_POLICIES_MAX {
        let message = format!("A session has at most {SCOPE_POLICIES_MAX} scope-down policies");
        return Err(Error::AccessDenied { message: message.into() });
    }
    let minting = (session.issued, ctx.entropy, ctx.keys);
    Ok(ScopedSession {
        credentials: mint_until(
            identity,
            minting,
            ctx.caller.account,
            expires,
            claims,
            *token_bytes_min,
        )?,
        arn: ctx.caller.arn(identity),
        user_id: ctx.caller.user_id(),
        policies,
        source_identity: Some(session.source_identity.clone()).filter(|text| !text.is_empty()),
    })
}

/// Intersects a session layer with scope-down policies. A source allows only if all its
/// alternatives do, so each source gets the policies as further alternatives.
pub(crate) fn narrow(layer: Option<Vec<Source>>, scope: &[Arc<Document>]) -> Option<Vec<Source>> {
    if scope.is_empty() {
        return layer;
    }
    let narrowed = |certain, own: &[Arc<Document>]| Source {
        label: SourceLabel::Session,
        certain,
        alternatives: [own, scope].concat(),
    };
    Some(match layer {
        None => vec![narrowed(true, &[])],
        Some(sources) => {
            let sources = sources.iter().filter(|source| !source.alternatives.is_empty());
            sources.map(|source| narrowed(source.certain, &source.alternatives)).collect()
        }
    })
}
