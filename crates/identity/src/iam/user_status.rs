//! Disabling and enabling users. AWS has no such actions, so both need `iam:UpdateUser`.
//!
//! **Invariants.** A user is disabled if any side of the field says so, and no clock affects that.
//! A disabled user keeps its name, policies and credentials, but nothing authenticates as the user
//! or as a session that the user started. Sessions from before the disabling stay ended afterwards.

use model::{KeyRef, Timestamp, UniqueId, UniqueIdKind, UserName};
use wire::v1;

use crate::{
    Caller, Ctx, Error, Identity, Outcome, Reply,
    iam::user::named_or_own,
    merge::reliance,
    state::{
        Writes,
        entity::Entity,
        field::{SESSIONS_ENDED, USER_DISABLED},
        read::read,
    },
};

const ACTION: &str = "iam:UpdateUser";
/// Longer than any session, and than the seven days for which an approved delegation can wait.
const RETAIN_MS: u64 = 30 * 86_400_000;
/// The expired records that one transaction removes.
const PRUNED_MAX: usize = 32;

/// Whether a user's credentials work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserStatus {
    /// They work.
    Enabled,
    /// They are refused.
    Disabled,
}

impl Identity {
    /// Whether a user or role can act, and is not disabled.
    pub(crate) fn can_authenticate(&self, entity: Entity) -> bool {
        self.can_act(entity) && !self.is_disabled(entity)
    }

    pub(crate) fn is_disabled(&self, user: Entity) -> bool {
        self.read(&USER_DISABLED, user).is_possible()
    }
}

impl Caller {
    /// Returns the caller's own user, and the users in the chain of roles that led to its session.
    pub(crate) fn users(&self) -> impl Iterator<Item = Entity> {
        let assumers = self.session.iter().flat_map(|session| &session.assumers);
        let all = assumers.map(|&(account, id)| Entity { account, id }).chain(self.entity());
        all.filter(|entity| entity.id.kind() == Some(UniqueIdKind::User))
    }

    /// Whether the disabling of a user has ended this caller's credential.
    pub(crate) fn is_disabled(&self, identity: &Identity) -> bool {
        self.users().any(|user| {
            identity.is_disabled(user)
                || self.session.as_ref().is_some_and(|session| {
                    let ended = sessions_ended(identity, user);
                    ended.is_some_and(|at| session.issued <= at || !identity.may_exist(user))
                })
        })
    }
}

pub(crate) fn disable(
    identity: &Identity,
    ctx: &Ctx<'_>,
    name: &UserName,
) -> Result<Outcome, Error> {
    set(identity, ctx, name, UserStatus::Disabled)
}

pub(crate) fn enable(
    identity: &Identity,
    ctx: &Ctx<'_>,
    name: &UserName,
) -> Result<Outcome, Error> {
    set(identity, ctx, name, UserStatus::Enabled)
}

fn set(
    identity: &Identity,
    ctx: &Ctx<'_>,
    name: &UserName,
    status: UserStatus,
) -> Result<Outcome, Error> {
    let user = named_or_own(identity, ctx, ACTION, Some(name))?;
    let mut writes = Writes::new(user.account);
    write(&mut writes, identity, user, status, ctx.now);
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[ACTION], &mut writes)?;
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Writes the status even if it is unchanged, so that it conflicts with a concurrent opposite.
pub(crate) fn write(
    writes: &mut Writes,
    identity: &Identity,
    user: Entity,
    status: UserStatus,
    now: Timestamp,
) {
    match status {
        UserStatus::Enabled => writes.remove_of(&USER_DISABLED, user.id, ""),
        UserStatus::Disabled => {
            writes.put(&USER_DISABLED, user.id, &v1::Edge {});
            end_sessions(writes, identity, user, now);
        }
    }
}

/// Ends the user's sessions for good. The root user holds the record, because role sessions would
/// otherwise return when the user's deletion removes its fields.
pub(crate) fn end_sessions(writes: &mut Writes, identity: &Identity, user: Entity, now: Timestamp) {
    let root = UniqueId::root(user.account);
    // Pruning only among similar ids keeps a mass deactivation fast.
    let similar = user.id.as_str().get(..5).unwrap_or_default();
    let prefix = SESSIONS_ENDED.key_of(user.account, root, similar);
    let expired = identity.slots(&prefix).filter(|(_, sides)| {
        let at = read::<v1::Number, _>(sides).may().map(|at| at.number).max();
        at.is_some_and(|at| now.ms().saturating_sub(at) > RETAIN_MS)
    });
    for (key, _) in expired.take(PRUNED_MAX) {
        if let Ok(key) = KeyRef::from_bytes(&key) {
            writes.remove_of(&SESSIONS_ENDED, root, key.qualifier);
        }
    }
    let number = sessions_ended(identity, user).unwrap_or(now).max(now).ms();
    writes.put_of(&SESSIONS_ENDED, root, user.id.as_str(), &v1::Number { number });
}

fn sessions_ended(identity: &Identity, user: Entity) -> Option<Timestamp> {
    let root = Entity { id: UniqueId::root(user.account), ..user };
    let sides = identity.read_of(&SESSIONS_ENDED, root, user.id.as_str());
    sides.may().map(|at| Timestamp::from_ms(at.number)).max()
}
