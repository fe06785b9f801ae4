//! Disabling and enabling users. AWS has no such actions, so both need `iam:UpdateUser`.
//!
//! **Invariants.** A user is disabled if any side of the field says so, and no clock affects that.
//! A disabled user keeps its name, policies and credentials, but nothing authenticates as the user
//! or as a session that the user started. Sessions from before the disabling stay ended afterwards.

use model::{Timestamp, UniqueIdKind, UserName};
use wire::v1;

use crate::{
    Caller, Ctx, Error, Identity, Outcome, Reply,
    authority::revocation,
    iam::user::named_or_own,
    merge::reliance,
    state::{
        Writes,
        entity::Entity,
        field::{SESSIONS_ENDED, USER_DISABLED},
    },
};

const ACTION: &str = "iam:UpdateUser";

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
                    let mark = revocation::key(&SESSIONS_ENDED, user.account, user.id.as_str());
                    identity.slot(&mark).iter().any(|side| side.value.is_some())
                        && (session.is_ended_by(identity, &mark) || !identity.may_exist(user))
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

/// Ends the user's sessions and tokens for good.
pub(crate) fn end_sessions(writes: &mut Writes, identity: &Identity, user: Entity, now: Timestamp) {
    revocation::mark(writes, identity, (&SESSIONS_ENDED, user.id.as_str()), now);
}
