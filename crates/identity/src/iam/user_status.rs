//! Disabling and enabling users. AWS has no such actions, so both need `iam:UpdateUser`.
//!
//! **Invariants.** A user is disabled if any side of the field says so, and no clock affects that.
//! A disabled user keeps its name, policies and credentials, but nothing authenticates as the user
//! or as a session that the user started. Sessions from before the disabling stay ended afterwards.
//! A directory has its own slot of the field, so it cannot undo an administrator's disable.

use model::{Timestamp, UniqueIdKind, UserName};
use wire::v1;

use super::user::named_or_own;
use crate::{
    Caller, Ctx, Error, Outcome, Read, Reader, Reply,
    authority::revocation,
    call::{reliance, writes::Writes},
    earlier_levels,
    state::{
        entity::Entity,
        field::{HEAD, SESSIONS_ENDED, USER_DISABLED},
    },
};

/// The qualifier of [`USER_DISABLED`] for a directory's deactivation.
pub(crate) const BY_DIRECTORY: &str = "directory";
const ACTION: &str = "iam:UpdateUser";

/// Whether a user's credentials work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserStatus {
    /// They work.
    Enabled,
    /// They are refused.
    Disabled,
}

impl dyn Reader + '_ {
    /// Whether a user or role can act, and is not disabled.
    pub(crate) fn can_authenticate(&self, entity: Entity) -> bool {
        self.can_act(entity) && !self.is_disabled(entity)
    }

    pub(crate) fn is_disabled(&self, user: Entity) -> bool {
        ["", BY_DIRECTORY].iter().any(|by| self.narrow_of(&USER_DISABLED, user, by))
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
    pub(crate) fn is_disabled(&self, identity: &dyn Reader) -> bool {
        self.users().any(|user| {
            identity.is_disabled(user)
                || is_deletion_contested(identity, user)
                || self.session.as_ref().is_some_and(|session| {
                    let mark = revocation::key(&SESSIONS_ENDED, user.account, user.id.as_str());
                    identity.slot(&mark).iter().any(|side| side.value.is_some())
                        && (session.is_ended_by(identity, &mark) || !identity.may_exist(user))
                        || session.is_ended_by_pruned(identity, &mark)
                })
        })
    }
}

/// Returns true if one side of a conflict deletes the user. Such a user cannot act, so the
/// issue time of its sessions does not matter.
fn is_deletion_contested(identity: &dyn Reader, user: Entity) -> bool {
    matches!(identity.read(&HEAD, user), Read::Contested(_))
}

pub(crate) fn disable(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    name: &UserName,
) -> Result<Outcome, Error> {
    set(identity, ctx, name, UserStatus::Disabled)
}

pub(crate) fn enable(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    name: &UserName,
) -> Result<Outcome, Error> {
    set(identity, ctx, name, UserStatus::Enabled)
}

fn set(
    identity: &dyn Reader,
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

/// Writes an administrator's decision. Enabling also lifts a directory's deactivation. The status
/// is written even if it is unchanged, so that it conflicts with a concurrent opposite.
pub(crate) fn write(
    writes: &mut Writes,
    identity: &dyn Reader,
    user: Entity,
    status: UserStatus,
    now: Timestamp,
) {
    match status {
        UserStatus::Enabled => {
            writes.remove_of(&USER_DISABLED, user.id, "");
            writes.remove_of(&USER_DISABLED, user.id, BY_DIRECTORY);
        }
        UserStatus::Disabled => {
            writes.put(&USER_DISABLED, user.id, &v1::Edge {});
            end_sessions(writes, identity, user, now);
        }
    }
}

/// Writes a directory's decision. Activating leaves an administrator's disable in place.
pub(crate) fn write_for_directory(
    writes: &mut Writes,
    identity: &dyn Reader,
    user: Entity,
    status: UserStatus,
    now: Timestamp,
) {
    if status == UserStatus::Disabled {
        writes.put_of(&USER_DISABLED, user.id, BY_DIRECTORY, &v1::Edge {});
        return end_sessions(writes, identity, user, now);
    }
    if earlier_levels::is_deactivated_in_shared_slot(identity, user) {
        writes.remove_of(&USER_DISABLED, user.id, "");
    }
    writes.remove_of(&USER_DISABLED, user.id, BY_DIRECTORY);
}

/// Re-asserts an uncontested disable, so that a concurrent enabling becomes a conflict. Returns
/// false if the user has none.
pub(crate) fn keep_disabled(writes: &mut Writes, identity: &dyn Reader, user: Entity) -> bool {
    let slots = identity.read_all(&USER_DISABLED, user);
    let certain = slots.iter().find(|(_, disable)| disable.must().is_some());
    certain.inspect(|(by, _)| writes.reassert_of(identity, &USER_DISABLED, user.id, by)).is_some()
}

/// Ends the user's sessions and tokens for good.
pub(crate) fn end_sessions(
    writes: &mut Writes,
    identity: &dyn Reader,
    user: Entity,
    now: Timestamp,
) {
    revocation::mark(writes, identity, (&SESSIONS_ENDED, user.id.as_str()), now);
}
