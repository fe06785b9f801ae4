//! The slots in which a transaction declares its [facts](Fact).

use crdt::Write;
use model::{AccountId, Key, KeyRef, UniqueId};

use super::fact::Fact;
use crate::state::{entity::Entity, field::RELIED_ON};

/// Returns the key of the tombstone that declares a fact about an entity.
pub(crate) fn fact_key(account: AccountId, id: UniqueId, fact: Fact<'_>) -> Box<[u8]> {
    RELIED_ON.key_of(account, id, &fact.to_string())
}

/// The inverse of [`fact_key`].
pub(crate) fn fact_in(key: &[u8]) -> Option<(Entity, Fact<'_>)> {
    Key::tag_of(key).filter(|tag| *tag == RELIED_ON.tag())?;
    let KeyRef { account, id, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
    Some((Entity { account, id }, Fact::parse(qualifier)))
}

pub(crate) fn said(Entity { account, id }: Entity, fact: Fact<'_>) -> Write {
    Write { key: fact_key(account, id, fact), value: None }
}

/// Adds to sorted writes. Of two writes to one slot, the first stays.
pub(crate) fn add(writes: &mut Vec<Write>, qualifiers: Vec<Write>) {
    if !qualifiers.is_empty() {
        writes.extend(qualifiers);
        writes.sort_by(|one, other| one.key.cmp(&other.key));
        // A command that runs others repeats their qualifiers.
        writes.dedup_by(|one, other| one.key == other.key);
    }
}
