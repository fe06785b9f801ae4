//! Sessions of whom an OpenID Connect provider vouches for. AWS STS: `AssumeRoleWithWebIdentity`.
//!
//! **Invariants.** Nobody calls: a token is all that is known of who asks. Its signature is
//! verified before, with a key of the issuer that it names; all else is decided here, in one state:
//! that the role's account has that issuer as a provider, which is beyond doubt and has no rival,
//! that a known authority vouches for the issuer's hosts, or each side of the thumbprints, that the
//! token is for a client id that the provider must have, that its time has come and is not over,
//! and what the role's trust policy says. Whether a role exists shows only to whom it trusts.
//! The issuers in `built_in` need no provider entity.
//!
//! **Must not know:** signatures, where keys come from.

pub mod bearer;
pub(crate) mod built_in;
mod claims;
mod token;

use std::cell::LazyCell;

use model::{AccountId, Arn, Secret, SessionName, Timestamp, UniqueIdKind, fold};
use policy::facts;
use thiserror::Error as ThisError;
use wire::v1;

pub(crate) use self::token::SESSION_NAME;
pub use self::token::{KeySource, TokenClaims, VerifiedToken, Voucher, loopback_issuer};
use super::{
    AssumedRole,
    federation::{self, Keys, RoleRequest, Unsigned, Vouched, account_of},
    origin::OriginContext,
    outbound_federation::is_own_issuer,
    provider_claims::prefixes,
};
use crate::{
    Accounts, Error, Reader,
    iam::oidc_provider::Thumbprint,
    state::{
        entity::Entity,
        field::{OIDC_CLIENT_ID, OIDC_THUMBPRINTS},
    },
};

/// Why a token gives no session.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum TokenRefusal {
    /// AWS: `InvalidIdentityToken`.
    #[error("it is not a JSON web token")]
    NotAToken,
    /// AWS: `InvalidIdentityToken`.
    #[error("it is not a JSON web token: {cause}")]
    Malformed {
        /// The rule that the token breaks.
        cause: &'static str,
    },
    /// AWS: `InvalidIdentityToken`.
    #[error("its signature cannot be verified: {cause}")]
    Unverified {
        /// Why no key of the issuer verifies it.
        cause: &'static str,
    },
    /// AWS: `AccessDenied`. The trust policy would admit every customer of a shared issuer.
    #[error("the trust policy needs a condition on `{key}`")]
    AnyTenant {
        /// The condition key that identifies the customer.
        key: &'static str,
    },
    /// AWS: `InvalidIdentityToken`.
    #[error("it lacks the claim `{name}`")]
    MissingClaim {
        /// The claim.
        name: &'static str,
    },
    /// AWS: `InvalidIdentityToken`.
    #[error("its claim `{name}` is malformed, or not supported")]
    WrongClaim {
        /// The claim.
        name: &'static str,
    },
    /// AWS: `InvalidIdentityToken`.
    #[error("it has too many claims")]
    TooMuch,
    /// AWS: `InvalidIdentityToken`.
    #[error("`{issuer}` is no provider of the role's account")]
    NoProvider {
        /// Who issued the token, as it says itself.
        issuer: String,
    },
    /// AWS: `InvalidIdentityToken`.
    #[error("an account of this cluster issued it")]
    OwnIssuer,
    /// AWS: `InvalidIdentityToken`: no key of the issuer's verifies it.
    #[error("no key of its issuer verifies it")]
    NoKey,
    /// AWS: `InvalidIdentityToken`: neither an authority nor a thumbprint vouches for a host.
    #[error("its issuer's host is not trusted")]
    Thumbprint,
    /// AWS: `InvalidIdentityToken`.
    #[error("it is for another audience")]
    Audience,
    /// AWS: `InvalidIdentityToken`.
    #[error("it is not valid yet")]
    NotYet,
    /// AWS: `ExpiredTokenException`.
    #[error("it expired at {expired}, and it is {now}")]
    Expired {
        /// The time.
        now: Timestamp,
        /// When it expired.
        expired: Timestamp,
    },
    /// AWS: `ValidationError`.
    #[error("neither the call nor the token names the session")]
    NoSessionName,
    /// AWS: `ValidationError`.
    #[error("the call and the token name the session differently")]
    SessionNameMismatch,
    /// AWS: `IDPCommunicationError`.
    #[error("its issuer cannot be asked for keys")]
    Unreachable,
}

impl From<TokenRefusal> for Error {
    fn from(refusal: TokenRefusal) -> Self {
        Self::Token(refusal)
    }
}

/// AWS: `AssumeRoleWithWebIdentity`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumeRoleWithWebIdentity {
    /// The session.
    pub wanted: RoleRequest,
    /// The session's name. `None`: the token's `role_session_name` claim.
    pub session_name: Option<SessionName>,
    /// Who vouches for whom, signed. Whoever verifies it makes it a [`VerifiedToken`].
    pub token: Secret<String>,
}

