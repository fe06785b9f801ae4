//! Sessions. AWS STS: `GetCallerIdentity`, `AssumeRole`, `GetSessionToken`.
//!
//! **Invariants.** Any node that has the session key opens a token. The state holds only the record
//! of its issue, and the MFA code that it used. What a role session may do
//! is what both the role's policies and the session's allow. A session dies with its principal, and
//! one of `GetSessionToken` is usable only while the access key is that asked for it. Whether a
//! role exists shows only to those whom it trusts.
//!
//! **Must not know:** how requests are signed.

use std::str::FromStr;

use model::{
    AccountId, Arn, Constraint, Credential, Entropy, Secret, SessionName, SourceIdentity,
    Timestamp, UniqueId, UniqueIdKind,
};
use policy::{ContextValue, Document, DocumentKind};
use wire::v1;

use super::{
    assume_permission::permit_action,
    origin, provider_claims,
    second_factor::{self, Presence, SecondFactor, WithCode},
    session_tags::{SessionTags, TRANSITIVE},
    trust_policy::untrusted,
};
use crate::{
    Authority, Caller, Ctx, EntityType, Error, KeyRing, Outcome, Principal, Quota, Reader, Reply,
    Session,
    authority::{Needs, abridge, drop_grant, record_session},
    authz::authorize::{Extra, check_credential, denied, find_arn},
    call::decisions::note_duration,
    credentials::credential::{fresh_secret, seal_claims},
    iam::{policy::PolicyArn, role::max_session_duration, tag::Tag},
    state::entity::Entity,
};

/// The longest session of a role that another role's session assumed, in seconds.
const CHAINED_SECS_MAX: u32 = 3600;
/// The longest session of the root user, in seconds.
pub(crate) const ROOT_SECS_MAX: u32 = 3600;

/// A duration in seconds within bounds that the call sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Duration<const MAX: u32>(u32);

impl<const MAX: u32> Duration<MAX> {
    /// From seconds.
    ///
    /// # Errors
    /// When it is less than 900 or more than the call takes.
    pub fn new(secs: i64) -> Result<Self, Constraint> {
        if secs < 900 {
            return Err(Constraint::MinValue(900));
        }
        let secs = u32::try_from(secs).ok().filter(|secs| *secs <= MAX);
        secs.map(Self).ok_or(Constraint::MaxValue(i64::from(MAX)))
    }

    /// In seconds.
    pub fn secs(self) -> u32 {
        self.0
    }
}

/// What a trust policy may ask for: 2–1224 of `[\w+=,.@:/-]`. AWS: `ExternalId`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalId(String);

impl FromStr for ExternalId {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        if text.chars().count() < 2 {
            return Err(Constraint::MinLength(2));
        }
        if text.chars().count() > 1224 {
            return Err(Constraint::MaxLength(1224));
        }
        let ok = |c: char| c.is_ascii_alphanumeric() || "_+=,.@:/-".contains(c);
        text.chars()
            .all(ok)
            .then(|| Self(text.to_owned()))
            .ok_or(Constraint::Pattern(r"[\w+=,.@:\/-]*"))
    }
}

/// AWS: `GetCallerIdentity`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetCallerIdentity;

/// Who the caller is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallerIdentity {
    /// The unique id; the account of root, `AROA…:SESSION` of a role session.
    pub user_id: String,
    /// Its account.
    pub account: AccountId,
    /// Its ARN.
    pub arn: Arn,
}

/// AWS: `AssumeRole`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumeRole {
    /// The role.
    pub role_arn: Arn,
    /// The session's name.
    pub session_name: SessionName,
    /// How long it shall last; one hour if `None`.
    pub duration: Option<Duration<43_200>>,
    /// The text of a session policy.
    pub policy: Option<String>,
    /// Managed policies of the role's account that limit the session as well.
    pub policy_arns: Vec<PolicyArn>,
    /// Session tags.
    pub tags: SessionTags,
    /// What the trust policy may ask for.
    pub external_id: Option<ExternalId>,
    /// Who the caller says it is; kept through chains of roles.
    pub source_identity: Option<SourceIdentity>,
    /// The least length of the session's token in bytes.
    pub token_bytes_min: usize,
}

/// AWS: `GetSessionToken`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetSessionToken {
    /// How long it shall last; 12 h if `None`. The root user's lasts an hour at most.
    pub duration: Option<Duration<129_600>>,
    /// The least length of the session's token in bytes.
    pub token_bytes_min: usize,
}

