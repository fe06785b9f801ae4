//! Marks that end the credentials derived from a user, a role or a role's federated subject.
//!
//! The account's root user holds the marks, because the credentials would otherwise return when a
//! deletion removes the principal's fields.
//!
//! **Invariants.** A mark ends each credential whose issuing node had not seen it. A clock decides
//! only for a token that has no version vector, or that counts as issued earlier than it was.

use crdt::{covers, dominates};
use data_encoding::HEXLOWER;
use model::{AccountId, RoleName, Timestamp, UniqueId, UniqueIdKind};
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

use super::{
    Authority,
    pruned::{self, Summary},
    role_names,
};
use crate::{
    Caller, Ctx, Error, Outcome, Reader, Reply, Session,
    authz::authorize::demand_named,
    call::{reliance, writes::Writes},
    iam::boundary,
    state::{
        entity::Entity,
        field::{
            self, Field, SESSIONS_ENDED, SESSIONS_REVOKED,
            readings::{Greatest, Marks, Reading as _},
        },
    },
};

/// AWS's console revokes sessions with an inline policy, so the same permission applies.
const ACTION: &str = "iam:PutRolePolicy";
/// No derived credential lasts longer. An unused enrolment token can last this long.
pub(crate) const RETAIN_MS: u64 = 30 * 86_400_000;
/// The subject of a chain that an earlier release began. The mark of every subject ends it.
pub(super) const ANY_SUBJECT: &str = "*";

/// Ends a role's sessions and the credentials derived from them. New sessions are not affected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevokeRoleSessions {
    /// The role.
    pub role: RoleName,
    /// Limits the revocation to one subject: an ID token's `sub` or an assertion's `NameID`.
    pub subject: Option<String>,
}

pub(crate) fn revoke_role_sessions(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RevokeRoleSessions { role, subject }: &RevokeRoleSessions,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    demand_named(identity, ctx, ACTION, role, boundary::of_owner(identity, account, role))?;
    let role = identity.may_find(account, role)?.id;
    let qualifier = qualifier(role.as_str(), subject.as_deref());
    let mut writes = Writes::new(account);
    mark(&mut writes, identity, (&SESSIONS_REVOKED, &qualifier), ctx.now);
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[ACTION], &mut writes)?;
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Returns the qualifier of the mark for a role, or for one of its subjects.
pub(crate) fn qualifier(role: &str, subject: Option<&str>) -> String {
    subject.map_or(role.to_owned(), |text| format!("{role} {}", subject_hash(text)))
}

/// Writes a mark, whose qualifier begins with a unique id or a hash, and prunes some expired ones.
pub(crate) fn mark(
    writes: &mut Writes,
    identity: &dyn Reader,
    (field, qualifier): (&Field<v1::Number>, &str),
    now: Timestamp,
) {
    let (account, root) = (writes.account(), UniqueId::root(writes.account()));
    let similar = field.key_of(account, root, pruned::similar(qualifier));
    pruned::prune_older(writes, identity, &similar, now.ms().saturating_sub(RETAIN_MS));
    let before = Greatest::narrow(identity.slot(&field.key_of(account, root, qualifier)));
    let number = before.unwrap_or_default().max(now.ms());
    writes.put_of(field, root, qualifier, &v1::Number { number });
}

/// Returns the user or role whose sessions a mark ends, and the mark in words.
pub(crate) fn describe(key: &model::Key, value: Option<&[u8]>) -> Option<(Entity, String)> {
    let is_mark = field::rules(key.field.tag).ends_sessions();
    let at = Timestamp::from_ms(v1::Number::decode(value.filter(|_| is_mark)?).ok()?.number);
    let mut words = key.field.qualifier.split(' ');
    let entity = Entity { account: key.account, id: words.next()?.parse().ok()? };
    let scope = if words.next().is_some() { "one subject's sessions" } else { "all sessions" };
    Some((entity, format!("{scope} issued until {at}")))
}

impl Session {
    /// Returns true if a pruned mark or sign-out of this slot's scope may have ended this session.
    pub(crate) fn is_ended_by_pruned(&self, identity: &dyn Reader, key: &[u8]) -> bool {
        Summary::of(identity, key).is_some_and(|Summary { written, latest_ms }| {
            let is_older = self.issued.ms() <= latest_ms;
            self.authority.as_ref().map_or(is_older, |own| {
                !dominates(&own.seen, &written) || self.delegation.is_some() && is_older
            })
        })
    }

    /// Returns true if a mark ends this session.
    pub(crate) fn is_ended_by(&self, identity: &dyn Reader, key: &[u8]) -> bool {
        Marks::narrow(identity.slot(key)).into_iter().any(|(dot, at_ms)| {
            let is_older = || at_ms.is_some_and(|at_ms| self.issued.ms() <= at_ms);
            match &self.authority {
                // A delegate counts as issued with the approver's session.
                Some(own) => !covers(&own.seen, &dot) || self.delegation.is_some() && is_older(),
                None => is_older(),
            }
        })
    }
}

