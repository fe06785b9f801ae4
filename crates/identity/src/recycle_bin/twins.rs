//! Joins an undeleted entity with its former self, while a concurrent call keeps that in conflict.
//!
//! A node that lacks a deletion changes the old id, and the undelete gives a new one. The two
//! entities are then *twins*. While a group or policy is in conflict, the former holders of its
//! name are its twins too.
//!
//! **Invariants.** A link to either twin brings the `Deny` statements of both. A decision that
//! deletes the old twin moves its restrictions to the new one.

use std::collections::BTreeSet;

use crdt::Value;
use model::{Key, UniqueId, UniqueIdKind};

use super::{entries::Bin, namesakes::FormerHolder};
use crate::{
    Merged,
    iam::policy::aws::AwsPolicy,
    merge::revocations::access,
    state::{entity::Entity, field, index::bin_topics::Topic},
};

/// Returns the twins of an entity. One that is in no conflict has none.
pub(crate) fn of(identity: &dyn Merged, entity: Entity) -> Vec<Entity> {
    let bin = Bin::new(identity, entity.account);
    if !identity.index().has_conflicts() || identity.can_act(entity) {
        return Vec::new();
    }
    let former = former_holders(bin, entity).into_iter().map(|(id, _)| id);
    let all = bin.ancestry(entity.id).chain(bin.lineage(entity.id)).chain(former);
    let all = BTreeSet::from_iter(all).into_iter().map(|id| bin.entity(id));
    all.filter(|other| *other != entity && identity.may_exist(*other)).collect()
}

/// Maps the slot for the existence of an old twin to that of the new one.
pub(crate) fn newer_head(identity: &dyn Merged, key: &Key) -> Option<Key> {
    (key.field.tag == field::HEAD.tag()).then_some(())?;
    identity.state().get(&key.to_bytes()).iter().find(|side| side.value.is_none())?;
    let bin = Bin::new(identity, key.account);
    let id = bin.latest(key.id);
    (id != key.id && identity.may_exist(bin.entity(id))).then(|| Key { id, ..key.clone() })
}

/// Returns the ids that a copy of the state needs to find an entity's twins.
pub(crate) fn with_entries(identity: &dyn Merged, entity: Entity) -> Vec<UniqueId> {
    let (bin, twins) = (Bin::new(identity, entity.account), of(identity, entity));
    let ids = twins.iter().flat_map(|twin| bin.ancestry(bin.latest(twin.id)));
    let entries = ids.flat_map(|id| bin.entries(Topic::Successor, id.as_str())).map(|it| it.id);
    let losses = former_holders(bin, entity).into_iter().map(|(_, loss)| loss.id);
    entries
        .chain(losses.filter(|_| !twins.is_empty()))
        .chain(twins.iter().map(|twin| twin.id))
        .collect()
}

/// Only groups and policies give their `Deny` statements to others.
fn former_holders(bin: Bin<'_>, entity: Entity) -> Vec<FormerHolder> {
    let is_shared = matches!(entity.id.kind(), Some(UniqueIdKind::Group | UniqueIdKind::Policy));
    if is_shared && bin.identity.may_exist(entity) && !bin.identity.can_act(entity) {
        bin.former_holders(entity.id)
    } else {
        Vec::new()
    }
}

/// Returns the new twin's write for a slot of the old one, if it would otherwise have more access.
pub(crate) fn inherit(identity: &dyn Merged, key: &Key) -> Option<(Key, Value)> {
    let (bin, row) = (Bin::new(identity, key.account), field::rules(key.field.tag));
    (row.undelete != field::Undelete::Lost).then_some(())?;
    let target =
        key.field.qualifier.parse().ok().filter(|_| row.is_link()).map(|id| bin.latest(id));
    let qualifier = target.as_ref().map_or(&*key.field.qualifier, UniqueId::as_str);
    let new = Key::new(key.account, bin.latest(key.id), row.tag, qualifier);
    let exists = |id| AwsPolicy::of(id).is_some() || identity.may_exist(bin.entity(id));
    (new != *key && exists(new.id) && target.is_none_or(exists)).then_some(())?;
    let (old, present) = (key.to_bytes(), identity.state().get(&new.to_bytes()));
    let sound = identity
        .state()
        .get(&old)
        .iter()
        .filter(|it| identity.doubts().doubter(&old, &it.dot).is_none());
    let value = sound.filter_map(|side| side.value.as_ref()).next_back()?;
    // A later change of the new twin stays. Enabling it is only the end of an undelete.
    let is_untouched = row.tag == field::USER_DISABLED.tag()
        || present.iter().all(|side| &*side.meta.call.action == "Undelete");
    let present = present.first().and_then(|side| side.value.as_deref());
    let is_version = row.kind == field::Kind::Version && present.is_none();
    (is_untouched && (is_version || access::widens(identity, key, [Some(value), present])))
        .then(|| (new, value.clone()))
}
