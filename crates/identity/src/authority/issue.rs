//! Issuing a credential as a transaction.
//!
//! The transaction writes only tombstones. Garbage collection drops them once they are stable, so
//! an issue leaves nothing behind unless it is doubted.
//!
//! **Invariants.** The transaction depends on everything that the grant read, or it is brief. Only
//! a node can vouch for a token, an assertion or an instance's signature.

use model::{Credential, KeyRef, Timestamp, UniqueId, UniqueIdKind, instance::SessionRequest};
use wire::{Message as _, v1};

use super::{
    Authority, Record,
    pruned::{self, PRUNED_MAX},
    rely_on_rights,
    revocation::RETAIN_MS,
};
use crate::{
    Caller, Ctx, Error, Query, Quota, Reader, Reply,
    authz::authorize::{Extra, demand},
    call::writes::Writes,
    credentials::{credential::read_claims, instance},
    facts::fact::Fact,
    open_claims,
    state::field::ISSUED,
    sts::{
        Credentials,
        federation::Unsigned,
        saml_assertion::{AssumeRoleWithSaml, VerifiedAssertion},
        web_identity::{AssumeRoleWithWebIdentity, VerifiedToken},
    },
};

/// A request for a credential. For the unsigned kinds, the caller is a node in the role's account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Issue {
    /// A call for which [`Query::issues`] is true.
    Signed(Box<Query>),
    /// `AssumeRoleWithWebIdentity`, with its verified token.
    WebIdentity(Box<(AssumeRoleWithWebIdentity, VerifiedToken)>),
    /// `AssumeRoleWithSAML`, with its verified assertion and this node's own endpoint.
    Saml(Box<(AssumeRoleWithSaml, VerifiedAssertion, Option<String>)>),
    /// An enrolled instance's verified request.
    Instance(Box<SessionRequest>),
    /// A credential that the shell creates, such as a join token. The reply is [`Reply::Issued`].
    Permission {
        /// The action that the caller needs.
        action: String,
        /// Its resource.
        resource: String,
    },
    /// Membership for a node, by the encoded authority of its join token. The caller is a node in
    /// any account. The reply is [`Reply::Issued`], with the input of [`crate::Admission::of`].
    Join(Vec<u8>),
    /// Confirms the account's doubted first root key, if [`crate::can_confirm_root_key`] allows it.
    /// The caller is a node in that account.
    FirstRootKey,
}

impl Query {
    /// Returns true if a node must run this query as [`Issue::Signed`]. `GetSessionToken` needs no
    /// permission, and `GetScopedCredentials` copies the caller's authority.
    pub fn issues(&self) -> bool {
        matches!(
            self,
            Self::AssumeRole(_)
                | Self::AssumeRoot(_)
                | Self::GetFederationToken(_)
                | Self::GetDelegatedAccessToken(_)
        )
    }
}

/// Makes the issue of a new session brief if the node has a backlog. A brief issue is doubted more
/// often, so any node must be able to decide the request again from the token.
pub(crate) fn abridge(identity: &dyn Reader, mut claims: v1::SessionClaims) -> v1::SessionClaims {
    if !identity.doubts().has_backlog() {
        return claims;
    }
    let Some(mut authority) = Authority::decode(&claims.authority) else { return claims };
    let Some(kind) = authority.grant().and_then(|grant| grant.kind) else { return claims };
    // INVARIANT: a brief issue drops the call's other writes, such as the use of an MFA code.
    let uses_code = matches!(kind, v1::grant::Kind::Role(role) if role.mfa.is_some());
    let keeps_grant = claims.encoded_len() <= Quota::SessionTokenSize.max() / 2;
    if let Some(record) = &mut authority.record {
        // Only a tombstone can show that a missed removal took a grant with an end.
        record.is_brief = keeps_grant && !uses_code && authority.needs.ends().is_none();
    }
    claims.authority = authority.encode();
    claims
}

/// Adds the record of a session that this call has just issued.
pub(crate) fn record_session(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    credentials: &Credentials,
    writes: &mut Writes,
) -> Result<(), Error> {
    let (token, key_id) = (credentials.session_token.expose(), credentials.access_key_id.as_str());
    // The footprint may lack the claims. A session that has expired here may still be valid by
    // another node's clock.
    let opened = || open_claims(ctx.keys, token, key_id, Timestamp::from_ms(0)).ok();
    let minted = identity.with_footprint(|footprint| footprint.minted.take()).flatten();
    let claims = minted.filter(|it| it.access_key_id == key_id).map(|it| *it).or_else(opened);
    let session = claims.as_ref().and_then(read_claims).ok_or(Error::InvalidClientTokenId)?;
    let Some(record) = session.authority().and_then(|own| own.record.as_ref()) else {
        return Ok(());
    };
    if record.account != ctx.caller.account {
        return Err(Error::InvalidClientTokenId);
    }
    if record.is_brief {
        writes.declare(UniqueId::root(record.account), Fact::BriefIssue);
        return Ok(());
    }
    write_record(identity, ctx, record, writes);
    rely_on_rights(writes, session.chain());
    // These sessions depend on the permissions of a principal that made no decision in this call.
    let is_borrowed = session.session.iter().any(|it| it.task.is_some() || it.delegation.is_some());
    identity.with_footprint(|footprint| footprint.is_incomplete |= is_borrowed);
    rely_on_source(identity, ctx, &session, writes);
    Ok(())
}

