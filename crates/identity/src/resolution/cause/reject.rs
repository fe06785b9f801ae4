//! Finds the value that `reject` gives a slot.
//!
//! **Invariants.** The value gives no more access than the state without the doubted calls, and no
//! more than the write of any caller that was not certainly revoked. If no side is such a value,
//! or if it is that of a caller which may have been revoked, the conflict stays open.

use crdt::{Sibling, Value};
use model::{Key, UniqueIdKind};
use policy::Effect;
use wire::{Message as _, transaction::Meta, v1};

use super::{
    doubted,
    plan::{agreed, is_deletion, sound},
};
use crate::{
    ConflictKind, Merged,
    command::repeated_grant::without_grant,
    console::link,
    iam::{group::is_permanent, timed::is_grant_write},
    merge::{missed::returning::may_skip, revocations::access},
    recycle_bin::{entries::Bin, former, namesakes::Vacancy, revocations::Removal},
    resolution::{
        consequences,
        ways::{self, Slot},
    },
    state::{
        entity::Entity,
        field::{self, HEAD, LOGIN_PROFILE, NAME},
        index::bin_topics::by_name,
    },
};

const VALID_CHANGE: &str = "a valid caller changed this item too: resolve this conflict by itself";
const CANNOT_TELL: &str = "a call restricted this item, and Writ cannot tell whether its caller \
    was revoked: keep the calls, or resolve this conflict by itself";
const REMOVED_BY_NAME: &str = "a removal used one of this entity's names, and would be lost: \
    repeat the removal as it was, and then keep the rename";
const STILL_DENIES: &str =
    "its deletion would lift a Deny that a valid call gave: resolve this conflict by itself";
const REPLACED: &str = "a valid call restricted the newer entity of this name, and the older one \
    would return without that: resolve their existence and names one by one";
const BECAME_GRANT: &str = "this access became a grant, and a later import or directory may have \
    omitted it: keep the calls, or resolve this conflict by itself";
const OFTEN_DELETED: &str = "this name was deleted so often that a later revocation may have \
    skipped this entity: keep its deletion, or resolve by itself whether it exists";

/// Returns the value, or the obstacle.
pub(super) fn value(identity: &dyn Merged, key: &Key) -> Result<Option<Value>, &'static str> {
    let target = key.field.qualifier.parse().ok().filter(|_| field::rules(key.field.tag).is_link());
    let ids = target.into_iter().chain([key.id]);
    let mut has_deleted_end = false;
    for entity in ids.map(|id| Entity { account: key.account, id }) {
        has_deleted_end |= is_deleted(identity, entity);
        if loses_restriction(identity, entity) {
            return Err(REPLACED);
        }
        if is_deleted(identity, entity) && may_skip(identity, entity) && returns(identity, entity) {
            return Err(OFTEN_DELETED);
        }
    }
    let entity = Entity { account: key.account, id: key.id };
    if key.field.tag == NAME.tag() && identity.narrow(&HEAD, entity).is_some() {
        let mut removals = Bin::new(identity, key.account).against_rename(key.id).into_iter();
        if removals.any(|dot| !identity.doubts().is_revoked(identity.contents(), &dot)) {
            return Err(REMOVED_BY_NAME);
        }
    }
    let value = narrowest(identity, key)?.filter(|value| !is_used_link(identity, key, value));
    if value.is_some() && was_hidden(identity, key) {
        return Err(BECAME_GRANT);
    }
    Ok(value.filter(|value| !(has_deleted_end && is_revoked_by_name(identity, key, value))))
}

/// Returns true if a doubted grant stood in the place of a permanent link.
fn was_hidden(identity: &dyn Merged, key: &Key) -> bool {
    let (bytes, doubts) = (key.to_bytes(), identity.doubts());
    let stored = identity.state().get(&bytes);
    let is_overwritten = |side: &Sibling<Meta>| stored.iter().all(|it| it.dot != side.dot);
    let mut all = stored.iter().chain(doubts.gone(&bytes));
    all.any(|it| {
        is_grant_write(&bytes, it.value.as_deref()) && doubts.doubter(&bytes, &it.dot).is_some()
    }) && sound(identity, key).any(|side| is_permanent(side) && is_overwritten(side))
}

/// Returns true if a valid call removed this item from a namesake, and the item only allows.
fn is_revoked_by_name(identity: &dyn Merged, key: &Key, value: &[u8]) -> bool {
    let item @ (tag, name) = (key.field.tag, &*key.field.qualifier);
    if !field::rules(tag).is_bin_part() {
        return false;
    }
    let record = Bin::new(identity, key.account).revocations(key.id);
    let own = record.of(tag, name).into_iter().filter(|it| !it.is_of_namesake);
    let own = own.filter(|it| it.entry.is_doubted && it.part.value.is_some());
    let is_valid = |it: &Removal| !identity.doubts().is_revoked(identity.contents(), &it.entry.dot);
    own.flat_map(|it| record.unseen(item, &it.entry)).any(|it| it.is_of_namesake && is_valid(&it))
        && !access::limits(identity, key, Some(value))
}

