//! Finds the calls that a deletion or an undelete had not seen.
//!
//! Such a call names the entity by its old id or its name, so it reaches no slot of the new one.
//!
//! **Invariants.** Only an undelete and a decision read the results, so they are no merge rules.
//! They are the same before and after garbage collection.

use std::{collections::BTreeSet, rc::Rc};

use crdt::{Dot, Sibling};
use model::{Key, UniqueId};
use wire::{transaction::Meta, v1::BinCause};

use super::{
    entries::{Bin, Entry},
    parts::slot,
    record::KINDS,
};
use crate::{
    Merged,
    merge::{doubt::SlotWrite, revocations::access},
    state::{
        field::{self, Access, USER_DISABLED},
        index::bin_topics::Topic,
    },
};

/// A doubted step of an undelete.
pub(crate) struct DoubtedStep<'a> {
    bin: Bin<'a>,
    entry: Rc<Entry>,
    /// The entity whose slots the step wrote.
    holder: UniqueId,
}

/// The writes that a garbage collection drops, and that an undelete would have restored.
#[derive(Default)]
pub(crate) struct DroppedWrites(Vec<(Key, Sibling<Meta>)>);

impl<'a> DoubtedStep<'a> {
    /// Returns the doubted step that wrote a slot.
    pub(crate) fn of(identity: &'a dyn Merged, key: &Key) -> Option<Self> {
        let (bin, bytes) = (Bin::new(identity, key.account), key.to_bytes());
        let step = identity.slot(&bytes).iter().find(|side| {
            &*side.meta.call.action == "Undelete"
                && identity.doubts().doubter(&bytes, &side.dot).is_some()
        });
        let dot = step?.dot;
        let links = bin.ancestry(key.id).flat_map(|id| bin.entries(Topic::Holder, id.as_str()));
        let mut entries = bin.entries(Topic::Successor, key.id.as_str()).into_iter().chain(links);
        Some(Self { bin, entry: entries.find(|it| it.dot == dot)?, holder: key.id })
    }

    /// Returns true if a concurrent call removed a part, and the part may allow. Only a call that
    /// is not doubted can lift a restriction with it.
    pub(crate) fn is_revoked(&self, key: &Key, value: &[u8]) -> bool {
        let (identity, value) = (self.bin.identity, Some(value));
        let row = field::rules(key.field.tag);
        if !row.is_bin_part() || !access::allows(identity, key, value) {
            return false;
        }
        let record = self.bin.revocations(self.holder);
        record.unseen((row.tag, &key.field.qualifier), &self.entry).iter().any(|it| {
            self.races(&it.entry)
                && !it.entry.is_deletion()
                && !((it.entry.is_doubted || it.is_of_namesake)
                    && access::limits(identity, key, value))
        })
    }

    /// Returns the qualifiers of the statuses for the calls that disabled or deleted the user.
    pub(crate) fn deactivations(&self) -> BTreeSet<Box<str>> {
        let calls = self.bin.revocations(self.holder).deactivations(&self.entry).into_iter();
        let calls = calls.filter(|(it, _)| self.races(&it.entry)).map(|(_, by)| Box::from(by));
        let statuses = self.unseen_writes().filter(|key| key.field.tag == USER_DISABLED.tag());
        calls.chain(statuses.map(|key| Box::from(&*key.field.qualifier))).collect()
    }

    /// Returns true if a call changed the deleted entity, and no decision has moved that change.
    pub(crate) fn loses_change(&self) -> bool {
        let identity = self.bin.identity;
        self.unseen_writes().filter(|key| key.field.tag != USER_DISABLED.tag()).any(|old| {
            let new = Key { id: self.holder, ..old }.to_bytes();
            let mut sides = identity.state().get(&new).iter();
            !sides.any(|side| {
                side.value.is_some() && identity.doubts().doubter(&new, &side.dot).is_none()
            })
        })
    }

    /// Returns the slots of the deleted entity with a write that the step had not seen either.
    fn unseen_writes(&self) -> impl Iterator<Item = Key> {
        let raced = self.entry.stored.entity.parse().into_iter().flat_map(|id| self.bin.raced(id));
        raced.filter(|(_, dot)| !self.entry.has_seen(dot)).map(|(key, _)| key)
    }