/// Temporary credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// `ASIA…`, which tells the account that asked for it.
    pub access_key_id: UniqueId,
    /// The key's secret.
    pub secret_access_key: Secret<String>,
    /// The token that goes with each request.
    pub session_token: Secret<String>,
    /// When they end.
    pub expires: Timestamp,
}

/// A role session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumedRole {
    /// Its credentials.
    pub credentials: Credentials,
    /// `arn:aws:sts::ACCOUNT:assumed-role/ROLE/SESSION`.
    pub arn: Arn,
    /// `AROA…:SESSION`.
    pub assumed_role_id: String,
    /// How full the session policies are, in per cent; `None` without any.
    pub packed_policy_size: Option<usize>,
    /// Who the caller says it is.
    pub source_identity: Option<String>,
}

/// AWS: `GetCallerIdentity` needs no permission, and cannot be denied.
pub(crate) fn caller_identity(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetCallerIdentity: &GetCallerIdentity,
) -> Result<CallerIdentity, Error> {
    ctx.caller.check_can_act(identity)?;
    Ok(CallerIdentity {
        user_id: ctx.caller.user_id(),
        account: ctx.caller.account,
        arn: ctx.caller.arn(identity),
    })
}

/// AWS: `GetSessionToken` needs no permission, but long-term credentials.
pub(crate) fn session_token(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &GetSessionToken,
) -> Result<Credentials, Error> {
    ctx.caller.check_can_act(identity)?;
    token(identity, ctx, query, v1::SessionClaims::default())
}

/// The same with a second factor.
pub(crate) fn session_token_with_code(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &WithCode<GetSessionToken>,
) -> Result<Outcome, Error> {
    ctx.caller.check_can_act(identity)?;
    let (factor, writes) = SecondFactor::take(identity, ctx, command)?;
    let claims = v1::SessionClaims { mfa: Some(factor.to_claim()), ..Default::default() };
    let credentials = token(identity, ctx, &command.call, claims)?;
    Ok(Outcome::written(writes, Reply::GetSessionToken(credentials)))
}

/// A session for long-term credentials, whose claims have what is proven besides.
fn token(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetSessionToken { duration, token_bytes_min }: &GetSessionToken,
    proven: v1::SessionClaims,
) -> Result<Credentials, Error> {
    let Credential::AccessKey(parent) = ctx.caller.credential else {
        let message = "Cannot call GetSessionToken with session credentials".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    };
    let secs = long_duration(ctx, *duration);
    let claims = v1::SessionClaims {
        principal: ctx.caller.unique_id().to_string(),
        parent_key: parent.to_string(),
        authority: Authority::without_grant(identity).encode(),
        ..proven
    };
    issue(identity, ctx, ctx.caller.account, secs, claims, *token_bytes_min)
}

/// Of a session that long-term credentials ask for: 12 h unless it says otherwise, and an hour at
/// most for the root user. In seconds.
pub(crate) fn long_duration(ctx: &Ctx<'_>, duration: Option<Duration<129_600>>) -> u32 {
    let secs = duration.map_or(43_200, Duration::secs);
    match ctx.caller.principal {
        Principal::Root => secs.min(ROOT_SECS_MAX),
        Principal::User(_) | Principal::Role(_) => secs,
    }
}

/// Fills in account, key, secret and times, and seals. The token has so many bytes at least.
pub(crate) fn issue(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    account: AccountId,
    secs: u32,
    claims: v1::SessionClaims,
    token_bytes_min: usize,
) -> Result<Credentials, Error> {
    mint(identity, (ctx.now, ctx.entropy, ctx.keys), account, secs, claims, token_bytes_min)
}

/// [`issue`] as of some time, for whoever there is no caller of as well.
pub(crate) fn mint(
    identity: &dyn Reader,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    account: AccountId,
    secs: u32,
    claims: v1::SessionClaims,
    token_bytes_min: usize,
) -> Result<Credentials, Error> {
    let expires = now.plus_ms(u64::from(secs) * 1000);
    mint_until(identity, (now, entropy, keys), account, expires, claims, token_bytes_min)
}

