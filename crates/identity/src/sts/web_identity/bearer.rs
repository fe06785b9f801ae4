//! Turns a client's JWT into a caller for authorization checks, without issuing a session.
//!
//! **Invariants.** Every use is decided against the current state, so there is no issue to doubt.
//! A role admits a token only by its trust policy. A token never sets the tags of a user. A mark
//! that ends sessions also ends each token whose `iat` is not later than the mark.
//!
//! **Must not know:** signatures, the source of the mapping.

mod sessions;
pub(crate) mod users;

use std::sync::Arc;

use model::{
    AccountId, Arn, Entropy, OidcProviderName, RoleName, SessionName, Timestamp, UniqueIdKind,
};

pub use self::sessions::{ANONYMOUS, named_by_subject, visitor};
use super::{
    TokenClaims, TokenRefusal, VerifiedToken, accepting_provider, is_client, origin_of, vouched,
};
use crate::{
    Accounts, Caller, EntityType, Error, KeyRing, Principal, Reader, RequestContext, Session,
    ValidCaller,
    authority::grant::trust_keys,
    authz::principal::Federation,
    directory::UserKey,
    state::entity::Entity,
    sts::{
        federation::{Unsigned, Vouched, denies, permit},
        session_tags::SessionTags,
    },
};

/// The action by which a trust policy admits tokens in checks, and not at STS.
const USE_TOKEN: &str = policy::analysis::TOKEN_ACTIONS[0];
const NOT_ADMITTED: Error =
    Error::NotTrusted { action: "sts:AssumeRoleWithWebIdentity or sts:UseBearerToken" };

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

/// The optional settings of a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Options {
    /// The claim that holds the audience, in place of `aud`.
    pub audience_claim: Option<String>,
    /// The role for a token that names no user.
    pub fallback_role: Option<RoleName>,
}

