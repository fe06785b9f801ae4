//! Tokens by which services outside trust an account's principals. AWS:
//! `EnableOutboundWebIdentityFederation`, `DisableOutboundWebIdentityFederation`,
//! `GetOutboundWebIdentityFederationInfo`; STS: `GetWebIdentityToken`.
//!
//! Enabling makes a key for each algorithm. The newest that every member has signs, so that whoever
//! looks a token's key up at any node finds it; the public keys are shown for as long as they are
//! kept. Enabling anew replaces them: the last one of each algorithm is kept and shown, so that its
//! tokens stay good, older ones are gone. To replace a key is therefore to disable and enable; to
//! have none of its tokens taken any more, to do so twice.
//!
//! **Invariants.** The feature is enabled only if every side says so, and a key signs and is shown
//! only if it must exist. A token says nothing that is contested, and does not outlive the session
//! that asked for it.
//!
//! **Must not know:** how keys are made, how a token is signed, who serves the public keys.

use std::{collections::BTreeMap, str::FromStr};

use model::{AccountId, Arn, Constraint, OidcProviderName, Secret, Timestamp, UniqueId};
use policy::ContextValue;
use serde_json::{Map, Value, json};
use thiserror::Error as ThisError;
use wire::v1;

use crate::{
    Ctx, EntityType, Error, Outcome, Reader, Reply,
    authority::Needs,
    authz::authorize::{demand, request_tags},
    call::writes::Writes,
    iam::tag::{self, Tag},
    state::{
        entity::Entity,
        field::{OUTBOUND_FEDERATION, TAG, TOKEN_KEY, secrets::token_key_aad},
    },
};

/// The longest payload of a token, in bytes: as it is sent, a token of that fits into a header.
pub const PAYLOAD_BYTES_MAX: usize = 5_000;
/// The claim that AWS's own claims are in.
const NAMESPACE: &str = "https://sts.amazonaws.com/";
/// How long a token lasts that does not say, in seconds.
const DURATION_SECS: u32 = 300;

/// How tokens are signed. AWS: `jwtAlgorithmType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SigningAlgorithm {
    /// ECDSA on P-384 with SHA-384.
    Es384,
    /// RSA (PKCS #1 v1.5) with SHA-256.
    Rs256,
}

impl SigningAlgorithm {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Es384, Self::Rs256];

    /// As tokens and calls name it.
    pub fn word(self) -> &'static str {
        match self {
            Self::Es384 => "ES384",
            Self::Rs256 => "RS256",
        }
    }

    /// That of a word.
    pub fn of(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|algorithm| algorithm.word() == word)
    }
}

/// Why a call about tokens for services outside is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ThisError)]
pub enum OutboundRefusal {
    /// AWS: `FeatureEnabled`.
    #[error("outbound federation is enabled")]
    Enabled {
        /// Of which account.
        account: AccountId,
    },
    /// AWS: `FeatureDisabled`.
    #[error("outbound federation is not enabled")]
    Disabled {
        /// Of which account.
        account: AccountId,
    },
    /// No node's configuration says where the keys are shown.
    #[error("no issuer URL is configured")]
    NoIssuer,
    /// AWS: `OutboundWebIdentityFederationDisabledException`.
    #[error("outbound federation is not enabled: there are no tokens")]
    NoTokens,
    /// AWS: `SessionDurationEscalationException`.
    #[error("the token would outlive the session")]
    OutlivesSession,
    /// AWS: `ValidationError`.
    #[error("the session has no origin identity")]
    NoOrigin,
    /// AWS: `JWTPayloadSizeExceededException`.
    #[error("the token's payload is over {PAYLOAD_BYTES_MAX} bytes")]
    PayloadSize,
    /// AWS: `InvalidInput`: an account of the cluster is no identity provider in it.
    #[error("the provider is an account of this cluster")]
    OwnIssuer,
}

impl From<OutboundRefusal> for Error {
    fn from(refusal: OutboundRefusal) -> Self {
        Self::Outbound(refusal)
    }
}