/// [`mint`] with an exact expiry, unless the sign-in or a needed grant ends earlier.
pub(crate) fn mint_until(
    identity: &dyn Reader,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    account: AccountId,
    expires: Timestamp,
    claims: v1::SessionClaims,
    token_bytes_min: usize,
) -> Result<Credentials, Error> {
    let id = UniqueId::session_key(account, entropy, "session-key-id");
    let secret = fresh_secret(entropy, "session-key-secret");
    let latest = claims.sign_in.as_ref().map_or(u64::MAX, |sign_in| sign_in.expires_ms);
    let expires = expires.min(Timestamp::from_ms(latest));
    let expires = Authority::ends(&claims.authority).map_or(expires, |ends| ends.min(expires));
    let mut claims = v1::SessionClaims {
        account: account.number(),
        access_key_id: id.to_string(),
        secret_access_key: secret.expose().clone().into_bytes(),
        issued_ms: now.ms(),
        expires_ms: expires.ms(),
        ..claims
    };
    let seal = |claims: &mut _| {
        seal_claims(keys, entropy, claims, token_bytes_min).ok_or(Error::NoDataKey)
    };
    let mut token = seal(&mut claims)?;
    if token.len() > Quota::SessionTokenSize.max() {
        drop_grant(&mut claims);
        token = seal(&mut claims)?;
    }
    Quota::SessionTokenSize.allow(token.len())?;
    identity.with_footprint(|footprint| footprint.minted = Some(Box::new(claims)));
    Ok(Credentials {
        access_key_id: id,
        secret_access_key: secret,
        session_token: Secret::new(token),
        expires,
    })
}

pub(crate) fn assume_role(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &AssumeRole,
) -> Result<AssumedRole, Error> {
    check_may_assume(identity, ctx)?;
    assume(identity, ctx, query, None)
}

/// The same with a second factor, which the trust policy may ask for. AWS: the session itself does
/// not have it ("Secure API access with MFA").
pub(crate) fn assume_role_with_code(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &WithCode<AssumeRole>,
) -> Result<Outcome, Error> {
    check_may_assume(identity, ctx)?;
    let (factor, mut writes) = SecondFactor::take(identity, ctx, command)?;
    let assumed = assume(identity, ctx, &command.call, Some(&factor))?;
    record_session(identity, ctx, &assumed.credentials, &mut writes)?;
    Ok(Outcome::written(writes, Reply::AssumeRole(assumed)))
}

fn check_may_assume(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<(), Error> {
    check_credential(identity, ctx)?;
    if ctx.caller.principal == Principal::Root {
        let message = "Roles may not be assumed by root accounts.".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    }
    // A session outlasts the deletion of its source, as at AWS, but must not renew itself for ever.
    let is_deleted = |source: Entity| {
        matches!(source.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Role))
            && !identity.may_exist(source)
    };
    if ctx.caller.chain().any(is_deleted) {
        let message = "A user or role that led to this session was deleted.".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    }
    ctx.caller.check_may_call(identity, "sts:AssumeRole")
}

/// Returns a role's session. `factor` is the second factor that came with the call.
fn assume(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &AssumeRole,
    factor: Option<&SecondFactor>,
) -> Result<AssumedRole, Error> {
    let keys = factor.map(|_| second_factor::just_given()).unwrap_or_default();
    let (role, needs) = permit(identity, ctx, query, &keys)?;
    let session = RoleSession {
        role,
        name: &query.session_name,
        secs: duration(identity, ctx, query, role)?,
        policy: query.policy.as_deref(),
        policy_arns: &query.policy_arns,
        tags: query.tags.for_session(Some(ctx.caller))?,
        source_identity: source_identity(ctx, query),
        given_to: ctx.caller.arn(identity).to_string(),
        token_bytes_min: query.token_bytes_min,
    };
    let grant = v1::grant::Kind::Role(v1::grant::Role {
        external_id: query.external_id.as_ref().map(|id| id.0.clone()).unwrap_or_default(),
        mfa: factor.map(SecondFactor::to_claim),
    });
    let authority = Authority::signed(identity, ctx, Some(role), grant);
    let authority = authority.needing(&needs, ctx.caller).encode();
    let more = v1::SessionClaims { authority, ..ctx.caller.inherited_claims() };
    session.give(identity, (ctx.now, ctx.entropy, ctx.keys), more)
}

