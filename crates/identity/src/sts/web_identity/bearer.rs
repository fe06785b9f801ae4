//! Turns a client's JWT into a caller for authorization checks, without issuing a session.
//!
//! **Invariants.** Every use is decided against the current state, so there is no issue to doubt.
//! A role admits a token only if `AssumeRoleWithWebIdentity` would. A token never sets the tags of
//! a user. A mark that ends sessions also ends each token whose `iat` is not later than the mark.
//!
//! **Must not know:** signatures, the source of the mapping.

use std::sync::Arc;

use model::{
    AccountId, Arn, Credential, Entropy, OidcProviderName, RoleName, Secret, SessionName,
    Timestamp, UniqueIdKind, fold,
};
use sha2::{Digest as _, Sha256};

use super::{
    EMAIL, TokenClaims, TokenRefusal, VerifiedToken, accepting_provider, is_client, origin_of,
    vouched,
};
use crate::{
    Accounts, Caller, Error, Identity, KeyRing, Principal, RequestContext, Session, ValidCaller,
    authority::grant::trust_keys,
    authz::principal::Federation,
    directory::{UserKey, find_user},
    state::entity::Entity,
    sts::{
        federation::{Unsigned, Vouched, permit},
        session_tags::SessionTags,
    },
};

/// The principal that a provider's tokens stand for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mapping {
    /// The user whose name is in this claim.
    UserName(String),
    /// The user whose external id is in this claim.
    ExternalId(String),
    /// A session of this role.
    Role(RoleName),
}

/// One use of a token.
#[derive(Clone, Copy, Debug)]
pub struct Presentation<'a> {
    /// The token.
    pub token: &'a VerifiedToken,
    /// The account of the provider and of the principal.
    pub account: AccountId,
    /// The client id that the token must be for.
    pub audience: &'a str,
    /// The principal.
    pub mapping: &'a Mapping,
    /// The client's connection, for a trust policy.
    pub request: &'a RequestContext,
    /// The wall-clock time.
    pub now: Timestamp,
}

/// The caller behind a token, in one state.
#[derive(Debug)]
pub struct Bearer {
    /// The caller.
    pub caller: Arc<ValidCaller>,
    /// `None` if the trust policy may decide differently for another connection or time.
    read_at: Option<u64>,
}

impl Bearer {
    /// Maps a token to its principal.
    ///
    /// # Errors
    /// When the provider does not accept the token, or no principal that can act matches it.
    pub fn new(
        identity: &Identity,
        accounts: &Accounts,
        presentation: Presentation<'_>,
    ) -> Result<Self, Error> {
        let Presentation { token, account, audience, mapping, request, now } = presentation;
        // A decision draws no randomness and seals nothing.
        let (entropy, keys) = (&Entropy::new([0; 32]), &KeyRing::default());
        let (unsigned, claims) =
            (&Unsigned { now, entropy, request, keys, accounts }, &token.claims);
        let provider = accepting_provider(identity, unsigned, &Arn::iam(account, "root"), token)?;
        if !claims.is_for(audience) || !is_client(identity, provider, audience) {
            return Err(TokenRefusal::Audience.into());
        }
        let (arn, origin) =
            (identity.face(provider).arn.to_string(), origin_of(identity, provider, claims)?);
        let (name, client) =
            (session_name(claims)?, claims.authorized.as_deref().unwrap_or(audience));
        let vouched = vouched((provider, &arn), claims, client, &name, &origin);
        let user = |key| find_user(identity, account, &key).map(|user| user.principal);
        let mut read_at = Some(identity.changes().now());
        let principal = match mapping {
            Mapping::UserName(claim) => user(UserKey::Name(single(claims, claim)?)),
            Mapping::ExternalId(claim) => user(UserKey::ExternalId(single(claims, claim)?)),
            Mapping::Role(name) => {
                claims
                    .audience(|id| is_client(identity, provider, id))
                    .ok_or(TokenRefusal::Audience)?;
                let role = admitting_role(identity, unsigned, (account, name), &vouched)?;
                let varies = trust_keys(identity, role).iter().any(|key| key.starts_with("aws:"));
                read_at = read_at.filter(|_| !varies);
                Some(Principal::Role(role.id))
            }
        };
        let caller = principal.map(|it| caller(provider, it, claims, vouched)).transpose()?;
        let valid = caller.and_then(|caller| ValidCaller::new(identity, caller, now));
        let valid = valid.ok_or_else(|| Error::AccessDenied {
            message: "The token matches no active user, or was issued before a revocation."
                .to_owned()
                .into(),
        })?;
        Ok(Self { caller: Arc::new(valid), read_at })
    }