/// Returns true if the sessions of a role in the caller's chain were revoked.
pub(super) fn ends_role_session(identity: &dyn Reader, caller: &Caller) -> bool {
    let Some(session) = &caller.session else { return false };
    let ends = |account, role: &str| {
        let whole_role = key(&SESSIONS_REVOKED, account, role);
        if session.is_ended_by_pruned(identity, &whole_role) {
            return true;
        }
        // The key is also the prefix of the role's subjects. Most roles have no mark at all.
        identity.state().range(&whole_role).next().is_some()
            && (session.is_ended_by(identity, &whole_role)
                || subject_keys(identity, (account, role), &subject_of(caller))
                    .iter()
                    .any(|key| session.is_ended_by(identity, key)))
    };
    caller.chain().filter(|entity| entity.id.kind() == Some(UniqueIdKind::Role)).any(|role| {
        ends(role.account, role.id.as_str())
            || role_names::alias(identity, role).is_some_and(|it| ends(role.account, &it))
    })
}

/// Returns the qualifiers of the marks that end a caller's session, unless any subject's does.
pub(crate) fn mark_qualifiers(caller: &Caller) -> Option<Vec<String>> {
    let subjects = Some(subject_of(caller)).filter(|subjects| !subjects.contains(ANY_SUBJECT))?;
    let of_role = |role: Entity| {
        let of_subject = subjects.split_whitespace().map(move |hash| format!("{} {hash}", role.id));
        of_subject.chain([role.id.to_string()])
    };
    let roles = caller.chain().filter(|entity| entity.id.kind() == Some(UniqueIdKind::Role));
    Some(roles.flat_map(of_role).collect())
}

/// Returns true if a mark ends a credential that is not a session.
pub(super) fn ends_token(identity: &dyn Reader, authority: &Authority) -> bool {
    role_names::depend_on(identity, authority.origin.iter().copied(), || authority.subject.clone());
    let words = authority.origin.iter().flat_map(|entity| {
        let all = role_names::alias(identity, *entity).into_iter().chain([entity.id.to_string()]);
        all.map(|word| (entity.account, word))
    });
    let mut keys = words.flat_map(|(account, word)| {
        let of = |field| key(field, account, &word);
        let subject = subject_keys(identity, (account, &word), &authority.subject);
        [of(&SESSIONS_ENDED), of(&SESSIONS_REVOKED)].into_iter().chain(subject)
    });
    keys.any(|key| {
        let mut sides = identity.slot(&key).iter();
        sides.any(|side| side.value.is_some() && !covers(&authority.seen, &side.dot))
            || Summary::of(identity, &key)
                .is_some_and(|it| !dominates(&authority.seen, &it.written))
    })
}

/// Returns the hashes of the federated subjects behind a caller, separated by spaces. A delegate
/// can have two: that of its approver, and that of the caller that traded its token in.
pub(crate) fn subject_of(caller: &Caller) -> String {
    if caller.session.is_none() {
        return String::new();
    }
    let inherited = caller.authority().map(|it| it.subject.clone()).filter(|it| !it.is_empty());
    let known: Vec<String> =
        own_subject(caller).map(subject_hash).into_iter().chain(inherited).collect();
    let has = |kind| caller.chain().any(|entity| entity.id.kind() == Some(kind));
    let is_federated =
        || has(UniqueIdKind::Role) && !has(UniqueIdKind::User) && !has(UniqueIdKind::Instance);
    if known.is_empty() && is_federated() { ANY_SUBJECT.to_owned() } else { known.join(" ") }
}

/// Returns the subject of a session that an identity provider vouched for.
pub(super) fn own_subject(caller: &Caller) -> Option<&str> {
    let keys = caller.session.as_ref()?.federation.as_ref()?.keys.iter();
    let mut subjects = keys.filter(|(key, _)| key.ends_with(":sub"));
    subjects.find_map(|(_, values)| values.first()).map(String::as_str)
}

/// Returns the slot of a mark.
pub(crate) fn key(field: &Field<v1::Number>, account: AccountId, qualifier: &str) -> Box<[u8]> {
    field.key_of(account, UniqueId::root(account), qualifier)
}

/// Returns the slots of a role's marks for these subjects.
fn subject_keys(
    identity: &dyn Reader,
    (account, role): (AccountId, &str),
    subjects: &str,
) -> Vec<Box<[u8]>> {
    let of = |hash| key(&SESSIONS_REVOKED, account, &format!("{role} {hash}"));
    if subjects.contains(ANY_SUBJECT) {
        return identity.state().range(&of("")).map(|(key, _)| key).collect();
    }
    subjects.split_whitespace().map(of).collect()
}

/// A subject can be long, and can be an e-mail address, so a mark holds a hash of it.
pub(crate) fn subject_hash(subject: &str) -> String {
    let hash = HEXLOWER.encode(&Sha256::digest(subject));
    format!("{hash:.32}")
}