/// Decides again the request that gave the caller the session `issued`. Returns `None` for
/// a refusal, and otherwise the grants that the request needs.
pub(crate) fn assumes_again(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    issued: &Caller,
    v1::grant::Role { external_id, mfa }: &v1::grant::Role,
) -> Option<Needs> {
    let (role, session) = (issued.entity()?, issued.session.as_ref()?);
    let mut keys = Extra::new();
    if let Some(claim) = mfa {
        let presence = second_factor::presence(identity, Some(&SecondFactor::from_claim(claim)?));
        keys = matches!(presence, Presence::Present(_)).then(second_factor::just_given)?;
    }
    let secs = i64::try_from(session.expires.since_ms(session.issued) / 1000).ok()?;
    let query = AssumeRole {
        role_arn: identity.face(role).arn,
        session_name: session.name.parse().ok()?,
        duration: Duration::new(secs).ok(),
        policy: None,
        policy_arns: Vec::new(),
        tags: session.tags.passed_by(ctx.caller),
        external_id: external_id.parse().ok(),
        source_identity: session.source_identity.parse().ok(),
        token_bytes_min: 0,
    };
    check_may_assume(identity, ctx).ok()?;
    let (permitted, needs) = permit(identity, ctx, &query, &keys).ok()?;
    (permitted == role && session.fits(identity, role)).then_some(needs)
}

impl Session {
    /// Returns true if the role allows a session of this length.
    pub(super) fn fits(&self, identity: &dyn Reader, role: Entity) -> bool {
        let secs = self.expires.since_ms(self.issued) / 1000;
        note_duration(identity, role, secs.try_into().unwrap_or(u32::MAX));
        secs <= u64::from(max_session_duration(identity, role).secs())
    }
}

/// A role's session that somebody may have.
pub(crate) struct RoleSession<'a> {
    pub(crate) role: Entity,
    pub(crate) name: &'a SessionName,
    pub(crate) secs: u32,
    pub(crate) policy: Option<&'a str>,
    pub(crate) policy_arns: &'a [PolicyArn],
    pub(crate) tags: SessionTags,
    pub(crate) source_identity: Option<String>,
    /// The ARN of the caller, or the name of the identity provider.
    pub(crate) given_to: String,
    /// The least length of its token in bytes.
    pub(crate) token_bytes_min: usize,
}

impl RoleSession<'_> {
    /// Gives it; its token says `more` besides.
    pub(crate) fn give(
        self,
        identity: &dyn Reader,
        minting: (Timestamp, &Entropy, &KeyRing),
        more: v1::SessionClaims,
    ) -> Result<AssumedRole, Error> {
        let Self {
            role,
            name,
            secs,
            policy,
            policy_arns,
            tags,
            source_identity,
            given_to,
            token_bytes_min,
        } = self;
        let policy_chars = check_session_policy(policy)?;
        let policy_ids = session_policies(identity, policy_arns, role.account)?;
        let mut parent_key = more.parent_key;
        if !tags.transitive.is_empty() {
            parent_key.insert_str(0, TRANSITIVE);
        }
        let mut claims = v1::SessionClaims {
            principal: role.id.to_string(),
            session_name: name.to_string(),
            policies: policy.into_iter().map(str::to_owned).collect(),
            policy_arns: policy_arns.iter().map(ToString::to_string).collect(),
            policy_ids: policy_ids.iter().map(ToString::to_string).collect(),
            tags: tag_claims(&tags.tags),
            transitive_tags: tags.transitive.iter().map(ToString::to_string).collect(),
            parent_key,
            source_identity: source_identity.clone().unwrap_or_default(),
            assumed_by: given_to,
            ..more
        };
        provider_claims::fit(&mut claims, Quota::SessionTokenSize.max() * 2 / 3);
        let claims = abridge(identity, claims);
        let packed = |chars| chars * 100 / Quota::SessionPolicySize.max();
        let role_name = identity.face(role).name;
        Ok(AssumedRole {
            credentials: mint(identity, minting, role.account, secs, claims, token_bytes_min)?,
            arn: Arn::sts(role.account, format_args!("assumed-role/{role_name}/{name}")),
            assumed_role_id: format!("{}:{name}", role.id),
            packed_policy_size: policy_chars.map(packed),
            source_identity,
        })
    }
}