/// AWS: `EnableOutboundWebIdentityFederation`. What is random in it, and takes long, is done
/// before.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EnableOutboundFederation {
    /// The URL below which each account has its issuer.
    pub issuers: Option<String>,
    /// New keys; without any those that there are stay.
    pub keys: Vec<NewTokenKey>,
}

/// A key that was made to sign tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTokenKey {
    /// What tokens call it; no other key has that id.
    pub id: String,
    /// For which algorithm.
    pub algorithm: SigningAlgorithm,
    /// The public key, as a JSON web key.
    pub public_key: String,
    /// PKCS #8, DER.
    pub private_key: Secret<Vec<u8>>,
}

/// AWS: `DisableOutboundWebIdentityFederation`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DisableOutboundFederation;

/// AWS: `GetOutboundWebIdentityFederationInfo`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetOutboundFederation;

/// For whom a token is: 1–1000 characters. AWS: `webIdentityTokenAudienceStringType`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audience(pub String);

impl FromStr for Audience {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        match text.chars().count() {
            0 => Err(Constraint::MinLength(1)),
            1..=1000 => Ok(Self(text.to_owned())),
            _ => Err(Constraint::MaxLength(1000)),
        }
    }
}

/// AWS: `GetWebIdentityToken`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetWebIdentityToken {
    /// For whom it is.
    pub audience: Vec<Audience>,
    /// How it shall be signed.
    pub algorithm: SigningAlgorithm,
    /// How long it shall last, in seconds: 60 to 3600; 300 if `None`.
    pub duration_secs: Option<u32>,
    /// What it shall say besides.
    pub tags: Vec<Tag>,
    /// The identity in its `sub` claim.
    pub subject: SubjectMode,
}

/// AWS: `SubjectMode`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SubjectMode {
    /// The calling principal.
    #[default]
    AwsIdentity,
    /// The federated user behind the session.
    OriginIdentity {
        /// The values of the `scope` claim.
        scope: Vec<String>,
    },
}

/// A token that says who a principal is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebIdentityToken {
    /// What it shall say.
    ToSign(Box<TokenToSign>),
    /// The token itself.
    Signed {
        /// Header, payload and signature.
        text: Secret<String>,
        /// When it ends.
        expires: Timestamp,
    },
}

/// What is to be signed, and with which key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenToSign {
    /// The key's id.
    pub key_id: String,
    /// The algorithm.
    pub algorithm: SigningAlgorithm,
    /// The private key: PKCS #8, DER.
    pub private_key: Secret<Vec<u8>>,
    /// The claims, in JSON.
    pub payload: String,
    /// When it ends.
    pub expires: Timestamp,
}

/// What services outside are shown of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    /// What tokens call it: its URL.
    pub url: String,
    /// The public keys, as JSON web keys.
    pub keys: Vec<String>,
}

/// The account's fields belong to its root user.
fn owner(account: AccountId) -> Entity {
    Entity { account, id: UniqueId::root(account) }
}

/// The issuer's URL, if every side has the feature enabled.
pub(crate) fn enabled(identity: &dyn Reader, account: AccountId) -> Option<String> {
    let v1::OutboundFederation { issuer, enabled } =
        identity.narrow(&OUTBOUND_FEDERATION, owner(account))?;
    enabled.then_some(issuer)
}

/// The keys that must exist, the newest first.
pub(crate) fn keys(identity: &dyn Reader, account: AccountId) -> Vec<(Box<str>, v1::TokenKey)> {
    let all = identity.narrow_all(&TOKEN_KEY, owner(account)).into_iter();
    let mut keys: Vec<_> = all.filter_map(|(id, key)| Some((id, key?))).collect();
    keys.sort_by(|(a_id, a), (b_id, b)| (b.created_ms, b_id).cmp(&(a.created_ms, a_id)));
    keys
}

/// What is shown of an account; `None` if it never had the feature.
pub fn issuer(identity: &dyn Reader, account: AccountId) -> Option<Issuer> {
    let read = identity.read(&OUTBOUND_FEDERATION, owner(account));
    let url = read.shown()?.issuer.clone();
    let keys = keys(identity, account).into_iter().map(|(_, key)| key.public_key).collect();
    Some(Issuer { url, keys })
}

