//! What an approved delegation request is traded in for. AWS STS: `GetDelegatedAccessToken`.
//!
//! The token is the request's id: that it was sent is in the state, where the account that asked,
//! and no other, can trade it in. AWS sends a secret over SNS.
//!
//! **Invariants.** A delegate acts as who approved the request, may do what the request's policy
//! allows of that, and ends with the approval, with the approver and with the access key that it
//! approved with. However often a token is traded in, all its sessions end at one time, and last no
//! longer than the approver's own may; they count as issued when that of the approver was, so that
//! who revokes older ones revokes these. A delegate delegates nothing further: neither a session
//! nor a token that it is given could end with the approval.
//!
//! **Must not know:** how a request is approved.

use std::sync::Arc;

use model::{AccountId, Arn, Credential, Secret, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{DocumentKind, Source, SourceLabel};
use wire::v1;

use super::{
    DelegationFault,
    found::{Found, Grant},
};
use crate::{
    Authority, Ctx, Error, Quota, Reader, Session,
    authority::Needs,
    authz::{
        authorize::{Extra, demand},
        principal::{Caller, Federation},
    },
    credentials::credential::session_caller,
    earlier_levels,
    iam::role::max_session_duration,
    state::{
        entity::Entity,
        field::{DELEGATED_POLICY, readings::Certain},
        index::deny_all,
    },
    sts::{Credentials, ROOT_SECS_MAX, mint, session_tags::SessionTags, tag_claims},
};

/// What [`v1::SessionClaims::parent_key`] says of a delegate's session.
pub(crate) const PARENT: &str = "delegation";

/// AWS: `GetDelegatedAccessToken`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GetDelegatedAccessToken {
    /// The id of a delegation request whose token was sent.
    pub token: Secret<String>,
}

/// A delegate's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DelegatedAccess {
    /// Its credentials.
    pub credentials: Credentials,
    /// As whom it acts.
    pub arn: Arn,
    /// How full the request's policy is, in per cent.
    pub packed_policy_size: usize,
}

/// What a delegate's session depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delegation {
    /// The request.
    pub request: UniqueId,
    /// SHA-256 of its approval.
    pub approval: Vec<u8>,
}

/// The caller as who approves what has this hash. A session that is limited itself would delegate
/// more than it has.
pub(super) fn approval(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (asked, needs): (Vec<u8>, Needs),
) -> Result<v1::DelegationApproval, Error> {
    let caller = ctx.caller;
    let approval = v1::DelegationApproval {
        asked,
        authority: Authority::of_write(identity, ctx, needs),
        principal: caller.unique_id().to_string(),
        arn: caller.arn(identity).to_string(),
        issued_ms: caller.session.as_ref().map_or(ctx.now, |session| session.issued).ms(),
        ..Default::default()
    };
    let Some(session) = &caller.session else {
        let key = match &caller.credential {
            // A session that names an API key as its access key is never valid.
            Credential::AccessKey(key) | Credential::ApiKey { key, .. } => key.to_string(),
            Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => {
                String::new()
            }
        };
        return Ok(v1::DelegationApproval { key, ..approval });
    };
    let Session {
        name,
        policies,
        policy_ids,
        scope_policies,
        origin,
        claims: _,
        parent_key,
        // A delegate assumes no roles that they would go on to.
        tags: SessionTags { tags, transitive: _ },
        // `earlier_principals` copies the users and roles.
        assumers: _,
        issued: _,
        expires: _,
        source_identity,
        // A delegate has not proven it.
        second_factor: _,
        federation,
        delegation,
        task,
        console,
        // The approval is a write, so it is doubted with the session's issue.
        authority: _,
    } = session;
    // The approval could not end with the sign-in, as it ends with an access key.
    if console.is_some() {
        return Err(denied("A console session cannot accept a delegation request"));
    }
    // Nor could it end with the revocation of an instance.
    if session.instance().is_some() {
        return Err(denied("An instance's session cannot accept a delegation request"));
    }
    // The delegate would escape a `Deny` on the origin's condition keys.
    if !origin.is_empty() {
        return Err(denied("A session with an origin identity cannot accept a delegation request"));
    }
    let is_limited = !policies.is_empty() || !policy_ids.is_empty() || !scope_policies.is_empty();
    if is_limited || delegation.is_some() || task.is_some() {
        return Err(denied("A session with session policies cannot accept a delegation request"));
    }
    let (provider, provider_keys) = match federation.as_deref() {
        Some(Federation { provider, keys, .. }) => {
            (provider.clone(), keys.iter().map(said).collect())
        }
        None => Default::default(),
    };
    Ok(v1::DelegationApproval {
        users: earlier_principals(caller),
        key: parent_key.map(|key| key.to_string()).unwrap_or_default(),
        session_name: name.clone(),
        tags: tag_claims(tags),
        source_identity: source_identity.clone(),
        provider,
        provider_keys,
        ..approval
    })
}

