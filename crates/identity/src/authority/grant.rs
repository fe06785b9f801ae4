//! The request behind a derived credential, and deciding it again.
//!
//! Doubt is coarse: any concurrent edit of the issuer or the role causes it. Deciding the request
//! again tells a revocation from an unrelated edit.
//!
//! **Invariants.** The second decision uses the functions of the first, with the first request's
//! time and condition keys. A grant that cannot be read holds nothing. A grant holds no secret.

use std::{collections::BTreeSet, sync::Arc};

use crdt::covers;
use model::{AccountId, Credential, Entropy, Timestamp};
use policy::{ContextValue, Document};
use wire::{
    Message as _,
    v1::{self, grant::Kind},
};

use super::{Authority, Needs, drop_grant, revocation};
use crate::{
    AccountInfo, Accounts, Caller, Ctx, KeyRing, Principal, Reader, RequestContext,
    authz::{
        authorize::{Extra, demand},
        authorizer::Authorizer,
        check::principal_of,
        effective::layers,
    },
    console::enrolment,
    credentials::{credential::read_claims, mfa_device},
    state::{entity::Entity, field::TRUST_POLICY, index::differ},
    sts::{self, federation::Unsigned},
};

const USER_AGENT: &[u8] = b"aws:UserAgent";
/// The largest grant that an issuer's claims keep. This bounds the depth of a chain.
const NESTED_BYTES_MAX: usize = 2048;

impl Authority {
    /// For a credential that needed these permissions of the caller.
    pub(crate) fn permitted(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        actions: &[&str],
        resource: &str,
        extra: &Extra,
    ) -> Self {
        let needs = Needs::of_all(identity, ctx, (actions, resource), extra);
        Self::signed(identity, ctx, None, permission(actions, resource, extra))
            .needing(&needs, ctx.caller)
    }

    /// For a session that the caller requested. `role` is the role whose trust policy decided.
    pub(crate) fn signed(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        role: Option<Entity>,
        kind: Kind,
    ) -> Self {
        let grant = || signed(identity, ctx, role, kind);
        let subject = revocation::subject_of(ctx.caller);
        let federated_names = super::federated_names::to_inherit(ctx.caller);
        let recorded = Self::recorded(identity, (ctx.caller.account, ctx.now), grant);
        Self { subject, federated_names, ..recorded }
    }

    /// For a session that a role's trust policy alone allowed.
    pub(crate) fn unsigned(
        identity: &dyn Reader,
        unsigned: &Unsigned<'_>,
        role: Entity,
        kind: Kind,
    ) -> Self {
        Self::recorded(identity, (role.account, unsigned.now), || {
            let is_read = mentions_user_agent(trust_policy(identity, role));
            let user_agent = user_agent(unsigned.request, is_read);
            v1::Grant { user_agent, ..facts(unsigned.request, unsigned.now, kind) }
        })
    }

    /// Returns true if the issuer could make the same request at `now`, with the same credential.
    pub(crate) fn can_repeat(&self, identity: &dyn Reader, now: Timestamp) -> bool {
        let Some(grant) = self.grant() else { return false };
        let signer = grant.issuer.as_ref().and_then(|issuer| valid_issuer(identity, issuer));
        signer.is_some_and(|signer| signer.session.is_none_or(|session| now < session.expires))
            && self.stands(identity)
            && decide(identity, v1::Grant { at_ms: now.ms(), ..grant }, None).is_some()
    }

    pub(super) fn grant(&self) -> Option<v1::Grant> {
        v1::Grant::decode(self.grant.expose().as_slice()).ok()
    }

    /// Returns true if a slot has one value, which the issuing node had seen.
    pub(crate) fn saw(&self, identity: &dyn Reader, key: &[u8]) -> bool {
        let sides = identity.slot(key);
        !differ(sides) && sides.iter().all(|side| covers(&self.seen, &side.dot))
    }
}