/// Whether an account of this cluster is, or was, the issuer that an identity provider is called
/// after. Its tokens give no sessions here: they would end neither with the session that asked for
/// them nor when it is revoked. AWS: "Within a partition, use AssumeRole".
pub(crate) fn is_own_issuer(identity: &dyn Reader, name: &OidcProviderName) -> bool {
    let account = name.as_str().rsplit('/').next().and_then(|account| account.parse().ok());
    account.is_some_and(|account| {
        let read = identity.read(&OUTBOUND_FEDERATION, owner(account));
        read.may().any(|side| side.issuer.strip_prefix("https://") == Some(name.as_str()))
    })
}

pub(crate) fn enable(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    EnableOutboundFederation { issuers, keys: new }: &EnableOutboundFederation,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:EnableOutboundWebIdentityFederation", "*", &Vec::new())?;
    let account = ctx.caller.account;
    if enabled(identity, account).is_some() {
        return Err(OutboundRefusal::Enabled { account }.into());
    }
    let issuers = issuers.as_ref().ok_or(OutboundRefusal::NoIssuer)?;
    let issuer = format!("{issuers}/{account}");
    let (mut writes, root) = (Writes::new(account), UniqueId::root(account));
    let message = v1::OutboundFederation { issuer: issuer.clone(), enabled: true };
    writes.put(&OUTBOUND_FEDERATION, root, &message);
    let old = keys(identity, account);
    for NewTokenKey { id, algorithm, public_key, private_key } in new {
        let algorithm = algorithm.word();
        let of_algorithm = old.iter().filter(|(_, key)| key.algorithm == algorithm);
        for (older, _) in of_algorithm.skip(1) {
            writes.remove_of(&TOKEN_KEY, root, older);
        }
        let (aad, nonce) = (token_key_aad(account, id), format!("token-key-nonce-{id}"));
        let sealed = ctx.keys.seal(&aad, private_key.expose(), ctx.entropy, &nonce);
        let key = v1::TokenKey {
            algorithm: algorithm.to_owned(),
            created_ms: ctx.now.ms(),
            public_key: public_key.clone(),
            private_key: Some(sealed.ok_or(Error::NoDataKey)?),
        };
        writes.put_of(&TOKEN_KEY, root, id, &key);
    }
    Ok(Outcome::written(writes, Reply::EnableOutboundWebIdentityFederation(issuer)))
}

pub(crate) fn disable(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    DisableOutboundFederation: &DisableOutboundFederation,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:DisableOutboundWebIdentityFederation", "*", &Vec::new())?;
    let account = ctx.caller.account;
    let read = identity.read(&OUTBOUND_FEDERATION, owner(account));
    let enabled =
        read.may().find(|side| side.enabled).ok_or(OutboundRefusal::Disabled { account })?;
    let mut writes = Writes::new(account);
    let message = v1::OutboundFederation { issuer: enabled.issuer.clone(), enabled: false };
    writes.put(&OUTBOUND_FEDERATION, UniqueId::root(account), &message);
    Ok(Outcome::written(writes, Reply::Done))
}

/// The issuer's URL.
pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetOutboundFederation: &GetOutboundFederation,
) -> Result<String, Error> {
    demand(identity, ctx, "iam:GetOutboundWebIdentityFederationInfo", "*", &Vec::new())?;
    let account = ctx.caller.account;
    enabled(identity, account).ok_or(OutboundRefusal::Disabled { account }.into())
}

