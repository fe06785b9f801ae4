//! Reads the values that a directory keeps for a user or group.
//!
//! The external id, the directory's name and each attribute have a slot of their own. The data of
//! earlier releases holds them all in one slot, the *combined profile*.
//! `docs/design/upgrades.md` explains how the two forms merge.
//!
//! **Invariants.** A value without a slot of its own is that of the combined profile. An
//! identifier hides only those values of the combined profile that its writer saw.

mod choice;

use std::collections::BTreeMap;

use crdt::Sibling;
use model::{Key, KeyRef};
use serde_json::{Map, Value};
use wire::{Message, transaction::Meta, v1};

pub(crate) use self::choice::{complete_choice, side_in_words, withholds_nothing};
use super::names::is_current;
use crate::{
    Reader,
    call::writes::Writes,
    state::{
        entity::Entity,
        field::{
            DIRECTORY_ATTRIBUTE, DIRECTORY_NAME, DIRECTORY_PROFILE, EXTERNAL_ID, Field,
            readings::{Possible, Reading as _},
        },
    },
};

/// A value by which a JWT or a proxy's header names a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Identifier {
    ExternalId,
    /// The name in the directory, if it differs from the IAM name.
    Name,
}

impl Identifier {
    pub(crate) const ALL: [Self; 2] = [Self::ExternalId, Self::Name];

    /// Returns each text that the identifier may have. An empty one means that it has none.
    pub(crate) fn texts(self, identity: &dyn Reader, entity: Entity) -> Vec<String> {
        let (combined, mut texts) = (combined(identity, entity), Vec::new());
        for side in self.sides(identity, entity) {
            let Some(v1::DirectoryIdentifier { text, replaces }) = side else {
                texts.extend(self.texts_in(&combined));
                continue;
            };
            texts.push(text);
            let older = combined.iter().flatten().map(|profile| self.of(profile));
            texts.extend(older.filter(|old| !replaces.contains(old)).cloned());
        }
        distinct(texts)
    }

    pub(crate) fn field(self) -> &'static Field<v1::DirectoryIdentifier> {
        match self {
            Self::ExternalId => &EXTERNAL_ID,
            Self::Name => &DIRECTORY_NAME,
        }
    }

    pub(crate) fn sides(
        self,
        identity: &dyn Reader,
        entity: Entity,
    ) -> Vec<Option<v1::DirectoryIdentifier>> {
        sides(identity, &self.field().key(entity.account, entity.id))
    }

    fn of(self, profile: &v1::DirectoryProfile) -> &String {
        match self {
            Self::ExternalId => &profile.external_id,
            Self::Name => &profile.display_name,
        }
    }

    /// Returns its distinct texts in the sides of a combined profile.
    pub(crate) fn texts_in(self, combined: &[Option<v1::DirectoryProfile>]) -> Vec<String> {
        let text =
            |side: &Option<_>| side.as_ref().map_or_else(String::new, |it| self.of(it).clone());
        distinct(combined.iter().map(text).collect())
    }
}

/// Returns the profile to show. Of concurrent values, it prefers one that is not doubted.
pub(crate) fn shown(identity: &dyn Reader, entity: Entity) -> v1::DirectoryProfile {
    let first = |it: Identifier| it.texts(identity, entity).into_iter().find(|it| !it.is_empty());
    let shown =
        |(name, values): (_, Vec<Option<_>>)| Some((name, values.into_iter().flatten().next()?));
    let name = current_name(identity, entity, &identity.face(entity).name);
    v1::DirectoryProfile {
        external_id: first(Identifier::ExternalId).unwrap_or_default(),
        display_name: name.or_else(|| first(Identifier::Name)).unwrap_or_default(),
        attributes: to_text(attributes(identity, entity).into_iter().filter_map(shown).collect()),
    }
}

/// Returns the name in the directory that belongs to this IAM name of the entity.
pub(super) fn current_name(
    identity: &dyn Reader,
    entity: Entity,
    iam_name: &str,
) -> Option<String> {
    let mut names = Identifier::Name.texts(identity, entity).into_iter();
    names.find(|name| is_current(entity, name, iam_name))
}

