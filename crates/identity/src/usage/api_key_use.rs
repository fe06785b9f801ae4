//! The last use of each API key. It is stored with the key's user.
//!
//! **Invariants.** The rules of [`crate::usage::key_use`] apply.

use model::{Timestamp, UniqueId, UserName};
use wire::v1;

use super::key_use::{self, NOTED_EVERY_MS};
use crate::{
    Ctx, Error, Outcome, Reader, Reply,
    call::writes::Writes,
    iam::user::named_or_own,
    state::{
        entity::Entity,
        field::{KEY_USE, SERVICE_CREDENTIAL},
    },
};

/// Returns the last use of each API key of a user that has one. `None` names the caller.
///
/// # Errors
/// When the caller lacks `iam:GetAccessKeyLastUsed` on the user.
pub fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    user: Option<&UserName>,
) -> Result<Vec<(Box<str>, Timestamp)>, Error> {
    Ok(all(identity, named_or_own(identity, ctx, key_use::ACTION, user)?).collect())
}

pub(crate) fn all(
    identity: &dyn Reader,
    user: Entity,
) -> impl Iterator<Item = (Box<str>, Timestamp)> + use<> {
    identity
        .narrow_all(&KEY_USE, user)
        .into_iter()
        .filter_map(|(id, last)| Some((id, Timestamp::from_ms(last?.used_ms))))
}

pub(super) fn is_due(identity: &dyn Reader, user: Entity, key: UniqueId, now: Timestamp) -> bool {
    let last = identity.narrow_of(&KEY_USE, user, key.as_str()).map(|used| used.used_ms);
    last.is_none_or(|last| last.abs_diff(now.ms()) >= NOTED_EVERY_MS)
}

pub(super) fn note(identity: &dyn Reader, ctx: &Ctx<'_>, user: Entity, key: UniqueId) -> Outcome {
    let mut writes = Writes::new(user.account);
    let exists = identity.narrow_of(&SERVICE_CREDENTIAL, user, key.as_str()).is_some();
    if exists && is_due(identity, user, key, ctx.now) {
        let used = v1::KeyUse { used_ms: ctx.now.ms(), ..v1::KeyUse::default() };
        writes.put_of(&KEY_USE, user.id, key.as_str(), &used);
    }
    Outcome::written(writes, Reply::Done)
}

/// Removes the record of a deleted key.
pub(crate) fn forget(writes: &mut Writes, identity: &dyn Reader, user: Entity, key: &str) {
    if identity.read_of(&KEY_USE, user, key).is_possible() {
        writes.remove_of(&KEY_USE, user.id, key);
    }
}