/// The call's own condition keys. AWS: "Available keys for AWS STS".
fn told(
    GetWebIdentityToken { audience, algorithm, tags, subject, .. }: &GetWebIdentityToken,
    secs: u32,
) -> Vec<(String, ContextValue)> {
    let mut extra = request_tags(tags);
    let (mode, scope) = match subject {
        SubjectMode::AwsIdentity => ("AWSIdentity", Vec::new()),
        SubjectMode::OriginIdentity { scope } => ("OriginIdentity", scope.clone()),
    };
    for (key, values) in [
        ("sts:IdentityTokenAudience", audience.iter().map(|one| one.0.clone()).collect()),
        ("sts:SigningAlgorithm", vec![algorithm.word().to_owned()]),
        ("sts:DurationSeconds", vec![secs.to_string()]),
        ("sts:SubjectMode", vec![mode.to_owned()]),
        ("sts:IdentityTokenScope", scope),
        ("sts:TokenType", vec!["AWSIdentity".to_owned()]),
    ] {
        extra.push((key.to_owned(), ContextValue::Known(values)));
    }
    extra
}

pub(crate) fn token(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &GetWebIdentityToken,
) -> Result<WebIdentityToken, Error> {
    let secs = query.duration_secs.unwrap_or(DURATION_SECS);
    let (account, extra) = (ctx.caller.account, told(query, secs));
    // Whoever asks speaks of itself.
    let resource = Arn::sts(account, "self");
    demand(identity, ctx, "sts:GetWebIdentityToken", resource.as_str(), &extra)?;
    if !query.tags.is_empty() {
        demand(identity, ctx, "sts:TagGetWebIdentityToken", resource.as_str(), &extra)?;
    }
    if matches!(&query.subject, SubjectMode::OriginIdentity { scope } if !scope.is_empty()) {
        demand(identity, ctx, "sts:SetWebIdentityTokenScope", resource.as_str(), &extra)?;
    }
    tag::check(&query.tags)?;
    let issuer = enabled(identity, account).ok_or(OutboundRefusal::NoTokens)?;
    let expires = ctx.now.plus_ms(u64::from(secs) * 1000);
    if ctx.caller.session.as_ref().is_some_and(|session| session.expires < expires) {
        return Err(OutboundRefusal::OutlivesSession.into());
    }
    let needs = Needs::of(identity, ctx, ("sts:GetWebIdentityToken", resource.as_str()), &extra);
    let expires = needs.ends().map_or(expires, |ends| ends.min(expires));
    let mut payload = claims(identity, ctx, query, (issuer, expires))?;
    if let SubjectMode::OriginIdentity { scope } = &query.subject {
        name_origin(&mut payload, ctx, scope)?;
    }
    let payload = payload.to_string();
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(OutboundRefusal::PayloadSize.into());
    }
    let (key_id, key) = signing_key(identity, account, query.algorithm)?;
    let sealed = key.private_key.as_ref().ok_or(Error::NoDataKey)?;
    let private_key =
        ctx.keys.open(&token_key_aad(account, &key_id), sealed).ok_or(Error::NoDataKey)?;
    Ok(WebIdentityToken::ToSign(Box::new(TokenToSign {
        key_id: key_id.into(),
        algorithm: query.algorithm,
        private_key,
        payload,
        expires,
    })))
}

/// The newest key that every member has, or else the newest.
fn signing_key(
    identity: &dyn Reader,
    account: AccountId,
    algorithm: SigningAlgorithm,
) -> Result<(Box<str>, v1::TokenKey), Error> {
    let mut keys = keys(identity, account);
    keys.retain(|(_, key)| key.algorithm == algorithm.word());
    let root = UniqueId::root(account);
    let everywhere = keys.iter().position(|(id, _)| {
        let slot = identity.slot(&TOKEN_KEY.key_of(account, root, id));
        slot.iter().all(|sibling| identity.doubts().is_settled(identity.state(), &sibling.dot))
    });
    let at = everywhere.unwrap_or(0);
    let found = (at < keys.len()).then(|| keys.swap_remove(at));
    found.ok_or(OutboundRefusal::NoTokens.into())
}

