//! Describes and resolves the conflicts of a profile, whose values can span two slots.
//!
//! **Invariants.** After a resolution, the entity has the value that the chosen side showed.

use model::{Key, UniqueIdKind};
use wire::{Message as _, v1};

use super::{Identifier, combined, put_identifier, remove_attribute};
use crate::{
    Reader,
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{DIRECTORY_ATTRIBUTE, DIRECTORY_PROFILE},
    },
};

/// Returns true for a slot of identifiers whose conflict refuses no token.
pub(crate) fn withholds_nothing(identity: &dyn Reader, key: &Key) -> bool {
    let entity = Entity { account: key.account, id: key.id };
    let is_open = |it: Identifier| {
        key.id.kind() == Some(UniqueIdKind::User) && it.texts(identity, entity).len() > 1
    };
    if key.field.tag != DIRECTORY_PROFILE.tag() {
        return identifier(key).is_some_and(|it| !is_open(it));
    }
    let combined = combined(identity, entity);
    !Identifier::ALL.into_iter().any(|it| it.texts_in(&combined).len() > 1 && is_open(it))
}

/// Describes a side of the combined profile, with the identifiers that have replaced its own.
pub(crate) fn side_in_words(identity: &dyn Reader, entity: Entity, bytes: &[u8]) -> Option<String> {
    let profile = v1::DirectoryProfile::decode(bytes).ok()?;
    let [external_id, name] = Identifier::ALL.map(|it| {
        let (old, mut newer) = (it.of(&profile), it.sides(identity, entity).into_iter().flatten());
        newer.find(|new| new.replaces.contains(old)).map_or_else(|| old.clone(), |new| new.text)
    });
    Some([external_id, name, profile.attributes].join(" "))
}

/// Adds the writes that make a choice take effect. It ignores the slots of other fields.
pub(crate) fn complete_choice(
    identity: &dyn Reader,
    writes: &mut Writes,
    key: &Key,
    chosen: Option<&[u8]>,
) {
    let entity = Entity { account: key.account, id: key.id };
    match chosen {
        Some(bytes) if key.field.tag == DIRECTORY_PROFILE.tag() => {
            let profile = v1::DirectoryProfile::decode(bytes).unwrap_or_default();
            for identifier in Identifier::ALL {
                let newer =
                    Vec::from_iter(identifier.sides(identity, entity).into_iter().flatten());
                // A call that saw the chosen text and replaced it stays in force.
                let is_replaced =
                    newer.iter().any(|it| it.replaces.contains(identifier.of(&profile)));
                if !newer.is_empty() && !is_replaced {
                    writes.remove_of(identifier.field(), entity.id, "");
                }
            }
        }
        // Unless a side is the older value, a removal must keep that value hidden.
        None if identity.slot(&key.to_bytes()).iter().all(|side| side.value.is_some()) => {
            if let Some(identifier) = identifier(key) {
                put_identifier(writes, identity, entity, identifier, "");
            } else if key.field.tag == DIRECTORY_ATTRIBUTE.tag() {
                remove_attribute(writes, identity, entity, &key.field.qualifier);
            }
        }
        Some(_) | None => {}
    }
}

fn identifier(key: &Key) -> Option<Identifier> {
    Identifier::ALL.into_iter().find(|it| it.field().tag() == key.field.tag)
}
