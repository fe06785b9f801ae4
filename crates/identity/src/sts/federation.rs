//! Sessions of whom an identity provider vouches for, of whichever kind the provider is.
//!
//! **Invariants.** Nobody calls: what the provider says is all that is known of who asks, and it
//! was verified before. The role's trust policy sees all of it, and decides. Whether a role exists
//! shows only to whom it trusts.
//!
//! **Must not know:** tokens, assertions.

use model::{AccountId, Arn, Entropy, SessionName, SourceIdentity, Timestamp, UniqueIdKind, fold};
use policy::{Context, ContextValue, Request, Verdict, evaluate_federated};
use wire::v1::{
    self,
    authorization_record::{Answer, Key, Trust},
};

use super::{
    AssumedRole, Duration, RoleSession,
    origin::{OriginContext, SET_CONTEXT},
    provider_claims, saml_assertion,
    session_tags::SessionTags,
    web_identity::{self, built_in},
};
use crate::{
    Accounts, Authority, Caller, Error, KeyRing, Reader, RequestContext,
    authority::grant::trust_keys,
    authz::{
        authorize::{find_arn, resource_tags},
        node_keys::NodeKeys,
        principal::{FEDERATED_PROVIDER, request_context},
        profile::KeyGroups,
    },
    call::decisions::{note_duration, note_trust},
    iam::{
        policy::PolicyArn,
        role::max_session_duration,
        saml_provider::{EncryptionMode, encryption},
    },
    state::{
        entity::Entity,
        field::{
            CONTEXT_PROVIDER, OIDC_CLIENT_ID, OIDC_THUMBPRINTS, SAML_ENCRYPTION, SAML_METADATA,
            TRUST_POLICY,
        },
    },
};

/// How far an identity provider's clock may be ahead.
const AHEAD_MS_MAX: u64 = 300_000;

/// What a call takes that nobody signed: [`crate::Ctx`] without a caller.
#[derive(Clone, Copy, Debug)]
pub struct Unsigned<'a> {
    /// The time.
    pub now: Timestamp,
    /// All that is random in the call.
    pub entropy: &'a Entropy,
    /// The request.
    pub request: &'a RequestContext,
    /// Data keys; empty at a read replica.
    pub keys: &'a KeyRing,
    /// The control plane's part.
    pub accounts: &'a Accounts,
}

/// The session that is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleRequest {
    /// The role.
    pub role_arn: Arn,
    /// How long it shall last; one hour if `None`.
    pub duration: Option<Duration<43_200>>,
    /// The text of a session policy.
    pub policy: Option<String>,
    /// Managed policies of the role's account that limit the session as well.
    pub policy_arns: Vec<PolicyArn>,
    /// The least length of the session's token in bytes.
    pub token_bytes_min: usize,
}

/// Condition keys with their values; one without values is unknown. A final `*` makes all keys with
/// that prefix unknown.
pub(crate) type Keys = Vec<(String, Vec<String>)>;

/// What a provider says of whom it vouches for.
pub(crate) struct Vouched<'a> {
    /// The action that the trust policy must allow.
    pub(crate) action: &'static str,
    /// The provider's ARN, or the host name of a built-in provider.
    pub(crate) provider: &'a str,
    /// Another name of the same provider. A `Deny` for that name applies too.
    pub(crate) alias: Option<&'a str>,
    /// The provider's entity, if the account has one.
    pub(crate) entity: Option<Entity>,
    /// The client id that an OpenID Connect provider must list. Empty for SAML.
    pub(crate) client_id: &'a str,
    /// Unless this is empty, the trust policy must depend on one of these condition keys.
    pub(crate) tenant_keys: &'a [&'static str],
    /// What the session is called.
    pub(crate) session_name: &'a SessionName,
    /// What conditions see of the subject, the session's too.
    pub(crate) keys: Keys,
    /// The keys of the other claims.
    pub(crate) more_keys: Keys,
    /// Session tags.
    pub(crate) tags: &'a SessionTags,
    /// Who is behind the session.
    pub(crate) source_identity: Option<&'a SourceIdentity>,
    /// The condition keys of trusted identity propagation.
    pub(crate) origin: &'a OriginContext,
    /// How long the session may last at most, in seconds, whatever is asked for.
    pub(crate) secs_max: Option<u32>,
}