/// What a token says. AWS: "Understanding token claims".
fn claims(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetWebIdentityToken { audience, tags, .. }: &GetWebIdentityToken,
    (issuer, expires): (String, Timestamp),
) -> Result<Value, Error> {
    let account = ctx.caller.account;
    let principal = principal(identity, ctx)?;
    let mut own = Map::new();
    let mut add = |claim: &str, value: Value| drop(own.insert(claim.to_owned(), value));
    add("aws_account", json!(account.to_string()));
    add("principal_id", json!(principal));
    if let Some(organization) = identity.organization() {
        add("org_id", json!(organization.id()));
        add("ou_path", json!([organization.path()]));
    }
    if !ctx.request.region.is_empty() {
        add("source_region", json!(ctx.request.region));
    }
    if let Some(session) = &ctx.caller.session {
        add("original_session_exp", json!(session.expires.to_string()));
    }
    let principal_tags = principal_tags(identity, ctx);
    if !principal_tags.is_empty() {
        add("principal_tags", json!(principal_tags));
    }
    if !tags.is_empty() {
        let tags = tags.iter().map(|Tag { key, value }| (key.to_string(), json!(value.as_str())));
        add("request_tags", Value::Object(tags.collect()));
    }
    let audience = match audience.as_slice() {
        [Audience(one)] => json!(one),
        several => several.iter().map(|Audience(one)| json!(one)).collect(),
    };
    Ok(json!({
        "iss": issuer,
        "sub": principal,
        "aud": audience,
        "iat": ctx.now.secs(),
        "exp": expires.secs(),
        "jti": ctx.entropy.text("web-identity-token-id", b"0123456789abcdef", 32),
        NAMESPACE: own,
    }))
}

/// Makes the session's origin the subject of a token.
fn name_origin(claims: &mut Value, ctx: &Ctx<'_>, scope: &[String]) -> Result<(), Error> {
    let origin = ctx.caller.origin().ok_or(OutboundRefusal::NoOrigin)?;
    let subject = origin.identity("Subject").ok_or(OutboundRefusal::NoOrigin)?;
    // An identity provider must not be able to impersonate a principal.
    if model::fold(subject).starts_with("arn:") {
        let message = "The subject of an origin identity must not start with arn:".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    }
    claims["sub"] = json!(subject);
    let mut identity = BTreeMap::new();
    for (claim, key) in [
        ("subject", "Subject"),
        ("subject_type", "SubjectType"),
        ("issuer", "Issuer"),
        ("federated_provider_arn", "FederatedProviderArn"),
        ("identity_provider_account", "IdentityProviderAccount"),
        ("identity_provider_org_id", "IdentityProviderOrgID"),
    ] {
        identity.extend(origin.identity(key).map(|value| (claim, value)));
    }
    let mapped: BTreeMap<_, _> = origin.mapped_claims().collect();
    let own = &mut claims[NAMESPACE];
    own["subject_mode"] = json!("OriginIdentity");
    own["origin_identity"] = json!(identity);
    if !mapped.is_empty() {
        own["transaction_context"] = json!({ "identity_provider": mapped });
    }
    if !scope.is_empty() {
        claims["scope"] = json!(scope.join(" "));
    }
    Ok(())
}

/// The principal's ARN: of a session its role's.
fn principal(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<String, Error> {
    let Some(entity) = ctx.caller.entity() else {
        return Ok(ctx.caller.arn(identity).to_string());
    };
    match identity.arns(entity).as_slice() {
        [arn] => Ok(arn.to_string()),
        _ => {
            let name = entity.id.to_string();
            Err(Error::ConcurrentModification { noun: EntityType::Principal, name })
        }
    }
}

/// The tags of the principal, and before them those of its session; none that is contested.
fn principal_tags(identity: &dyn Reader, ctx: &Ctx<'_>) -> BTreeMap<String, String> {
    let of_entity = ctx.caller.entity().map(|entity| identity.narrow_all(&TAG, entity));
    let known = of_entity
        .into_iter()
        .flatten()
        .filter_map(|(fold, tag)| tag.map(|it| (String::from(fold), (it.key, it.value))));
    let mut tags: BTreeMap<String, (String, String)> = known.collect();
    for Tag { key, value } in ctx.caller.session.iter().flat_map(|session| &session.tags.tags) {
        tags.insert(key.fold(), (key.to_string(), value.to_string()));
    }
    tags.into_values().collect()
}