/// A session of whom a provider vouches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebIdentitySession {
    /// The session.
    pub role: AssumedRole,
    /// For whom it is, as the token says.
    pub subject: String,
    /// The provider's ARN, or the host name of a built-in provider.
    pub provider: String,
    /// For which client the token was.
    pub audience: String,
    /// The condition keys of trusted identity propagation.
    pub origin: OriginContext,
}

/// Returns the role's account if it has the token's issuer as a provider, or trusts it as a
/// built-in one. Only then may the node fetch the issuer's keys. [`assume`] checks again.
///
/// # Errors
/// [`TokenRefusal::NoProvider`].
pub fn knows_issuer(
    identity: &dyn Reader,
    accounts: &Accounts,
    role: &Arn,
    claims: &TokenClaims,
) -> Result<AccountId, Error> {
    let registered = find_provider(identity, accounts, role, claims);
    let trusts = |account: &AccountId| built_in::account_trusts(identity, *account, role, claims);
    match registered {
        Ok(provider) => Ok(provider.account),
        Err(refusal) => Ok(account_of(accounts, role).filter(trusts).ok_or(refusal)?),
    }
}

fn find_provider(
    identity: &dyn Reader,
    accounts: &Accounts,
    role: &Arn,
    claims: &TokenClaims,
) -> Result<Entity, TokenRefusal> {
    if is_own_issuer(identity, &claims.issuer) {
        return Err(TokenRefusal::OwnIssuer);
    }
    let name = claims.issuer.as_str();
    let kind = UniqueIdKind::OidcProvider;
    // Of a URL the path has case, so that another spelling is another issuer.
    let found = account_of(accounts, role)
        .and_then(|account| identity.find_by_spelling(account, kind, name));
    let found = found.filter(|provider| identity.can_act(*provider));
    found.ok_or_else(|| TokenRefusal::NoProvider { issuer: format!("https://{name}") })
}

/// Refuses keys that came by a host that nobody vouches for. AWS: thumbprints do for hosts that no
/// trusted authority does, and are not looked at for others. Each side of them must; a list that
/// nobody can read does for none.
pub(crate) fn check_hosts(
    identity: &dyn Reader,
    provider: Entity,
    source: &KeySource,
) -> Result<(), TokenRefusal> {
    let KeySource::Hosts(hosts) = source else { return Ok(()) };
    let unknown = |voucher| match voucher {
        &Voucher::Authority => None,
        Voucher::Certificates(certificates) => Some(certificates),
    };
    let unknown: Vec<&Vec<Thumbprint>> = hosts.iter().filter_map(unknown).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let satisfies = |v1::Thumbprints { sha1 }: &v1::Thumbprints| {
        unknown.iter().all(|shown| shown.iter().any(|one| sha1.contains(&one.to_string())))
    };
    let lists = identity.narrow(&OIDC_THUMBPRINTS, provider);
    let satisfied = lists.is_certain && lists.values.iter().all(satisfies);
    satisfied.then_some(()).ok_or(TokenRefusal::Thumbprint)
}

/// What conditions see of a subject, after the provider's name and a colon. AWS: "Available keys
/// for AWS OIDC federation".
pub(crate) const SUBJECT_KEYS: [&str; 6] = ["aud", "oaud", "azp", "sub", "amr", EMAIL];
const EMAIL: &str = "email";

/// The condition keys that a session of an account's role may have by a provider of this kind.
pub(crate) fn possible_keys(
    identity: &dyn Reader,
    account: AccountId,
) -> impl Iterator<Item = String> {
    let providers = identity.all(account, UniqueIdKind::OidcProvider);
    providers.flat_map(|(_, provider)| {
        let name = identity.face(provider).name;
        SUBJECT_KEYS.map(|key| format!("{name}:{key}"))
    })
}

/// What the token says of its subject, as condition keys: with `azp`, `aud` is that, and `oaud` the
/// token's own.
fn subject_keys(claims: &TokenClaims, audience: &str) -> Keys {
    let TokenClaims { issuer, subject, audiences, authorized, methods, email, .. } = claims;
    let original = authorized.as_ref().map(|_| audiences.clone()).unwrap_or_default();
    let verified = email.iter().filter(|(_, is_verified)| *is_verified);
    let verified = verified.map(|(address, _)| address.clone()).collect();
    let values = [
        vec![audience.to_owned()],
        original,
        authorized.iter().cloned().collect(),
        vec![subject.clone()],
        methods.clone(),
        verified,
    ];
    let keys = SUBJECT_KEYS.into_iter().zip(values);
    // An unverified address is unknown, and so is a claim of another type.
    let is_unknown = |name: &str| [EMAIL, "amr"].contains(&name) && claims.all.contains_key(name);
    keys.filter(|(name, values)| !values.is_empty() || is_unknown(name))
        .map(|(name, values)| (format!("{issuer}:{name}"), values))
        .collect()
}