/// Returns true if this node would grant the request again, for no shorter a time. `session` is the
/// issued session.
pub(super) fn holds(
    identity: &dyn Reader,
    authority: &Authority,
    session: Option<&Caller>,
) -> bool {
    let grant = authority.grant().filter(|_| !authority.lost_grant(identity));
    let Some(needs) = grant.and_then(|grant| decide(identity, grant, session)) else {
        return false;
    };
    let expires = session.and_then(|caller| Some(caller.session.as_ref()?.expires));
    let expires = expires.or_else(|| authority.needs.ends());
    needs.ends().is_none_or(|ends| expires.is_some_and(|expires| expires <= ends))
}

/// Returns the condition keys that a role's trust policy mentions, in lower case.
pub(crate) fn trust_keys(identity: &dyn Reader, role: Entity) -> BTreeSet<String> {
    trust_policy(identity, role).flat_map(|version| version.context_keys().into_keys()).collect()
}

/// Returns `None` for a refusal, and otherwise the timed grants that the request needs.
fn decide(identity: &dyn Reader, grant: v1::Grant, session: Option<&Caller>) -> Option<Needs> {
    let v1::Grant { issuer, at_ms, source_ip, secure_transport, region, user_agent, kind } = grant;
    let source_ip = source_ip.parse().ok();
    let request =
        &RequestContext { source_ip, secure_transport, region, user_agent, ..Default::default() };
    let now = Timestamp::from_ms(at_ms);
    // A decision draws no randomness, seals nothing, and asks only for the role's account.
    let (entropy, keys) = (&Entropy::new([0; 32]), &KeyRing::default());
    let account = |session: &Caller| (session.account, AccountInfo { created: now, alias: None });
    let accounts = &Accounts(session.map(account).into_iter().collect());
    let unsigned = &Unsigned { now, entropy, request, keys, accounts };
    let signer = || valid_issuer(identity, issuer.as_ref()?);
    let is_allowed = match kind? {
        Kind::Permission(v1::grant::Permission { actions, resource, keys: given }) => {
            let ctx = &Ctx { now, entropy, caller: &signer()?, request, keys, accounts };
            let extra = &given.into_iter().map(read_key).collect();
            let actions: Vec<&str> = actions.iter().map(String::as_str).collect();
            let may = |action: &&str| demand(identity, ctx, action, &resource, extra).is_ok();
            let needs = || Needs::of_all(identity, ctx, (&actions, &resource), extra);
            return actions.iter().all(may).then(needs);
        }
        Kind::Role(role) => {
            let ctx = &Ctx { now, entropy, caller: &signer()?, request, keys, accounts };
            return sts::assumes_again(identity, ctx, session?, &role);
        }
        Kind::Federated(federated) => {
            sts::federation::assumes_again(identity, unsigned, session?, &federated)?
        }
        // Every use of the session checks the password itself.
        Kind::Password(v1::grant::Password {}) => {
            let owner = Entity { account: session?.account, id: session?.unique_id() };
            mfa_device::of(identity, owner).next().is_none()
                && (session?.is_enrolling() || enrolment::is_optional(identity, owner.account))
        }
        Kind::Instance(v1::grant::Instance {}) => {
            sts::instance::assumes_again(identity, unsigned, session?)?
        }
    };
    is_allowed.then(Needs::default)
}

/// Returns the signer of the request if it can act. Its session may have expired since.
pub(super) fn valid_issuer(identity: &dyn Reader, issuer: &v1::grant::Issuer) -> Option<Caller> {
    let v1::grant::Issuer { account, principal, access_key, session } = issuer;
    let mut caller = if session.is_empty() {
        let (account, id) = (AccountId::from_number(*account)?, principal.parse().ok()?);
        let credential = match access_key.as_str() {
            "" => Credential::Node(0),
            key => Credential::AccessKey(key.parse().ok()?),
        };
        let principal = principal_of(id).unwrap_or(Principal::Root);
        Caller { account, principal, credential, session: None }
    } else {
        read_claims(&v1::SessionClaims::decode(session.as_slice()).ok()?)?
    };
    caller.check_can_act(identity).ok()?;
    // Each later step checks the caller again, which would take time exponential in the depth.
    if let Some(own) = caller.session.as_mut().and_then(|session| session.authority.as_mut()) {
        own.note_use(identity);
        Arc::make_mut(own).record = None;
    }
    Some(caller)
}

