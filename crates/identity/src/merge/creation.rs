//! Confirms a doubted creation, or undoes a doubted deletion, so that its entity or credential
//! counts.
//!
//! **Invariants.** A confirmation never undoes a deletion that is beyond doubt, and never chooses
//! between two values. Policies, tags, boundaries and credentials of a confirmed entity stay in
//! conflict, because each needs its own permission.

use std::collections::BTreeMap;

use crdt::{Sibling, Value};
use model::Key;
use wire::transaction::Meta;

use crate::{
    Merged,
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{self, HEAD, NAME},
    },
};

/// Returns true if only doubted writes stand between a slot and a value.
pub(crate) fn may_stay(identity: &dyn Merged, key: &[u8]) -> bool {
    is_doubted(identity, key) || is_deletion_doubted(identity, key)
}

/// Returns true if the field makes an entity or a credential exist.
pub(crate) fn is_whole(tag: u16) -> bool {
    matches!(field::rules(tag).creation, field::Creation::Creates(_))
}

/// Returns the slots that may make the owner of a slot exist: its credential, then its entity.
pub(crate) fn wholes(key: &Key) -> impl Iterator<Item = Key> {
    let of_part = field::tags(|whole| field::rules(key.field.tag).comes_with(whole));
    let of_part = of_part.map(|whole| Key::new(key.account, key.id, whole, &key.field.qualifier));
    of_part.chain([Key::new(key.account, key.id, HEAD.tag(), "")]).filter(move |whole| whole != key)
}

/// Returns true if one of these resolutions confirms a part together with its whole.
pub(crate) fn comes_with_whole(
    identity: &dyn Merged,
    part: &Key,
    results: &BTreeMap<Key, Option<Value>>,
) -> bool {
    let mut kept = wholes(part).filter(|whole| matches!(results.get(whole), Some(Some(_))));
    kept.any(|whole| confirmed_with(identity, &whole).any(|(key, _)| key == *part))
}

/// Writes the parts that count again when a slot gets its value.
pub(crate) fn confirm(identity: &dyn Merged, writes: &mut Writes, key: &Key) {
    for (part, value) in confirmed_with(identity, key) {
        writes.put_bytes(&part, Some(value.clone()));
    }
    let is_restored = is_deletion_doubted(identity, &key.to_bytes());
    // A successor may have won the name after the deletion. Only a new claim ends that quarantine.
    let entity = Entity { account: key.account, id: key.id };
    if is_restored && key.field.tag == HEAD.tag() && identity.has_rival(entity) {
        writes.reassert_of(identity, &NAME, key.id, "");
    }
}

/// Returns the parts of a slot that have one value, and that the same doubt withholds.
fn confirmed_with<'a>(
    identity: &'a dyn Merged,
    key: &Key,
) -> impl Iterator<Item = (Key, &'a Value)> {
    let is_restored = is_deletion_doubted(identity, &key.to_bytes());
    let is_open = if is_restored { is_deletion_doubted } else { is_doubted };
    let parts = field::tags(|part| part.comes_with(field::rules(key.field.tag)));
    parts.filter_map(move |tag| {
        let part = Key::new(key.account, key.id, tag, &key.field.qualifier);
        let bytes = part.to_bytes();
        let mut values = identity.slot(&bytes).iter().filter_map(|side| side.value.as_ref());
        let first = values.next()?;
        (values.all(|value| value == first) && is_open(identity, &bytes)).then_some((part, first))
    })
}

/// Returns true if a slot may be empty only because every write to it is doubted.
pub(crate) fn is_doubted(identity: &dyn Merged, key: &[u8]) -> bool {
    identity.slot(key).iter().any(|side| side.value.is_none())
        && identity.state().get(key).iter().all(|side| side.value.is_some())
}

/// Returns true if a slot has a value that is beyond doubt, and each of its removals is doubted.
fn is_deletion_doubted(identity: &dyn Merged, key: &[u8]) -> bool {
    let is_sound = |side: &&Sibling<Meta>| identity.doubts().doubter(key, &side.dot).is_none();
    let sides = identity.slot(key);
    // INVARIANT: a view without a sound value can hide a sound removal, so one must be there.
    let mut sound = sides.iter().filter(is_sound).peekable();
    sound.peek().is_some()
        && sound.all(|side| side.value.is_some())
        && sides.iter().any(|side| side.value.is_none())
}