impl Vouched<'_> {
    /// Returns the caller's part of a record. A narrower trust policy often reads a further one of
    /// the subject's keys.
    fn asker(&self, provider: &str, action: &str) -> Trust {
        let only_denies = provider != self.provider || action == SET_CONTEXT;
        let key = |(name, _): &(String, _)| Key { name: fold(name), ..Key::default() };
        let tenant_keys = self.tenant_keys.iter().filter(|_| !only_denies && action == self.action);
        Trust {
            provider: provider.to_owned(),
            keys: self.keys.iter().filter(|(name, _)| !name.ends_with('*')).map(key).collect(),
            needs: if only_denies { Answer::Silent } else { Answer::Allows }.into(),
            tenant_keys: tenant_keys.map(|key| (*key).to_owned()).collect(),
            ..Trust::default()
        }
    }
}

/// Whether all that should have begun has. To an end nothing is added.
pub(crate) fn have_begun<'a>(
    begins: impl IntoIterator<Item = &'a Timestamp>,
    now: Timestamp,
) -> bool {
    begins.into_iter().all(|begins| *begins <= now.plus_ms(AHEAD_MS_MAX))
}

/// The account of a role, if it is one of the cluster's.
pub(crate) fn account_of(accounts: &Accounts, role: &Arn) -> Option<AccountId> {
    role.account().parse().ok().filter(|account| accounts.0.contains_key(account))
}

/// Gives the session, if the role trusts the provider with the subject.
pub(crate) fn assume(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    wanted: &RoleRequest,
    vouched: Vouched<'_>,
) -> Result<AssumedRole, Error> {
    let role = permit(identity, unsigned, &wanted.role_arn, &vouched)?;
    let authority = Authority::unsigned(identity, unsigned, role, grant(identity, role, &vouched));
    let Vouched { provider, entity, session_name, keys, tags, source_identity, secs_max, .. } =
        vouched;
    let tags = tags.for_session(None)?;
    let secs = wanted.duration.map_or(3600, Duration::secs);
    let max_secs = max_session_duration(identity, role).secs();
    if secs > max_secs {
        return Err(Error::DurationExceedsRoleMax { max_secs });
    }
    note_duration(identity, role, secs);
    let session = RoleSession {
        role,
        name: session_name,
        secs: secs_max.map_or(secs, |most| secs.min(most)),
        policy: wanted.policy.as_deref(),
        policy_arns: &wanted.policy_arns,
        tags,
        source_identity: source_identity.map(ToString::to_string),
        given_to: provider.to_owned(),
        token_bytes_min: wanted.token_bytes_min,
    };
    let to_message = |(key, values)| v1::SessionKey { key, values };
    let assumer =
        |Entity { account, id }| v1::Assumer { account: account.number(), id: id.to_string() };
    let policies = (role, wanted.policy.as_deref());
    let vouched = v1::SessionClaims {
        provider_claims: provider_claims::keep(identity, policies, &keys, vouched.more_keys),
        parent_key: FEDERATED_PROVIDER.to_owned(),
        origin: vouched.origin.to_claim(),
        federated_keys: keys.into_iter().map(to_message).collect(),
        assumers: entity.into_iter().map(assumer).collect(),
        authority: authority.encode(),
        ..v1::SessionClaims::default()
    };
    session.give(identity, (unsigned.now, unsigned.entropy, unsigned.keys), vouched)
}