impl Options {
    /// Returns true if the token is for this audience.
    pub fn has_audience(&self, claims: &TokenClaims, audience: &str) -> bool {
        match &self.audience_claim {
            None => claims.is_for(audience),
            Some(name) => claims.get(name).unwrap_or_default().iter().any(|own| own == audience),
        }
    }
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
        identity: &dyn Reader,
        accounts: &Accounts,
        presentation: Presentation<'_>,
    ) -> Result<Self, Error> {
        Self::with_options(identity, accounts, presentation, &Options::default())
    }

    /// As [`Self::new`].
    ///
    /// # Errors
    /// [`Error::NoSuchEntity`] means that the token is valid, and names no user.
    pub fn with_options(
        identity: &dyn Reader,
        accounts: &Accounts,
        presentation: Presentation<'_>,
        options: &Options,
    ) -> Result<Self, Error> {
        let Presentation { token, account, audience, mapping, request, now } = presentation;
        // A decision draws no randomness and seals nothing.
        let (entropy, keys) = (&Entropy::new([0; 32]), &KeyRing::default());
        let (unsigned, claims) =
            (&Unsigned { now, entropy, request, keys, accounts }, &token.claims);
        let provider = accepting_provider(identity, unsigned, &Arn::iam(account, "root"), token)?;
        if !options.has_audience(claims, audience) || !is_client(identity, provider, audience) {
            return Err(TokenRefusal::Audience.into());
        }
        let (arn, origin) =
            (identity.face(provider).arn.to_string(), origin_of(identity, provider, claims)?);
        let (name, client) =
            (session_name(claims)?, claims.authorized.as_deref().unwrap_or(audience));
        let mut vouched = vouched(identity, (provider, &arn), claims, client, &name, &origin);
        let has_client = is_client(identity, provider, client)
            && (claims.authorized.is_some() || claims.audiences.len() <= 1);
        let mut read_at = Some(identity.changes().now());
        let mut role = |name| {
            let role =
                admitting_role(identity, unsigned, (account, name), &mut vouched, has_client)?;
            let varies = trust_keys(identity, role).iter().any(|key| key.starts_with("aws:"));
            read_at = read_at.filter(|_| !varies);
            Ok(Some(Principal::Role(role.id)))
        };
        let mut user = |key: fn(String) -> UserKey, claim| {
            let name = users::single(claims, claim)?;
            match (
                users::find(identity, account, &key(name.clone()), claims.period().0),
                &options.fallback_role,
            ) {
                (users::Found::User(user), _) => Ok(Some(user)),
                (users::Found::Refused, _) => Ok(None),
                (users::Found::Stranger, Some(fallback)) => role(fallback),
                (users::Found::Stranger, None) => {
                    Err(Error::NoSuchEntity { noun: EntityType::User, name })
                }
            }
        };
        let principal = match mapping {
            Mapping::UserName(claim) => user(UserKey::Name, claim)?,
            Mapping::ExternalId(claim) => user(UserKey::ExternalId, claim)?,
            Mapping::Role(name) => role(name)?,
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
    pub fn is_current(&self, identity: &dyn Reader, now: Timestamp) -> bool {
        self.read_at == Some(identity.changes().now()) && !self.caller.has_expired(now)
    }
}

/// Returns true if the account has registered the issuer. Only then may a node fetch its keys.
pub fn has_provider(identity: &dyn Reader, account: AccountId, issuer: &OidcProviderName) -> bool {
    let found = identity.find_by_spelling(account, UniqueIdKind::OidcProvider, issuer.as_str());
    found.is_some_and(|provider| identity.can_act(provider))
}

/// Either action admits the token, and a `Deny` of either refuses it. STS's own action keeps STS's
/// rule that the token's client must be registered.
fn admitting_role(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    (account, name): (AccountId, &RoleName),
    vouched: &mut Vouched<'_>,
    has_client: bool,
) -> Result<Entity, Error> {
    let role = identity.find_by_spelling(account, UniqueIdKind::Role, name.as_str());
    let role = role.ok_or(NOT_ADMITTED)?;
    let actions = [USE_TOKEN, vouched.action];
    let [direct, exchange] = actions.map(|action| {
        vouched.action = action;
        match permit(identity, unsigned, &identity.face(role).arn, vouched) {
            Err(error) if denies(identity, unsigned, role, vouched) => Err(error),
            permitted => Ok(permitted),
        }
    });
    match (direct?, exchange?) {
        (Err(_), Ok(_)) if has_client => Ok(role),
        (Err(_), Ok(_)) => {
            let message = format!(
                "The token's `azp` is no client id of the provider, or it has several audiences \
                 and no `azp`. Add that client id, or allow {USE_TOKEN} in the trust policy."
            );
            Err(Error::AccessDenied { message: message.into() })
        }
        (Err(Error::NotTrusted { action: USE_TOKEN }), Err(error)) => {
            // Any other error names a further action, such as `sts:TagSession`.
            let is_plain = error == Error::NotTrusted { action: vouched.action };
            Err(if is_plain { NOT_ADMITTED } else { error })
        }
        (direct, _) => direct,
    }
}

/// Returns the name that the token claims, else the one for its subject.
fn session_name(claims: &TokenClaims) -> Result<SessionName, TokenRefusal> {
    let claimed = claims.session_name(None);
    if claimed != Err(TokenRefusal::NoSessionName) {
        return claimed;
    }
    sessions::name_of(&claims.subject).parse().map_err(|_| TokenRefusal::NoSessionName)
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
    let (keys, more) = (vouched.keys, Some(vouched.more_keys));
    let federation = Federation { provider: vouched.provider.to_owned(), keys, claims: more };
    let session = Session {
        origin: vouched.origin.clone(),
        tags,
        assumers: vec![(provider.account, provider.id)],
        source_identity,
        federation: Some(Box::new(federation)),
        ..sessions::plain(name, claims.period())
    };
    Ok(sessions::caller(provider, principal, session))
}