/// Returns true for a sign-in link that may have set a password. No link works twice.
fn is_used_link(identity: &dyn Merged, key: &Key, value: &[u8]) -> bool {
    key.field.tag == LOGIN_PROFILE.tag()
        && v1::LoginProfile::decode(value).is_ok_and(|it| it.link.is_some())
        && doubted(identity, key).any(|(side, _)| link::holder(&side.meta.call.action).is_some())
}

fn is_deleted(identity: &dyn Merged, entity: Entity) -> bool {
    identity.state().get(&HEAD.key_array(entity)).iter().all(|side| side.value.is_none())
}

fn returns(identity: &dyn Merged, Entity { account, id }: Entity) -> bool {
    matches!(narrowest(identity, &Key::new(account, id, HEAD.tag(), "")), Ok(Some(_)))
}

/// Returns true if an entity of this name would return in place of a more restricted one.
fn loses_restriction(identity: &dyn Merged, Entity { account, id }: Entity) -> bool {
    let bin = Bin::new(identity, account);
    let all = Vec::from_iter(bin.namesakes(id).into_iter().map(|id| bin.entity(id)));
    let living = Vec::from_iter(all.iter().filter(|it| !is_deleted(identity, **it)));
    all.iter().filter(|old| living.iter().any(|new| new != old)).any(|old| {
        vacancy(identity, *old).is_some_and(|vacancy| {
            let mut later =
                living.iter().filter(|new| **new != old && bin.has_filled(new.id, &vacancy));
            later.any(|new| is_restricted(identity, **new, (*old, &vacancy)))
        })
    })
}

/// Returns the names that `reject` gives back to an entity.
fn vacancy(identity: &dyn Merged, entity @ Entity { account, id }: Entity) -> Option<Vacancy> {
    let bin = Bin::new(identity, account);
    if is_deleted(identity, entity) {
        return returns(identity, entity).then(|| bin.vacancy(id, bin.present_names(id)));
    }
    let key = Key::new(account, id, NAME.tag(), "");
    let name = narrowest(identity, &key).ok()??;
    let stored = identity.state().get(&key.to_bytes());
    let kind = id.kind().filter(|_| stored.iter().all(|it| it.value.as_ref() != Some(&name)))?;
    Some(bin.vacancy(id, vec![by_name(kind, &v1::Text::decode(&*name).ok()?.text)]))
}

/// Returns true if a valid call gave `new` a value beside which that of `old` may allow more.
fn is_restricted(identity: &dyn Merged, new: Entity, (old, vacancy): (Entity, &Vacancy)) -> bool {
    let prefix = Key::entity_prefix(new.account, new.id);
    let keys = identity.state().range(&prefix).filter_map(|it| Key::from_bytes(&it.0).ok());
    keys.filter(|key| ConflictKind::of(key.field.tag) != ConflictKind::Unknown).any(|key| {
        let sides = valid(identity, &key).into_iter().chain(sound(identity, &key));
        let mut sides = sides.filter(|side| !vacancy.follows(&side.dot));
        let former = narrowest(identity, &Key { id: old.id, ..key.clone() });
        sides.any(|side| match (&*side.meta.call.action, side.value.as_deref()) {
            // A removal has reached both entities, and an undelete only copies.
            (_, None) | ("Undelete", _) => false,
            // An import also revokes each part that it omits.
            (action, _) if action.starts_with("Import") => true,
            _ if key.field.tag == HEAD.tag() || key.field.tag == NAME.tag() => false,
            (_, value) => former
                .as_ref()
                .is_ok_and(|to| access::widens(identity, &key, [value, to.as_deref()])),
        })
    })
}

/// Returns the side that gives no more access than any other.
fn narrowest(identity: &dyn Merged, key: &Key) -> Result<Option<Value>, &'static str> {
    let certain = last_writes(identity, key, |it| {
        identity.doubts().is_authorized(identity.contents(), &it.dot)
    });
    let value = narrowest_of(identity, key, certain)?;
    let is_lifted = |side: &&Sibling<Meta>| {
        side.value != value
            && !identity.doubts().is_authorized(identity.contents(), &side.dot)
            && access::widens(identity, key, [side.value.as_deref(), value.as_deref()])
    };
    if valid(identity, key).iter().any(is_lifted) { Err(CANNOT_TELL) } else { Ok(value) }
}