/// Decides again the request that gave the session `issued`. `None` means no. The token or
/// assertion is gone, so the settings that verified it must be unchanged.
pub(crate) fn assumes_again(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    issued: &Caller,
    v1::grant::Federated { client_id, alias, keys, absent_keys }: &v1::grant::Federated,
) -> Option<bool> {
    let (role, session) = (issued.entity()?, issued.session.as_ref()?);
    let (authority, federation) = (issued.authority()?, session.federation.as_ref()?);
    let entity = session.assumers.first().map(|&(account, id)| Entity { account, id });
    let is_saml = entity.is_some_and(|one| one.id.kind() == Some(UniqueIdKind::SamlProvider));
    let registered = built_in::registered(identity, role.account, &federation.provider);
    let verifies = |provider @ Entity { account, id }| {
        let settings = [OIDC_THUMBPRINTS.key(account, id), SAML_METADATA.key(account, id)];
        let has_same_encryption = encryption(identity, provider) != Some(EncryptionMode::Required)
            || authority.saw(identity, &SAML_ENCRYPTION.key(account, id));
        // Garbage collection forgets a removal, so the answer must not depend on its tombstone.
        let has_same_context = match identity.read(&CONTEXT_PROVIDER, provider).is_possible() {
            true => authority.saw(identity, &CONTEXT_PROVIDER.key(account, id)),
            false => session.origin.is_empty(),
        };
        identity.can_act(provider)
            && has_same_context
            && has_same_encryption
            && settings.iter().all(|key| authority.saw(identity, key))
            && (is_saml || identity.narrow_of(&OIDC_CLIENT_ID, provider, client_id).is_some())
    };
    entity.into_iter().chain(registered).all(verifies).then_some(())?;
    let mut more_keys: Keys =
        keys.iter().map(|one| (one.key.clone(), one.values.clone())).collect();
    let unknown = unanswered(identity, role, [&federation.keys, &more_keys]);
    let unknown = unknown.into_iter().filter(|key| !absent_keys.contains(key));
    more_keys.extend(unknown.map(|key| (key, Vec::new())));
    let source_identity = session.source_identity.parse().ok();
    let vouched = Vouched {
        action: if is_saml { "sts:AssumeRoleWithSAML" } else { "sts:AssumeRoleWithWebIdentity" },
        provider: &federation.provider,
        alias: Some(alias.as_str()).filter(|alias| !alias.is_empty()),
        entity,
        client_id,
        tenant_keys: built_in::tenant_keys(&federation.provider),
        session_name: &session.name.parse().ok()?,
        keys: federation.keys.clone(),
        more_keys,
        tags: &session.tags,
        source_identity: source_identity.as_ref(),
        origin: &session.origin,
        secs_max: None,
    };
    let permitted = permit(identity, unsigned, &identity.face(role).arn, &vouched).ok()?;
    Some(permitted == role && session.fits(identity, role))
}

/// A token can have dozens of claims, so the grant keeps those that the trust policy mentions.
fn grant(identity: &dyn Reader, role: Entity, vouched: &Vouched<'_>) -> v1::grant::Kind {
    let mentioned = trust_keys(identity, role);
    let is_kept = |key: &String| key.ends_with('*') || mentioned.contains(&fold(key));
    let keys = vouched.more_keys.iter().filter(|(key, _)| is_kept(key));
    v1::grant::Kind::Federated(v1::grant::Federated {
        client_id: vouched.client_id.to_owned(),
        alias: vouched.alias.unwrap_or_default().to_owned(),
        keys: keys.cloned().map(|(key, values)| v1::SessionKey { key, values }).collect(),
        absent_keys: unanswered(identity, role, [&vouched.keys, &vouched.more_keys]),
    })
}

/// Returns the providers' condition keys that the trust policy mentions and `given` lacks.
fn unanswered(identity: &dyn Reader, role: Entity, given: [&Keys; 2]) -> Vec<String> {
    let mut keys = trust_keys(identity, role);
    keys.retain(|key| !["aws:", "iam:", "sts:"].iter().any(|own| key.starts_with(own)));
    given.into_iter().flatten().for_each(|(key, _)| _ = keys.remove(&fold(key)));
    keys.into_iter().collect()
}

/// Evaluates the role's trust policy on the provider's claims. A missing role gives the same error
/// as a refusal.
pub(crate) fn permit(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    role_arn: &Arn,
    vouched: &Vouched<'_>,
) -> Result<Entity, Error> {
    let mut actions = vec![vouched.action];
    if vouched.tags.are_any(None) {
        actions.push("sts:TagSession");
    }
    if vouched.source_identity.is_some() {
        actions.push("sts:SetSourceIdentity");
    }
    let refused = |action| Error::NotTrusted { action };
    let found = find_arn(identity, role_arn).filter(|(role, session)| {
        session.is_none() && role.id.kind() == Some(UniqueIdKind::Role) && identity.can_act(*role)
    });
    let (role, _) = found.ok_or(refused(vouched.action))?;
    let sides = identity.document(&TRUST_POLICY, role, "");
    // A policy that may have been removed trusts nobody.
    let stored: Option<Vec<_>> = sides.iter().map(Option::as_ref).collect();
    let stored = stored.filter(|stored| !stored.is_empty()).ok_or(refused(vouched.action))?;
    let alternatives: Vec<_> = stored.iter().map(|stored| stored.document.clone()).collect();
    let mut context = context(identity, unsigned, role, vouched);
    let decide = |provider: &str, action, context: &Context| {
        let request = Request { action, resource: role_arn.as_str(), context };
        let decision = evaluate_federated(&alternatives, provider, &request);
        note_trust(identity, (role, None), (&request, &decision), || {
            vouched.asker(provider, action)
        });
        decision
    };
    for action in actions {
        let by_alias = vouched.alias.map(|alias| decide(alias, action, &context).verdict);
        if matches!(by_alias, Some(Verdict::ExplicitDeny { .. }))
            || !decide(vouched.provider, action, &context).is_allowed()
        {
            return Err(refused(action));
        }
    }
    // AWS allows this action implicitly, so the trust policy can only deny it.
    let denies =
        |name| matches!(decide(name, SET_CONTEXT, &context).verdict, Verdict::ExplicitDeny { .. });
    if !vouched.origin.is_empty() && vouched.alias.into_iter().chain([vouched.provider]).any(denies)
    {
        return Err(refused(SET_CONTEXT));
    }
    if let Some(&key) = vouched.tenant_keys.first() {
        // Each concurrent version of the policy must pass on its own.
        let is_open = |context: &Context| {
            let request = Request { action: vouched.action, resource: role_arn.as_str(), context };
            alternatives
                .chunks(1)
                .any(|version| evaluate_federated(version, vouched.provider, &request).is_allowed())
        };
        // An unknown key satisfies every `Deny`, so a concrete stranger must be refused too.
        vouched.tenant_keys.iter().for_each(|key| context.insert(key, "no tenant"));
        let admits_stranger = is_open(&context);
        vouched.tenant_keys.iter().for_each(|key| context.insert_unknown(key));
        if admits_stranger || is_open(&context) {
            return Err(web_identity::TokenRefusal::AnyTenant { key }.into());
        }
    }
    Ok(role)
}