fn duration(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &AssumeRole,
    role: Entity,
) -> Result<u32, Error> {
    let secs = query.duration.map_or(3600, Duration::secs);
    if let Principal::Role(_) = ctx.caller.principal
        && secs > CHAINED_SECS_MAX
    {
        return Err(Error::DurationExceedsChainingMax);
    }
    let max_secs = max_session_duration(identity, role).secs();
    if secs > max_secs {
        return Err(Error::DurationExceedsRoleMax { max_secs });
    }
    note_duration(identity, role, secs);
    Ok(secs)
}

/// Tags as claims have them.
pub(crate) fn tag_claims(tags: &[Tag]) -> Vec<v1::Tag> {
    let to_message =
        |Tag { key, value }: &Tag| v1::Tag { key: key.to_string(), value: value.to_string() };
    tags.iter().map(to_message).collect()
}

/// The unique ids of the managed policies that shall limit the session.
pub(crate) fn session_policies(
    identity: &dyn Reader,
    arns: &[PolicyArn],
    account: AccountId,
) -> Result<Vec<UniqueId>, Error> {
    Quota::SessionPolicyArns.allow(arns.len())?;
    let find = |arn: &PolicyArn| arn.must_find(identity, account, EntityType::AttachablePolicy);
    arns.iter().map(|arn| Ok(find(arn)?.id())).collect()
}

/// Reads the session policy; its characters, if there is one.
pub(crate) fn check_session_policy(policy: Option<&str>) -> Result<Option<usize>, Error> {
    let Some(text) = policy else { return Ok(None) };
    let chars = text.chars().count();
    Quota::SessionPolicySize.allow(chars)?;
    Document::parse(text, DocumentKind::Session)?;
    Ok(Some(chars))
}

/// A source identity, once set, stays through a chain of roles.
fn source_identity(ctx: &Ctx<'_>, query: &AssumeRole) -> Option<String> {
    let earlier = ctx.caller.session.as_ref().map(|session| session.source_identity.clone());
    let earlier = earlier.filter(|text| !text.is_empty());
    earlier.or_else(|| query.source_identity.as_ref().map(ToString::to_string))
}

/// Lets the caller assume the role, tag the session and set its source identity, or refuses in a
/// way that does not tell whether the role exists. Returns the role and the grants that it needed.
fn permit(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    query: &AssumeRole,
    factor: &Extra,
) -> Result<(Entity, Needs), Error> {
    let resource = query.role_arn.as_str();
    let role = find_arn(identity, &query.role_arn)
        .filter(|(entity, session)| {
            session.is_none()
                && entity.id.kind() == Some(UniqueIdKind::Role)
                && identity.can_act(*entity)
                && ctx.accounts.0.contains_key(&entity.account)
        })
        .map(|(entity, _)| entity);
    let mut actions = vec!["sts:AssumeRole"];
    if query.tags.are_any(Some(ctx.caller)) {
        actions.push("sts:TagSession");
    }
    // AWS: a role takes the source identity of the session that assumes it, and its trust policy
    // must allow that as if the call set it.
    let source = source_identity(ctx, query);
    if source.is_some() {
        actions.push("sts:SetSourceIdentity");
    }
    if let Some(wanted) = &query.source_identity
        && source.as_deref() != Some(wanted.as_str())
    {
        let asked = ("sts:SetSourceIdentity", resource);
        return Err(denied(identity, ctx, &untrusted(), asked, &Extra::new()));
    }
    let mut told = told(query, source);
    told.extend(factor.iter().cloned());
    let mut needs = Needs::default();
    for action in actions {
        needs.add(&permit_action(identity, ctx, (action, resource), role, &told)?);
    }
    if let (Some(role), Some(_)) = (role, ctx.caller.origin()) {
        origin::permit_chaining(identity, ctx, (role, resource), &told)?;
    }
    let asked = ("sts:AssumeRole", resource);
    Ok((role.ok_or_else(|| denied(identity, ctx, &untrusted(), asked, &told))?, needs))
}

/// The call's own condition keys.
fn told(query: &AssumeRole, source: Option<String>) -> Extra {
    let mut extra = query.tags.told();
    let mut add = |key: &str, value: String| {
        extra.push((key.to_owned(), ContextValue::Known(vec![value])));
    };
    add("sts:RoleSessionName", query.session_name.to_string());
    if let Some(ExternalId(id)) = &query.external_id {
        add("sts:ExternalId", id.clone());
    }
    if let Some(source) = source {
        add("sts:SourceIdentity", source);
    }
    extra
}