/// Returns each value that each attribute may have. `None` is its absence.
pub(crate) fn attributes(
    identity: &dyn Reader,
    entity: Entity,
) -> BTreeMap<String, Vec<Option<Value>>> {
    let combined = combined_attributes(identity, entity);
    let older = |name: &str| combined.iter().map(|it| it.get(name).cloned()).collect::<Vec<_>>();
    let names = combined.iter().flat_map(Map::keys);
    let mut all: BTreeMap<_, _> = names.map(|name| (name.clone(), older(name))).collect();
    let prefix = Key::field_prefix(entity.account, entity.id, DIRECTORY_ATTRIBUTE.tag());
    for (key, _) in identity.slots(&prefix) {
        let Ok(KeyRef { qualifier: name, .. }) = KeyRef::from_bytes(&key) else { continue };
        let values = sides::<v1::Text>(identity, &key).into_iter().flat_map(|side| match side {
            Some(json) => vec![serde_json::from_str(&json.text).ok()],
            None => older(name),
        });
        all.insert(name.to_owned(), values.collect());
    }
    all
}

pub(crate) fn combined(identity: &dyn Reader, entity: Entity) -> Vec<Option<v1::DirectoryProfile>> {
    sides(identity, &DIRECTORY_PROFILE.key(entity.account, entity.id))
}

pub(crate) fn combined_attributes(
    identity: &dyn Reader,
    entity: Entity,
) -> Vec<Map<String, Value>> {
    let sides = combined(identity, entity).into_iter();
    sides.map(|side| from_text(&side.unwrap_or_default().attributes)).collect()
}

/// Reads the [`ranked`] sides of a slot.
fn sides<M: Message + Default>(identity: &dyn Reader, key: &[u8]) -> Vec<Option<M>> {
    match identity.slot(key) {
        sides @ ([] | [_]) => Possible::narrow(sides),
        _ => Possible::narrow(&Vec::from_iter(ranked(identity, key).into_iter().cloned())),
    }
}

/// Returns the sides of a slot: first those that are not doubted, and values before removals.
pub(crate) fn ranked<'a>(identity: &'a dyn Reader, key: &[u8]) -> Vec<&'a Sibling<Meta>> {
    let mut sides: Vec<_> = identity.slot(key).iter().collect();
    sides.sort_by_key(|side| {
        (identity.doubts().doubter(key, &side.dot).is_some(), side.value.is_none())
    });
    sides
}

fn distinct(texts: Vec<String>) -> Vec<String> {
    let mut distinct = Vec::with_capacity(texts.len());
    for text in texts {
        if !distinct.contains(&text) {
            distinct.push(text);
        }
    }
    distinct
}

pub(crate) fn from_text(attributes: &str) -> Map<String, Value> {
    serde_json::from_str(attributes).unwrap_or_default()
}

fn to_text(attributes: Map<String, Value>) -> String {
    if attributes.is_empty() { String::new() } else { Value::Object(attributes).to_string() }
}

/// Sets an identifier, and hides its texts in the combined profile.
pub(crate) fn put_identifier(
    writes: &mut Writes,
    identity: &dyn Reader,
    entity: Entity,
    identifier: Identifier,
    text: &str,
) {
    let mut replaces = identifier.texts_in(&combined(identity, entity));
    if text.is_empty() && replaces == [""] {
        return writes.remove_of(identifier.field(), entity.id, "");
    }
    // Equal concurrent calls must write equal bytes.
    replaces.sort();
    let value = v1::DirectoryIdentifier { text: text.to_owned(), replaces };
    writes.put(identifier.field(), entity.id, &value);
}

/// Removes an attribute. A tombstone would uncover its value in the combined profile.
pub(crate) fn remove_attribute(
    writes: &mut Writes,
    identity: &dyn Reader,
    entity: Entity,
    name: &str,
) {
    if combined_attributes(identity, entity).iter().any(|side| side.contains_key(name)) {
        writes.put_of(&DIRECTORY_ATTRIBUTE, entity.id, name, &v1::Text::default());
    } else {
        writes.remove_of(&DIRECTORY_ATTRIBUTE, entity.id, name);
    }
}
