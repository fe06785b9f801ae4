//! Remembers the names and external ids that users gave up, so that their tokens pass neither to
//! the next holder nor to a fallback role.
//!
//! **Invariants.** A mark holds a hash of the name. An account without an OpenID Connect provider
//! has marks too, because another node may be creating its first one.

use std::collections::BTreeSet;

use crdt::Write;
use model::{AccountId, KeyRef, Timestamp, UniqueIdKind, fold};

use super::{UserKey, find_user, profile::Identifier};
use crate::{
    Reader,
    authority::{pruned, revocation},
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{self, NAME_RELEASED, SESSIONS_ENDED},
    },
};

/// Adds marks for the keys of each user that the writes delete or rename.
pub(crate) fn record(identity: &dyn Reader, now: Timestamp, writes: &mut Vec<Write>) {
    let releases = |Write { key, value }: &Write| {
        field::of(key).releases_name().then_some(())?;
        let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
        let (user, sides) = (Entity { account, id }, identity.state().get(key));
        let is_same = !sides.is_empty() && sides.iter().all(|side| side.value == *value);
        (id.kind() == Some(UniqueIdKind::User) && !is_same && identity.may_exist(user))
            .then_some(user)
    };
    let users: BTreeSet<Entity> = writes.iter().filter_map(releases).collect();
    let Some(first) = users.first() else { return };
    let mut marks = Writes::new(first.account);
    for user in users {
        let texts =
            |of: Identifier| of.texts(identity, user).into_iter().filter(|it| !it.is_empty());
        // A name that is in conflict has several sides, and a token may have any of them.
        let own = Vec::from_iter(identity.read(&field::NAME, user).may().map(|it| it.text.clone()));
        let names = texts(Identifier::Name).chain(own).map(UserKey::Name);
        for key in names.chain(texts(Identifier::ExternalId).map(UserKey::ExternalId)) {
            if find_user(identity, user.account, &key).is_none_or(|it| it.unique_id() == user.id) {
                let qualifier = prefix(&key) + user.id.as_str();
                revocation::mark(&mut marks, identity, (&NAME_RELEASED, &qualifier), now);
            }
        }
    }
    // A nested command may have written the same marks.
    writes.splice(0..0, marks.finish());
    writes.sort_by(|one, other| one.key.cmp(&other.key));
    writes.dedup_by(|one, other| one.key == other.key);
}

/// Returns true if a token may be that of a user that had the key before `holder`.
pub(crate) fn may_be_of_former_holder(
    identity: &dyn Reader,
    (account, key): (AccountId, &UserKey),
    holder: Option<Entity>,
    issued: Timestamp,
) -> bool {
    // An external id does not pass to another person, so a mark says nothing against its holder.
    if holder.is_some() && matches!(key, UserKey::ExternalId(_)) {
        return false;
    }
    let marks = revocation::key(&NAME_RELEASED, account, &prefix(key));
    let is_of_former = |(slot, sides): (Box<[u8]>, _)| {
        let id = KeyRef::from_bytes(&slot).ok()?.qualifier.split_once(' ')?.1.parse().ok()?;
        let former = Some(Entity { account, id }).filter(|former| Some(*former) != holder)?;
        let released_ms = NAME_RELEASED.narrow(sides)?;
        // The provider may go on issuing tokens to a leaver.
        let more_ms = if holder.is_none() && has_left(identity, identity, former) {
            revocation::RETAIN_MS
        } else {
            0
        };
        Some(issued.ms() <= released_ms.saturating_add(more_ms))
    };
    identity.slots(&marks).filter_map(is_of_former).any(|is| is)
        || pruned::has_since(identity, &marks, issued.ms())
}

/// Returns true if a change lets the tokens with a user's former key fall back to a role earlier.
/// `original` has the marks.
pub(crate) fn is_lifted(
    original: &dyn Reader,
    states: [&dyn Reader; 2],
    user: Entity,
    now: Timestamp,
) -> bool {
    let is_recent = |(slot, sides): (Box<[u8]>, _)| {
        let last = NAME_RELEASED.narrow(sides);
        KeyRef::from_bytes(&slot).is_ok_and(|key| key.qualifier.ends_with(user.id.as_str()))
            && last.is_some_and(|ms| now.ms() <= ms.saturating_add(revocation::RETAIN_MS))
    };
    states.map(|state| has_left(original, state, user)) == [true, false]
        && original.slots(&revocation::key(&NAME_RELEASED, user.account, "")).any(is_recent)
}

/// Returns true if a user is disabled in `state`, or was deleted after it had been.
fn has_left(marks: &dyn Reader, state: &dyn Reader, user: Entity) -> bool {
    let ended = marks.slot(&revocation::key(&SESSIONS_ENDED, user.account, user.id.as_str()));
    state.is_disabled(user)
        || state.may_be_deleted(user) && ended.iter().any(|side| side.value.is_some())
}

/// Its first five characters are the scope in which marks are pruned.
fn prefix(key: &UserKey) -> String {
    let (kind, text) = match key {
        UserKey::Name(name) => ("name", name),
        UserKey::ExternalId(id) => ("exid", id),
    };
    format!("{kind}{} ", revocation::subject_hash(&fold(text)))
}