fn earlier_principals(caller: &Caller) -> Vec<v1::delegation_approval::User> {
    let message = |Entity { account, id }| v1::delegation_approval::User {
        account: account.number(),
        id: id.to_string(),
    };
    let is_earlier = |one: &Entity| {
        matches!(one.id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Role))
            && Some(*one) != caller.entity()
    };
    caller.chain().filter(is_earlier).map(message).collect()
}

fn denied(message: &str) -> Error {
    Error::AccessDenied { message: message.to_owned().into() }
}

fn said((name, values): &(String, Vec<String>)) -> v1::DelegationParameter {
    let kind = String::new();
    v1::DelegationParameter { name: name.clone(), values: values.clone(), kind }
}

pub(crate) fn trade_in(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    GetDelegatedAccessToken { token }: &GetDelegatedAccessToken,
) -> Result<DelegatedAccess, Error> {
    let id: Option<UniqueId> = token.expose().parse().ok();
    if id.is_none_or(|id| id.kind() != Some(UniqueIdKind::DelegationRequest)) {
        return Err(Error::Delegation(DelegationFault::Token));
    }
    let action = "sts:GetDelegatedAccessToken";
    demand(identity, ctx, action, "*", &Extra::new())?;
    // The delegate's session could not end with the sign-in.
    if ctx.caller.console().is_some() {
        return Err(denied("The credentials of `writ login` cannot call GetDelegatedAccessToken"));
    }
    let found = Found::of(identity, token.expose());
    let expired = || Error::ExpiredTradeInToken;
    let found = found.filter(|found| found.requestor() == ctx.caller.account);
    let found = found.ok_or_else(expired)?;
    let grant =
        found.grant().filter(|it| Authority::admits_at(identity, &it.approval.authority, ctx.now));
    let grant = grant.ok_or_else(expired)?;
    let (account, arn) = (grant.half.account, grant.approval.arn.parse().map_err(|_| expired())?);
    // The clock of who sent the token may be ahead: that makes no session longer.
    let sent = grant.sent.min(ctx.now);
    let issued = sent.min(Timestamp::from_ms(grant.approval.issued_ms));
    let lasts = secs_max(identity, account, &grant.approval).min(grant.session_secs);
    let secs = u64::from(lasts) + sent.since_ms(issued) / 1000;
    let secs = u32::try_from(secs).map_err(|_| expired())?;
    let authority = Authority::permitted(identity, ctx, &[action], "*", &Extra::new());
    let authority = authority.approved_by(&grant.approval).encode();
    let mut claims = v1::SessionClaims { authority, ..claims(found.id(), grant) };
    claims.assumers = [ctx.caller.assumers(), claims.assumers].concat();
    let credentials =
        mint(identity, (issued, ctx.entropy, ctx.keys), account, secs, claims.clone(), 0)?;
    let opened = v1::SessionClaims {
        account: account.number(),
        access_key_id: credentials.access_key_id.to_string(),
        issued_ms: issued.ms(),
        expires_ms: credentials.expires.ms(),
        ..claims
    };
    session_caller(identity, &opened, ctx.now).map_err(|_| expired())?;
    let policy_chars = found.policy().chars().filter(|c| !c.is_whitespace()).count();
    let packed_policy_size = policy_chars * 100 / Quota::PolicySize.max();
    Ok(DelegatedAccess { credentials, arn, packed_policy_size })
}