/// Records a sign-in with a password alone, which a concurrently enabled MFA device would refuse.
pub(crate) fn record_sign_in(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    owner: UniqueId,
    writes: &mut Writes,
) -> Authority {
    let kind = Some(v1::grant::Kind::Password(v1::grant::Password {}));
    let grant = || v1::Grant { kind, ..Default::default() };
    let authority = Authority::recorded(identity, (ctx.caller.account, ctx.now), grant);
    if let Some(record) = &authority.record {
        write_record(identity, ctx, record, writes);
        writes.declare(owner, Fact::NoNewMfaOf(owner));
        writes.declare(owner, Fact::NoMfaOf(owner));
    }
    authority
}

/// Returns the encoded authority, or nothing while some node could not store it.
pub(crate) fn permit(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, resource): (&str, &str),
    writes: &mut Writes,
) -> Result<Vec<u8>, Error> {
    demand(identity, ctx, action, resource, &Extra::new())?;
    let authority = Authority::permitted(identity, ctx, &[action], resource, &Extra::new());
    if let Some(record) = &authority.record {
        write_record(identity, ctx, record, writes);
    }
    Ok(authority.issued_by(identity, ctx).encode())
}

pub(crate) fn unsigned<'a>(ctx: &Ctx<'a>) -> Result<Unsigned<'a>, Error> {
    let Ctx { now, entropy, caller, request, keys, accounts } = *ctx;
    let is_node = matches!(caller.credential, Credential::Node(_));
    is_node
        .then_some(Unsigned { now, entropy, request, keys, accounts })
        .ok_or(Error::InvalidClientTokenId)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few replies hold a session")]
pub(crate) fn credentials_in(reply: &Reply) -> Option<&Credentials> {
    Some(match reply {
        Reply::AssumeRole(role) => &role.credentials,
        Reply::AssumeRoot(root) => &root.credentials,
        Reply::GetFederationToken(user) => &user.credentials,
        Reply::GetDelegatedAccessToken(access) => &access.credentials,
        Reply::AssumeRoleWithWebIdentity(session) => &session.role.credentials,
        Reply::AssumeRoleWithSAML(session) => &session.role.credentials,
        Reply::InstanceSession(session) => &session.role.credentials,
        _ => return None,
    })
}

/// Writes the tombstone, and prunes doubted ones whose credentials expired long ago.
pub(super) fn write_record(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    record: &Record,
    writes: &mut Writes,
) {
    let root = UniqueId::root(record.account);
    let all = ISSUED.key(record.account, root);
    let expired = identity.state().range(&all).take(PRUNED_MAX).map_while(|(key, _)| {
        let issued_ms = KeyRef::from_bytes(&key).ok()?.qualifier.split(' ').next()?.parse().ok()?;
        (ctx.now.ms().saturating_sub(issued_ms) > RETAIN_MS).then_some((key, issued_ms))
    });
    let is_doubted = |key: &[u8]| {
        identity
            .state()
            .get(key)
            .iter()
            .any(|side| identity.doubts().doubter(key, &side.dot).is_some())
    };
    pruned::prune(writes, identity, expired.filter(|(key, _)| is_doubted(key)));
    writes.remove_of(&ISSUED, root, &record.qualifier());
}

/// Records the facts of an unsigned request that no principal stands for: the role in an instance's
/// profile, or that the account had not registered a built-in provider.
fn rely_on_source(identity: &dyn Reader, ctx: &Ctx<'_>, caller: &Caller, writes: &mut Writes) {
    let Some(session) = &caller.session else { return };
    if let Some(profile) = session.instance().and_then(|one| instance::profile(identity, one)) {
        let root = UniqueId::root(writes.account());
        writes.declare(root, Fact::RoleIn(profile.id));
    }
    if let Some(federation) = session.federation.as_ref().filter(|_| session.assumers.is_empty()) {
        // Only the kind of this id matters.
        let any = UniqueId::generate(UniqueIdKind::OidcProvider, ctx.entropy, "absent-provider");
        writes.declare(any, Fact::NameFree(&federation.provider));
    }
}