pub(super) fn signed(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    role: Option<Entity>,
    kind: Kind,
) -> v1::Grant {
    let is_read = Authorizer::with(identity, ctx, |it| it.mentions_user_agent());
    let is_read = is_read.unwrap_or_else(|| {
        let layers = layers(identity, ctx.caller, ctx.now);
        let sources = layers.iter().flat_map(|layers| layers.sources());
        mentions_user_agent(sources.flat_map(|source| &source.alternatives))
    });
    let trust = role.into_iter().flat_map(|role| trust_policy(identity, role));
    v1::Grant {
        issuer: Some(issuer(identity, ctx.caller)),
        user_agent: user_agent(ctx.request, is_read || mentions_user_agent(trust)),
        ..facts(ctx.request, ctx.now, kind)
    }
}

fn trust_policy(identity: &dyn Reader, role: Entity) -> impl Iterator<Item = &Arc<Document>> {
    identity.document(&TRUST_POLICY, role, "").iter().flatten().map(|stored| &stored.document)
}

/// User agents are long, and a client can omit its own, so a grant keeps one only for a policy.
fn user_agent(request: &RequestContext, is_read: bool) -> String {
    if is_read { request.user_agent.clone() } else { String::new() }
}

pub(crate) fn mentions_user_agent<'a>(
    mut policies: impl Iterator<Item = &'a Arc<Document>>,
) -> bool {
    policies.any(|policy| {
        let mut words = policy.text().as_bytes().windows(USER_AGENT.len());
        words.any(|word| word.eq_ignore_ascii_case(USER_AGENT))
    })
}

fn facts(request: &RequestContext, now: Timestamp, kind: Kind) -> v1::Grant {
    let RequestContext { source_ip, secure_transport, region, .. } = request;
    v1::Grant {
        issuer: None,
        at_ms: now.ms(),
        source_ip: source_ip.map(|ip| ip.to_string()).unwrap_or_default(),
        secure_transport: *secure_transport,
        region: region.clone(),
        user_agent: String::new(),
        kind: Some(kind),
    }
}

fn issuer(identity: &dyn Reader, caller: &Caller) -> v1::grant::Issuer {
    let Some(session) = &caller.session else {
        let access_key = match &caller.credential {
            // An API key is no usable access key, so its grant never holds.
            Credential::AccessKey(key) | Credential::ApiKey { key, .. } => key.to_string(),
            Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => {
                String::new()
            }
        };
        let (account, principal) = (caller.account.number(), caller.unique_id().to_string());
        return v1::grant::Issuer { account, principal, access_key, session: Vec::new() };
    };
    let claims = v1::SessionClaims::decode(session.claims.expose().as_slice());
    let claims = claims.unwrap_or_default();
    let mut claims =
        v1::SessionClaims { secret_access_key: Vec::new(), padding: Vec::new(), ..claims };
    // Every node has a stable issue, and no new doubt can reach it.
    let is_final = |own: &Authority| own.is_sound(identity) && own.relied_on(identity).is_none();
    let is_large = |own: &Authority| own.grant.expose().len() > NESTED_BYTES_MAX;
    if caller.authority().is_some_and(|own| is_final(own) || is_large(own)) {
        drop_grant(&mut claims);
    }
    v1::grant::Issuer { session: claims.encode_to_vec(), ..Default::default() }
}

pub(super) fn permission(actions: &[&str], resource: &str, extra: &Extra) -> Kind {
    let key = |(key, value): &(String, ContextValue)| {
        let values = match value {
            ContextValue::Known(values) => values.clone(),
            ContextValue::Unknown => Vec::new(),
        };
        v1::SessionKey { key: key.clone(), values }
    };
    Kind::Permission(v1::grant::Permission {
        actions: actions.iter().map(|action| (*action).to_owned()).collect(),
        resource: resource.to_owned(),
        keys: extra.iter().map(key).collect(),
    })
}

fn read_key(v1::SessionKey { key, values }: v1::SessionKey) -> (String, ContextValue) {
    (key, if values.is_empty() { ContextValue::Unknown } else { ContextValue::Known(values) })
}