    fn races(&self, unseen: &Entry) -> bool {
        unseen.stored.cause() != BinCause::Undelete && !unseen.follows(&self.entry)
    }
}

impl DroppedWrites {
    pub(crate) fn note(&mut self, key: &[u8], sides: &[Sibling<Meta>]) {
        for side in sides.iter().filter(|side| side.value.is_some()) {
            let key = Key::from_bytes(key).ok().filter(bears_on_access);
            self.0.extend(key.map(|key| (key, side.clone())));
        }
    }

    /// Returns those that raced the deletion of their entity, each with the deletion's entry.
    pub(crate) fn raced(self, identity: &dyn Merged) -> Vec<(SlotWrite, UniqueId)> {
        let mut found = Vec::new();
        for own in self.0.chunk_by(|one, other| one.0.id == other.0.id) {
            let Some((Key { account, id, .. }, _)) = own.first() else { continue };
            let bin = Bin::new(identity, *account);
            let Some(deletion) = bin.deletion(*id) else { continue };
            for (key, side) in own.iter().filter(|(key, side)| bin.is_raced(&deletion, key, side)) {
                found.push(((key.to_bytes(), (side.dot.actor, side.dot.counter)), deletion.id));
            }
        }
        found
    }
}

impl Bin<'_> {
    /// Returns the writes to a deleted entity that its deletion had not seen. A new tag or status
    /// opens no conflict with a deletion.
    pub(crate) fn raced(self, id: UniqueId) -> Vec<(Key, Dot)> {
        let identity = self.identity;
        let Some(deletion) = self.deletion(id) else { return Vec::new() };
        let (prefix, mut found) = (Key::entity_prefix(self.account, id), Vec::new());
        for (key, sides) in identity.state().range(&prefix) {
            let Some(key) = Key::from_bytes(&key).ok().filter(bears_on_access) else { continue };
            let raced = sides.iter().filter(|side| self.is_raced(&deletion, &key, side));
            found.extend(raced.map(|side| (key.clone(), side.dot)));
        }
        let dropped = identity.doubts().binned_under(&prefix);
        let dropped = dropped.filter(|(_, dot)| !deletion.has_seen(dot));
        found.extend(dropped.filter_map(|(key, dot)| Some((Key::from_bytes(key).ok()?, dot))));
        // A second deletion, or a decision for this one, has removed such a write since.
        let later = self.removals([id.to_string()]).into_iter();
        for (part, entry) in later.filter(|(_, entry)| !deletion.follows(entry)) {
            let Ok(tag) = part.tag.try_into() else { continue };
            let key = Key::new(self.account, id, tag, &part.qualifier);
            let is_new = |value: &Vec<u8>| !self.is_recorded(&deletion, &key, value);
            if !field::rules(tag).is_bin_part()
                && bears_on_access(&key)
                && part.value.as_ref().is_some_and(is_new)
            {
                found.push((key, entry.dot));
            }
        }
        found
    }

    fn is_raced(self, deletion: &Entry, key: &Key, side: &Sibling<Meta>) -> bool {
        side.dot != deletion.dot
            && !deletion.has_seen(&side.dot)
            && side.value.as_ref().is_some_and(|value| !self.is_recorded(deletion, key, value))
    }

    fn is_recorded(self, deletion: &Entry, key: &Key, value: &[u8]) -> bool {
        self.removals([key.id.to_string()]).iter().any(|(part, entry)| {
            entry.dot == deletion.dot
                && slot(part) == (key.field.tag.into(), &*key.field.qualifier)
                && part.value.as_deref() == Some(value)
        })
    }
}

/// Returns true for a slot that the bin records, and whose value can change any access.
pub(crate) fn bears_on_access(key: &Key) -> bool {
    let row = field::rules(key.field.tag);
    row.undelete != field::Undelete::Lost
        && row.access != Access::Neutral
        && key.id.kind().is_some_and(|kind| KINDS.contains(&kind))
}