/// `valid` has the doubted sides of the callers that no call revoked.
fn narrowest_of(
    identity: &dyn Merged,
    key: &Key,
    mut valid: Vec<&Sibling<Meta>>,
) -> Result<Option<Value>, &'static str> {
    let before = agreed(sound(identity, key))?.flatten();
    if before.is_none()
        && let Some(side) = valid.iter().find(|it| is_only_deactivated(identity, key, it))
    {
        return Ok(side.value.clone());
    }
    // A missed removal is a valid call too, and `reject` is the decision that completes it.
    if identity.doubts().has_missed_removal(&key.to_bytes()) && before.is_none() {
        valid.retain(|side| !access::allows(identity, key, side.value.as_deref()));
    }
    let own = |side: &Sibling<Meta>| {
        if before.is_none() { without_grant(key, side) } else { side.value.clone() }
    };
    let valid = Vec::from_iter(valid.into_iter().map(own));
    let all = || [&before].into_iter().chain(&valid);
    let widens = |to: &Option<Value>| {
        all().any(|from| access::widens(identity, key, [from.as_deref(), to.as_deref()]))
    };
    let value = all().find(|value| !widens(value)).ok_or(VALID_CHANGE)?;
    // The `Deny` of a rejected group stays with the group.
    let head = Key::new(key.account, key.id, HEAD.tag(), "");
    let is_groups_deny =
        || value.is_none() && is_new_group(identity, &head) && limits(identity, key);
    if (is_deletion(key, value.as_ref()) || is_groups_deny()) && still_denies(identity, &head) {
        return Err(STILL_DENIES);
    }
    Ok(value.clone())
}

/// Returns each node's last doubted write to a slot by a caller that may be valid.
fn valid<'a>(identity: &'a dyn Merged, key: &Key) -> Vec<&'a Sibling<Meta>> {
    last_writes(identity, key, |it| !identity.doubts().has_revoked_author(identity.contents(), it))
}

fn last_writes<'a>(
    identity: &'a dyn Merged,
    key: &Key,
    counts: impl Fn(&Sibling<Meta>) -> bool,
) -> Vec<&'a Sibling<Meta>> {
    let mut found: Vec<&Sibling<Meta>> = Vec::new();
    for (side, _) in Vec::from_iter(doubted(identity, key)).into_iter().rev() {
        if found.last().is_none_or(|later| later.dot.actor != side.dot.actor) && counts(side) {
            found.push(side);
        }
    }
    found
}

/// Returns true if only missed deactivations of its user doubt a write. The user stays, disabled.
fn is_only_deactivated(identity: &dyn Merged, key: &Key, side: &Sibling<Meta>) -> bool {
    let mut doubters = identity.doubts().doubters(&key.to_bytes(), &side.dot);
    doubters.all(|it| consequences::deactivation(identity, it, Slot::of(key).entity).is_some())
}

/// Returns true for the head of a group that only doubted calls created.
fn is_new_group(identity: &dyn Merged, head: &Key) -> bool {
    head.id.kind() == Some(UniqueIdKind::Group)
        && sound(identity, head).all(|side| side.value.is_none())
        && valid(identity, head).iter().all(|side| side.value.is_some())
        && doubted(identity, head).all(|(side, _)| &*side.meta.call.action != "Undelete")
}

/// Returns true if any side of a slot may limit access.
fn limits(identity: &dyn Merged, key: &Key) -> bool {
    let mut sides = identity.slot(&key.to_bytes()).iter();
    sides.any(|side| access::limits(identity, key, side.value.as_deref()))
}

/// Returns true if the calls of valid callers leave a group or policy with a holder and a `Deny`.
/// In a new group or a policy, any author's `Deny` counts, because the holder's caller saw it.
fn still_denies(identity: &dyn Merged, head: &Key) -> bool {
    let remaining = |part: &Key| {
        let valid = Some(valid(identity, part)).filter(|sides| !sides.is_empty());
        let sides = valid.unwrap_or_else(|| sound(identity, part).collect());
        sides.into_iter().filter_map(|side| side.value.as_deref())
    };
    let is_group = head.id.kind() == Some(UniqueIdKind::Group);
    let is_shared = is_group || head.id.kind() == Some(UniqueIdKind::Policy);
    if !is_shared || !former::may_have(identity, (head.account, head.id), Effect::Deny) {
        return false;
    }
    let parts = ways::parts(identity, Slot::of(head).entity);
    let (own, links): (Vec<_>, Vec<_>) = parts.iter().partition(|part| part.id == head.id);
    let denies = |part: &&Key| {
        remaining(part).any(|it| access::limits(identity, part, Some(it)))
            || is_new_group(identity, head) && limits(identity, part)
    };
    (!is_group || own.iter().any(denies)) && links.iter().any(|it| remaining(it).next().is_some())
}