/// Returns true if a `Deny` in the role's trust policy applies to the action of `vouched`.
pub(crate) fn denies(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    role: Entity,
    vouched: &Vouched<'_>,
) -> bool {
    let stored = identity.document(&TRUST_POLICY, role, "").iter().flatten();
    let versions: Vec<_> = stored.map(|stored| stored.document.clone()).collect();
    let (arn, context) = (identity.face(role).arn, &context(identity, unsigned, role, vouched));
    let request = Request { action: vouched.action, resource: arn.as_str(), context };
    vouched.alias.into_iter().chain([vouched.provider]).any(|name| {
        let verdict = evaluate_federated(&versions, name, &request).verdict;
        matches!(verdict, Verdict::ExplicitDeny { .. })
    })
}

/// What the conditions of a trust policy see.
fn context(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    role: Entity,
    vouched: &Vouched<'_>,
) -> Context {
    let mut context = request_context(unsigned.request, "sts:*");
    let node = NodeKeys { now: unsigned.now, resource: "", owner: role.account };
    node.insert(&mut context, identity, KeyGroups::ALL);
    let mut extra = vouched.tags.told();
    extra.extend(resource_tags(identity, role));
    for (key, value) in extra {
        match value {
            ContextValue::Known(values) => context.insert_many(&key, values),
            ContextValue::Unknown => context.insert_unknown(&key),
        }
    }
    context.insert("sts:RoleSessionName", vouched.session_name.as_str());
    if let Some(source) = vouched.source_identity {
        context.insert("sts:SourceIdentity", source.as_str());
    }
    insert_federation(&mut context, vouched.provider, &vouched.keys);
    insert_keys(&mut context, &vouched.more_keys);
    if !vouched.origin.is_empty() {
        vouched.origin.insert(&mut context, unsigned.now);
        let protocol = if vouched.action.ends_with("SAML") { "SAML" } else { "OIDC" };
        let provider = format!("arn:aws:iam::aws:contextProvider/{protocol}Provider");
        context.insert("sts:RequestContextProviders", provider);
    }
    context
}

/// The condition keys of whom a provider vouches for.
pub(crate) fn insert_federation(
    context: &mut Context,
    provider: &str,
    keys: &[(String, Vec<String>)],
) {
    context.insert(FEDERATED_PROVIDER, provider);
    insert_keys(context, keys);
}

pub(super) fn insert_keys(context: &mut Context, keys: &[(String, Vec<String>)]) {
    for (key, values) in keys {
        if let Some(prefix) = key.strip_suffix('*') {
            context.assume_unknown_under(prefix);
        } else if values.is_empty() {
            context.insert_unknown(key);
        } else {
            context.insert_many(key, values.clone());
        }
    }
}

/// The condition keys that a session of an account's role may have by an identity provider.
pub(crate) fn possible_keys(
    identity: &dyn Reader,
    account: AccountId,
) -> impl Iterator<Item = String> {
    web_identity::possible_keys(identity, account)
        .chain(saml_assertion::SESSION_KEYS.map(str::to_owned))
        .chain([FEDERATED_PROVIDER.to_owned()])
}
