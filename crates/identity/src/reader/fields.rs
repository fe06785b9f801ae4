//! Reads the fields of entities.
//!
//! **Invariants.** Each read applies the slot's view, and leaves a trace in the running command's
//! footprint.

use std::{borrow::Cow, sync::Arc};

use crdt::Sibling;
use model::{Key, KeyRef};
use wire::{Message, transaction::Meta, v1};

use super::Parts;
use crate::{
    Read, Reader,
    state::{
        changes::ChangePosition,
        entity::Entity,
        field::{Field, Narrowed, readings::Reading},
        index::Sides,
        read::{read, short_text},
    },
};

impl dyn Reader + '_ {
    /// Returns a slot's siblings, through its view if it has one.
    pub(crate) fn slot(&self, key: &[u8]) -> &[Sibling<Meta>] {
        let Parts { contents, doubts, trace } = self.parts();
        if let Some(trace) = trace {
            trace.note_read(key);
        }
        doubts.view(key).unwrap_or_else(|| contents.state.get(key))
    }

    /// [`Self::slot`] for each key that begins with `prefix`, in order.
    pub(crate) fn slots(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<Meta>])> {
        self.state().range(prefix).map(|(key, siblings)| {
            self.note_read(&key);
            let siblings = self.doubts().view(&key).unwrap_or(siblings);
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
        if let Some(trace) = self.parts().trace {
            trace.note_field_read(&prefix);
        }
        let has_view = self.doubts().has_view_under(&prefix);
        let stored = (!has_view).then(|| self.state().present(&prefix));
        let viewed = has_view.then(|| Vec::from_iter(self.slots(&prefix))).into_iter().flatten();
        let viewed = viewed.filter(|(_, sides)| sides.iter().any(|side| side.value.is_some()));
        stored.into_iter().flatten().chain(viewed)
    }

    /// Returns the value of an entity's field on which a decision may rely.
    pub(crate) fn narrow<M, R: Reading<M>>(
        &self,
        field: &Narrowed<M, R>,
        entity: Entity,
    ) -> R::Value {
        field.narrow(self.slot(&field.key_array(entity)))
    }

    /// [`Self::narrow`] for a field that has a qualifier.
    pub(crate) fn narrow_of<M, R: Reading<M>>(
        &self,
        field: &Narrowed<M, R>,
        Entity { account, id }: Entity,
        qualifier: &str,
    ) -> R::Value {
        field.narrow(self.slot(&field.key_of(account, id, qualifier)))
    }

    /// [`Self::narrow`] for each slot of the field that may have a value, by qualifier.
    pub(crate) fn narrow_all<M, R: Reading<M>>(
        &self,
        field: &Narrowed<M, R>,
        entity: Entity,
    ) -> Vec<(Box<str>, R::Value)> {
        self.each(entity, field.tag(), R::narrow)
    }

    /// Returns all siblings of an entity's field, for a listing or an edit.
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

    /// [`Self::read`] for a field that has a qualifier.
    pub(crate) fn read_of<M: Message + Default>(
        &self,
        field: &Field<M>,
        Entity { account, id }: Entity,
        qualifier: &str,
    ) -> Read<M> {
        read(self.slot(&field.key_of(account, id, qualifier)))
    }

    /// [`Self::read`] for each slot of the field that may have a value, by qualifier.
    pub(crate) fn read_all<M: Message + Default>(
        &self,
        field: &Field<M>,
        entity: Entity,
    ) -> Vec<(Box<str>, Read<M>)> {
        self.each(entity, field.tag(), read)
    }

    fn each<T>(
        &self,
        entity: Entity,
        tag: u16,
        read: impl Fn(&[Sibling<Meta>]) -> T,
    ) -> Vec<(Box<str>, T)> {
        self.present(entity, tag)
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
        field: &Field<v1::Document>,
        Entity { account, id }: Entity,
        qualifier: &str,
    ) -> &[Option<Arc<crate::state::index::StoredDocument>>] {
        let key = field.key_of(account, id, qualifier);
        self.note_read(&key);
        self.index().document(&key)
    }

    /// All of an entity's documents with this tag that may exist, with their qualifiers.
    pub(crate) fn documents(
        &self,
        field: &Field<v1::Document>,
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

impl dyn Reader + '_ {
    /// Returns the current position.
    pub fn change_position(&self) -> ChangePosition {
        ChangePosition(self.changes().now)
    }

    /// Returns true if nothing but users, roles and access keys has changed after `position`. Each
    /// [`crate::Profile`] and [`crate::ValidCaller`] tells whether such a change affects it.
    pub fn only_principals_changed(&self, ChangePosition(moment): ChangePosition) -> bool {
        moment >= self.changes().since.max(self.changes().last_shared)
    }
}
