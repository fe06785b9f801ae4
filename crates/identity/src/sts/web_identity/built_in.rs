//! AWS's built-in identity providers, which a trust policy names by host.
//!
//! **Invariants.** A token gets no more access here than in AWS. A claim for which AWS has no
//! condition key is unknown. If the account also registered the issuer, that provider's client ids
//! and each `Deny` for its ARN apply.
//!
//! **Must not know:** signatures, how the node fetches keys.

use model::{AccountId, Arn, UniqueIdKind};
use policy::{Document, Effect, Principal};

use super::{
    AssumeRoleWithWebIdentity, KeySource, TokenClaims, TokenRefusal, VerifiedToken, Voucher,
    WebIdentitySession, claim_keys, subject_keys,
};
use crate::{
    Error, Reader,
    authz::authorize::find_arn,
    iam::provider::ProviderFault,
    state::{
        entity::{Entity, arn},
        field::{OIDC_CLIENT_ID, TRUST_POLICY},
    },
    sts::federation::{self, Keys, Unsigned, Vouched},
};

pub(super) const GOOGLE: &str = "accounts.google.com";
const COGNITO: &str = "cognito-identity.amazonaws.com";
/// The prefixes of the built-in providers' condition keys.
pub(crate) const KEY_PREFIXES: [&str; 2] =
    ["accounts.google.com:", "cognito-identity.amazonaws.com:"];
const GOOGLE_ORGANIZATION: &str = "accounts.google.com:google/organization_number";
/// Google accounts are open to the public, so a role must name an application or a user.
const GOOGLE_TENANT_KEYS: &[&str] = &[
    "accounts.google.com:aud",
    "accounts.google.com:oaud",
    "accounts.google.com:sub",
    "accounts.google.com:email",
    GOOGLE_ORGANIZATION,
];
/// Any AWS customer can create an identity pool, so a role must name a pool or an identity.
const COGNITO_TENANT_KEYS: &[&str] =
    &["cognito-identity.amazonaws.com:aud", "cognito-identity.amazonaws.com:sub"];
/// These providers issue opaque access tokens, which only their own APIs can verify.
const UNSUPPORTED: [&str; 2] = ["graph.facebook.com", "www.amazon.com"];

/// Refuses a trust policy that allows a built-in provider that Writ cannot verify.
pub(crate) fn check_supported(trust: &Document) -> Result<(), ProviderFault> {
    let unsupported = UNSUPPORTED.into_iter().find(|host| allows(trust, host));
    unsupported.map_or(Ok(()), |host| Err(ProviderFault::AccessTokens { host }))
}

/// Returns the token's issuer if it is built in.
pub(super) fn host(claims: &TokenClaims) -> Option<&'static str> {
    [GOOGLE, COGNITO].into_iter().find(|host| *host == claims.issuer.as_str())
}

/// Whether any role of the account trusts the issuer as a built-in provider. The search starts at
/// `role` for speed, but covers all roles so that the answer does not reveal whether `role` exists.
pub(super) fn account_trusts(
    identity: &dyn Reader,
    account: AccountId,
    role: &Arn,
    claims: &TokenClaims,
) -> bool {
    let Some(host) = host(claims) else { return false };
    let trusts = |role: Entity| {
        let versions = identity.document(&TRUST_POLICY, role, "");
        versions.iter().flatten().any(|stored| allows(&stored.document, host))
    };
    find_arn(identity, role).is_some_and(|(role, _)| trusts(role))
        || identity.all(account, UniqueIdKind::Role).any(|(_, role)| trusts(role))
}

/// Assumes a role that trusts the issuer by its host name.
pub(super) fn assume(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    account: AccountId,
    call: &AssumeRoleWithWebIdentity,
    VerifiedToken { claims, source }: &VerifiedToken,
) -> Result<WebIdentitySession, Error> {
    let (host, kind) = (claims.issuer.as_str(), UniqueIdKind::OidcProvider);
    if let KeySource::Hosts(hosts) = source
        && hosts.iter().any(|voucher| *voucher != Voucher::Authority)
    {
        let cause = "a built-in provider's HTTPS certificate must come from a trusted CA";
        return Err(TokenRefusal::Unverified { cause }.into());
    }
    claims.check_time(unsigned.now)?;
    let audience = claims.audience(|_| true).ok_or(TokenRefusal::Audience)?;
    let registered = registered(identity, account, host);
    let listed = |one: &Entity| {
        let mut ids = claims.audiences.iter().chain(&claims.authorized);
        ids.find(|id| identity.narrow_of(&OIDC_CLIENT_ID, *one, id).is_some())
    };
    let listed: Option<Vec<_>> = registered.iter().map(listed).collect();
    let listed = listed.ok_or(TokenRefusal::Audience)?;
    let origins = registered.iter().map(|provider| super::origin_of(identity, *provider, claims));
    let origins = origins.collect::<Result<Vec<_>, _>>()?;
    let origin = origins.into_iter().find(|origin| !origin.is_empty()).unwrap_or_default();
    let (keys, more_keys) = condition_keys(claims, audience, claim_keys(identity, account, claims));
    let alias = arn(account, kind, "/", host);
    let vouched = Vouched {
        action: "sts:AssumeRoleWithWebIdentity",
        provider: host,
        alias: Some(alias.as_str()),
        entity: registered.first().copied(),
        client_id: listed.first().map_or(audience, |id| id.as_str()),
        tenant_keys: tenant_keys(host),
        session_name: &claims.session_name(call.session_name.as_ref())?,
        origin: &origin,
        keys,
        more_keys,
        tags: &claims.tags,
        source_identity: claims.source_identity.as_ref(),
        secs_max: None,
    };
    Ok(WebIdentitySession {
        role: federation::assume(identity, unsigned, &call.wanted, vouched)?,
        subject: claims.subject.clone(),
        provider: host.to_owned(),
        audience: audience.to_owned(),
        origin,
    })
}

/// Returns the account's providers for a built-in host. This includes providers in conflict, so a
/// race cannot lift their restrictions.
pub(crate) fn registered(identity: &dyn Reader, account: AccountId, host: &str) -> Vec<Entity> {
    let providers = identity.all(account, UniqueIdKind::OidcProvider).map(|(_, one)| one);
    providers.filter(|one| identity.face(*one).name == host).collect()
}

/// Returns the condition keys of which a trust policy must test one, if the provider is built in.
pub(crate) fn tenant_keys(provider: &str) -> &'static [&'static str] {
    match provider {
        GOOGLE => GOOGLE_TENANT_KEYS,
        COGNITO => COGNITO_TENANT_KEYS,
        _ => &[],
    }
}

/// Returns the subject's keys and those of the other claims, as far as AWS has them.
fn condition_keys(claims: &TokenClaims, audience: &str, mut trust: Keys) -> (Keys, Keys) {
    let mut session = subject_keys(claims, audience);
    if claims.authorized.is_none() {
        session.push((format!("{}:oaud", claims.issuer), claims.audiences.clone()));
    }
    let azp = session.iter_mut().filter(|(key, _)| key.ends_with(":azp"));
    let others = trust.iter_mut().filter(|(key, _)| key != GOOGLE_ORGANIZATION);
    // A key without values is unknown.
    azp.chain(others).for_each(|(_, values)| values.clear());
    (session, trust)
}

/// Whether an `Allow` statement names the host as a federated principal.
fn allows(trust: &Document, host: &str) -> bool {
    let allowing = trust.statements().iter().filter(|one| one.effect() == Effect::Allow);
    let mut principals = allowing.flat_map(|statement| statement.principals());
    principals.any(|principal| matches!(principal, Principal::Federated(name) if name == host))
}