/// Returns the keys of all other claims. A claim is unknown if its key could be one of a service,
/// or of another issuer, such as `HOST:8443/a:sub`.
fn claim_keys(identity: &dyn Reader, account: AccountId, claims: &TokenClaims) -> Keys {
    let own = fold(claims.issuer.as_str()) + ":";
    if ["aws:", "iam:", "sts:"].contains(&own.as_str()) {
        return Vec::new();
    }
    let others = LazyCell::new(|| {
        let rest = |prefix: String| Some(prefix.strip_prefix(&own)?.to_owned());
        Vec::from_iter(prefixes(identity, account).filter_map(rest).filter(|it| !it.is_empty()))
    });
    let is_foreign = |name: &str| {
        name.contains(':')
            && (facts::has_port(name) || others.iter().any(|it| name.starts_with(it)))
    };
    let key = |(name, values): (&String, &Vec<String>)| {
        let is_known = facts::is_claim(&own) && !is_foreign(name);
        (format!("{}:{name}", claims.issuer), if is_known { values.clone() } else { Vec::new() })
    };
    claims.all.iter().filter(|(name, _)| !SUBJECT_KEYS.contains(&name.as_str())).map(key).collect()
}

/// Carries out the call for a token that was verified.
///
/// # Errors
/// Each [`TokenRefusal`], and what is wrong with the session that is asked for.
pub fn assume(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    call: &AssumeRoleWithWebIdentity,
    token: &VerifiedToken,
) -> Result<WebIdentitySession, Error> {
    let registered = assume_registered(identity, unsigned, call, token);
    let role = &call.wanted.role_arn;
    // Other errors concern the request itself, and apply under either name of the provider.
    if let Err(Error::Token(_) | Error::NotTrusted { .. }) = registered
        && let Some(account) = account_of(unsigned.accounts, role)
        && built_in::account_trusts(identity, account, role, &token.claims)
    {
        return built_in::assume(identity, unsigned, account, call, token);
    }
    registered
}

/// Assumes a role that trusts the issuer by the ARN of its provider.
fn assume_registered(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    AssumeRoleWithWebIdentity { wanted, session_name, token: _ }: &AssumeRoleWithWebIdentity,
    token: &VerifiedToken,
) -> Result<WebIdentitySession, Error> {
    let provider = accepting_provider(identity, unsigned, &wanted.role_arn, token)?;
    let audience = token.claims.audience(|id| is_client(identity, provider, id));
    let audience = audience.ok_or(TokenRefusal::Audience)?;
    let origin = origin_of(identity, provider, &token.claims)?;
    let (arn, name) = (
        identity.face(provider).arn.to_string(),
        token.claims.session_name(session_name.as_ref())?,
    );
    let vouched = vouched(identity, (provider, &arn), &token.claims, audience, &name, &origin);
    let role = federation::assume(identity, unsigned, wanted, vouched)?;
    let (subject, audience) = (token.claims.subject.clone(), audience.to_owned());
    Ok(WebIdentitySession { role, subject, provider: arn, audience, origin })
}

/// Returns the token's provider in the account of `arn`, if it trusts the token's keys and the
/// token is in force.
fn accepting_provider(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    arn: &Arn,
    VerifiedToken { claims, source }: &VerifiedToken,
) -> Result<Entity, TokenRefusal> {
    let provider = find_provider(identity, unsigned.accounts, arn, claims)?;
    check_hosts(identity, provider, source)?;
    claims.check_time(unsigned.now).map(|()| provider)
}

fn is_client(identity: &dyn Reader, provider: Entity, client_id: &str) -> bool {
    identity.narrow_of(&OIDC_CLIENT_ID, provider, client_id).is_some()
}

/// Returns a registered provider's statement, as a trust policy sees it.
fn vouched<'a>(
    identity: &dyn Reader,
    (entity, arn): (Entity, &'a str),
    claims: &'a TokenClaims,
    audience: &'a str,
    session_name: &'a SessionName,
    origin: &'a OriginContext,
) -> Vouched<'a> {
    Vouched {
        action: "sts:AssumeRoleWithWebIdentity",
        provider: arn,
        alias: built_in::host(claims),
        entity: Some(entity),
        client_id: audience,
        tenant_keys: &[],
        session_name,
        origin,
        keys: subject_keys(claims, audience),
        more_keys: claim_keys(identity, entity.account, claims),
        tags: &claims.tags,
        source_identity: claims.source_identity.as_ref(),
        secs_max: None,
    }
}

fn origin_of(
    identity: &dyn Reader,
    provider: Entity,
    claims: &TokenClaims,
) -> Result<OriginContext, Error> {
    let claim = |name: &str| claims.all.get(&fold(name)).cloned();
    Ok(OriginContext::map(identity, provider, claims.issuer.as_str(), claim)?)
}