    /// Returns true if [`Self::new`] would certainly give the same caller.
    pub fn is_current(&self, identity: &Identity, now: Timestamp) -> bool {
        self.read_at == Some(identity.changes().now()) && !self.caller.has_expired(now)
    }
}

/// Returns true if the account has registered the issuer. Only then may a node fetch its keys.
pub fn has_provider(identity: &Identity, account: AccountId, issuer: &OidcProviderName) -> bool {
    let found = identity.find_by_spelling(account, UniqueIdKind::OidcProvider, issuer.as_str());
    found.is_some_and(|provider| identity.can_act(provider))
}

fn admitting_role(
    identity: &Identity,
    unsigned: &Unsigned<'_>,
    (account, name): (AccountId, &RoleName),
    vouched: &Vouched<'_>,
) -> Result<Entity, Error> {
    let role = identity.find_by_spelling(account, UniqueIdKind::Role, name.as_str());
    let role = role.ok_or(Error::NotTrusted { action: vouched.action })?;
    permit(identity, unsigned, &identity.face(role).arn, vouched)
}

/// Returns the one value of a claim. An address counts only if the provider has verified it.
fn single(claims: &TokenClaims, claim: &str) -> Result<String, Error> {
    let name = fold(claim);
    let problem = match claims.all.get(&name).map(Vec::as_slice) {
        Some([_]) if name == EMAIL && !matches!(claims.email, Some((_, true))) => {
            "needs `email_verified`"
        }
        Some([value]) => return Ok(value.clone()),
        Some(_) => "must have one value",
        None => "is missing",
    };
    Err(Error::AccessDenied { message: format!("The token's claim `{claim}` {problem}.").into() })
}

/// Returns the name that the token claims, else its subject. A subject that is no valid name, or
/// that looks like a hash, becomes its own hash, so two subjects never share a name.
fn session_name(claims: &TokenClaims) -> Result<SessionName, TokenRefusal> {
    let claimed = claims.session_name(None);
    if claimed != Err(TokenRefusal::NoSessionName) {
        return claimed;
    }
    let subject = &claims.subject;
    let is_hash = subject.len() == 64 && subject.bytes().all(|byte| byte.is_ascii_hexdigit());
    let hashed = || format!("{:x}", Sha256::digest(subject)).parse().ok();
    subject.parse().ok().filter(|_| !is_hash).or_else(hashed).ok_or(TokenRefusal::NoSessionName)
}

fn caller(
    provider: Entity,
    principal: Principal,
    claims: &TokenClaims,
    vouched: Vouched<'_>,
) -> Result<Caller, Error> {
    // Only a trust policy can permit session tags and a source identity.
    let (name, tags, source_identity) = match principal {
        Principal::Role(_) => (
            vouched.session_name.to_string(),
            vouched.tags.for_session(None)?,
            vouched.source_identity.map(ToString::to_string).unwrap_or_default(),
        ),
        Principal::Root | Principal::User(_) => {
            (String::new(), SessionTags::default(), String::new())
        }
    };
    let (issued, expires) = claims.period();
    let keys = [vouched.keys, vouched.more_keys].concat();
    let session = Session {
        name,
        policies: Vec::new(),
        policy_ids: Vec::new(),
        scope_policies: Vec::new(),
        origin: vouched.origin.clone(),
        claims: Secret::new(Vec::new()),
        parent_key: None,
        tags,
        assumers: vec![(provider.account, provider.id)],
        issued,
        expires,
        source_identity,
        second_factor: None,
        federation: Some(Box::new(Federation { provider: vouched.provider.to_owned(), keys })),
        delegation: None,
        task: None,
        console: None,
        authority: None,
    };
    let credential = Credential::Session { key: provider.id, issued };
    Ok(Caller { account: provider.account, principal, credential, session: Some(session) })
}