/// How long a session of who approved may last, in seconds.
fn secs_max(identity: &dyn Reader, account: AccountId, approval: &v1::DelegationApproval) -> u32 {
    let id: Option<UniqueId> = approval.principal.parse().ok();
    match id.and_then(|id| Some((id, id.kind()?))) {
        Some((id, UniqueIdKind::Role)) => {
            max_session_duration(identity, Entity { account, id }).secs()
        }
        Some((_, UniqueIdKind::User)) => u32::MAX,
        Some(_) | None => ROOT_SECS_MAX,
    }
}

fn claims(id: UniqueId, Grant { approval, digest, .. }: Grant) -> v1::SessionClaims {
    let v1::DelegationApproval {
        asked: _,
        principal,
        arn: _,
        key,
        session_name,
        tags,
        source_identity,
        provider,
        provider_keys,
        issued_ms: _,
        users,
        authority: _,
    } = approval;
    let key_of =
        |v1::DelegationParameter { name, values, kind: _ }| v1::SessionKey { key: name, values };
    let request = id.to_string();
    v1::SessionClaims {
        principal,
        session_name,
        tags,
        source_identity,
        parent_key: PARENT.to_owned(),
        assumers: users
            .into_iter()
            .map(|user| v1::Assumer { account: user.account, id: user.id })
            .collect(),
        federated_keys: provider_keys.into_iter().map(key_of).collect(),
        delegation: Some(v1::DelegationClaim { request, approval: digest, key, provider }),
        ..Default::default()
    }
}

/// Whether a delegate can do an action, as far as policies let it: nothing of STS that others would
/// take for the approver, or that would not end with the approval, and nothing that delegates.
pub(crate) fn is_for_delegates(action: &str) -> bool {
    match fold(action).split_once(':') {
        Some(("sts", name)) => {
            matches!(name, "getcalleridentity" | "getaccesskeyinfo" | "decodeauthorizationmessage")
        }
        Some(("iam", name)) => !matches!(name, "acceptdelegationrequest" | "senddelegationtoken"),
        Some(_) | None => true,
    }
}

/// Whether the approval that a delegate's session came of stands.
pub(crate) fn stands(identity: &dyn Reader, caller: &Caller, delegation: &Delegation) -> bool {
    let Delegation { request, approval } = delegation;
    let grant = Found::of(identity, request.as_str()).and_then(|found| found.grant());
    grant.is_some_and(|grant| {
        grant.half.account == caller.account
            && grant.digest == *approval
            && !earlier_levels::ends_old_approval(identity, &grant.approval)
    })
}

/// The account that a delegate is of.
pub(crate) fn requestor(
    identity: &dyn Reader,
    Delegation { request, .. }: &Delegation,
) -> Option<AccountId> {
    Found::of(identity, request.as_str()).map(|found| found.requestor())
}

/// What limits a delegate: the policy of the request.
pub(crate) fn limit(identity: &dyn Reader, Delegation { request, .. }: &Delegation) -> Source {
    let mut accounts = identity.index().accounts_of(*request);
    let document = accounts.find_map(|account| {
        let half = Entity { account, id: *request };
        let stored = Certain::of_parsed(identity.document(&DELEGATED_POLICY, half, ""))?;
        Some(Arc::clone(&stored.document))
    });
    let document = document.unwrap_or_else(|| deny_all(DocumentKind::Session));
    Source { label: SourceLabel::Session, certain: true, alternatives: vec![document] }
}
