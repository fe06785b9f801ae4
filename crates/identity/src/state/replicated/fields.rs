//! Reads the fields of entities.
//!
//! **Invariants.** Each read applies the slot's view, and leaves a trace in the running command's
//! footprint.

use std::{borrow::Cow, sync::Arc};

use crdt::Sibling;
use model::{Key, KeyRef};
use wire::{Message, transaction::Meta, v1};

use super::Identity;
use crate::{
    Read,
    merge::footprint::{note_field_read, note_read},
    state::{
        entity::Entity,
        field::Field,
        index::Sides,
        read::{read, short_text},
    },
};

impl Identity {
    /// The sides of a slot, as they are to be read.
    pub(crate) fn slot(&self, key: &[u8]) -> &[Sibling<Meta>] {
        note_read(key);
        self.doubts.view(key).map_or_else(|| self.state.get(key), Vec::as_slice)
    }

    /// All slots whose key begins with `prefix`, as they are to be read, in order.
    pub(crate) fn slots(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<Meta>])> {
        self.state.range(prefix).map(|(key, siblings)| {
            note_read(&key);
            let siblings = self.doubts.view(&key).map_or(siblings, Vec::as_slice);
            (key, siblings)
        })
    }

    /// Returns the slots of an entity's field that may have a value, in order. Unless one of them
    /// has a view, it does not visit the tombstones, of which an outage can leave very many.
    pub(crate) fn present(
        &self,
        Entity { account, id }: Entity,
        tag: u16,
    ) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<Meta>])> {
        let prefix = Key::fixed_part(account, id, tag);
        note_field_read(&prefix);
        let has_view = self.doubts.has_view_under(&prefix);
        let stored = (!has_view).then(|| self.state.present(&prefix));
        let viewed = has_view.then(|| Vec::from_iter(self.slots(&prefix))).into_iter().flatten();
        let viewed = viewed.filter(|(_, sides)| sides.iter().any(|side| side.value.is_some()));
        stored.into_iter().flatten().chain(viewed)
    }

    /// A field of an entity.
    pub(crate) fn read<M: Message + Default>(&self, field: &Field<M>, entity: Entity) -> Read<M> {
        read(self.slot(&field.key_array(entity)))
    }

    /// Returns each text that a field may have, in the order of [`Read::may`].
    pub(crate) fn texts(
        &self,
        field: &Field<v1::Text>,
        entity: Entity,
    ) -> impl Iterator<Item = Cow<'_, str>> + Clone {
        let sides = self.slot(&field.key_array(entity));
        let only = short_text(sides);
        let decoded: Vec<_> = match only {
            Some(_) => Vec::new(),
            None => read::<v1::Text, _>(sides).may().map(|it| it.text.clone().into()).collect(),
        };
        only.map(Cow::Borrowed).into_iter().chain(decoded)
    }

    /// One of an entity's fields that have a qualifier.
    pub(crate) fn read_of<M: Message + Default>(
        &self,
        field: &Field<M>,
        Entity { account, id }: Entity,
        qualifier: &str,
    ) -> Read<M> {
        read(self.slot(&field.key_of(account, id, qualifier)))
    }

    /// All of an entity's fields with this tag that may have a value, by qualifier.
    pub(crate) fn read_all<M: Message + Default>(
        &self,
        field: &Field<M>,
        entity: Entity,
    ) -> Vec<(Box<str>, Read<M>)> {
        self.present(entity, field.tag())
            .filter_map(|(key, siblings)| {
                let qualifier = KeyRef::from_bytes(&key).ok()?.qualifier.into();
                Some((qualifier, read(siblings)))
            })
            .collect()
    }

    /// The qualifiers of all an entity's fields with this tag that were ever written, removed ones
    /// included.
    pub(crate) fn qualifiers_ever<M>(
        &self,
        field: &Field<M>,
        Entity { account, id }: Entity,
    ) -> Vec<Box<str>> {
        self.slots(&Key::field_prefix(account, id, field.tag()))
            .filter_map(|(key, _)| Some(Key::from_bytes(&key).ok()?.field.qualifier))
            .collect()
    }

    /// All sides of a document, parsed.
    pub(crate) fn document(
        &self,
        field: &Field<wire::v1::Document>,
        Entity { account, id }: Entity,
        qualifier: &str,
    ) -> &[Option<Arc<crate::state::index::StoredDocument>>] {
        let key = field.key_of(account, id, qualifier);
        note_read(&key);
        self.index.document(&key)
    }

    /// All of an entity's documents with this tag that may exist, with their qualifiers.
    pub(crate) fn documents(
        &self,
        field: &Field<wire::v1::Document>,
        entity: Entity,
    ) -> Vec<(Box<str>, Sides)> {
        self.present(entity, field.tag())
            .filter_map(|(key, _)| Some(Key::from_bytes(&key).ok()?.field.qualifier))
            .map(|qualifier| {
                let sides = self.document(field, entity, &qualifier).to_vec();
                (qualifier, sides)
            })
            .filter(|(_, sides)| !sides.is_empty())
            .collect()
    }
}
