//! The fields of entities. Each has one row in [`table`], which answers every question that the
//! other modules ask about its tag. `docs/design/fields.md` lists their narrow readings.
//!
//! **Invariants.** No other module keeps a list of tags.
//!
//! **Must not know:** the calls that write a field.

pub(crate) mod readings;
mod rules;
pub(crate) mod secrets;
mod table;
#[cfg(test)]
mod tests;

use std::{marker::PhantomData, ops::Deref, sync::LazyLock};

use crdt::Sibling;
use model::{AccountId, Key, KeyRef, UniqueId};
use wire::{transaction::Meta, v1};

use self::readings::Reading;
pub(crate) use self::{rules::*, table::*};
use super::entity::Entity;

/// The data format that this version supports. It grows by one with each release that adds fields
/// or changes how they are read.
pub const FEATURE_LEVEL: u32 = 6;

/// The fields added after the floor, each with the level that introduced it.
static SINCE: LazyLock<Vec<(u16, u32)>> = LazyLock::new(|| {
    rows().filter(|row| row.since > Features::FLOOR).map(|row| (row.tag, row.since)).collect()
});

/// What a version knows of fields. The default is this version; a simulator of upgrades has others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Features {
    /// Its feature level.
    pub level: u32,
    /// The tags of fields that came after the floor, and with which.
    pub since: &'static [(u16, u32)],
}

impl Default for Features {
    fn default() -> Self {
        Self { level: FEATURE_LEVEL, since: &SINCE }
    }
}

impl Features {
    /// The lowest feature level at which a node serves. It opens the data of every level.
    pub const FLOOR: u32 = 5;
    /// The level from which a successful removal reaches namesakes, equal writes merge, and a
    /// record holds the decisions of trust policies.
    pub(crate) const BY_NAME: u32 = 6;

    /// The feature level that a cluster must have for a key to be written.
    pub fn level_of(&self, key: &[u8]) -> u32 {
        let tag = Key::tag_of(key);
        let since = self.since.iter().find(|(later, _)| Some(*later) == tag);
        since.map_or(Self::FLOOR, |(_, level)| *level)
    }
}

/// A field: its tag and the message that its values are.
pub(crate) struct Field<M> {
    tag: u16,
    message: PhantomData<fn() -> M>,
}

impl<M> Field<M> {
    const fn new(tag: u16) -> Self {
        Self { tag, message: PhantomData }
    }

    /// The tag.
    pub(crate) const fn tag(&self) -> u16 {
        self.tag
    }

    /// The encoded key of an entity's field that has no qualifier.
    pub(crate) fn key(&self, account: AccountId, id: UniqueId) -> Box<[u8]> {
        self.key_of(account, id, "")
    }

    /// The encoded key of one of an entity's fields.
    pub(crate) fn key_of(&self, account: AccountId, id: UniqueId, qualifier: &str) -> Box<[u8]> {
        KeyRef { account, id, tag: self.tag, qualifier }.to_bytes()
    }

    /// [`Self::key`] without an allocation.
    pub(crate) fn key_array(&self, Entity { account, id }: Entity) -> [u8; Key::QUALIFIER_AT] {
        Key::fixed_part(account, id, self.tag)
    }
}

/// A field with its narrow reading `R`, as a row of the table declares it.
pub(crate) struct Narrowed<M, R>(Field<M>, PhantomData<R>);

impl<M, R: Reading<M>> Narrowed<M, R> {
    const fn new(tag: u16) -> Self {
        Self(Field::new(tag), PhantomData)
    }

    pub(crate) const fn tag(&self) -> u16 {
        self.0.tag
    }

    /// Returns the value of a slot on which a decision may rely.
    #[expect(clippy::unused_self, reason = "the field selects the reading")]
    pub(crate) fn narrow(&self, siblings: &[Sibling<Meta>]) -> R::Value {
        R::narrow(siblings)
    }
}

impl<M, R> Deref for Narrowed<M, R> {
    type Target = Field<M>;

    fn deref(&self) -> &Field<M> {
        &self.0
    }
}

/// Returns the row of a tag.
pub(crate) fn rules(tag: u16) -> &'static Rules {
    table::BY_TAG.get(usize::from(tag)).copied().unwrap_or(&table::UNKNOWN)
}

/// Returns the row of an encoded key.
pub(crate) fn of(key: &[u8]) -> &'static Rules {
    Key::tag_of(key).map_or(&table::UNKNOWN, rules)
}

pub(crate) fn rows() -> impl Iterator<Item = &'static Rules> {
    table::PARTS.into_iter().flatten()
}

/// Returns the tags of the rows that `counts` accepts.
pub(crate) fn tags(counts: impl Fn(&Rules) -> bool) -> impl Iterator<Item = u16> {
    rows().filter(move |row| counts(row)).map(|row| row.tag)
}

/// Returns the fields of the links that can end.
pub(crate) fn tenures() -> impl Iterator<Item = &'static Field<v1::Tenure>> {
    static ALL: LazyLock<Vec<Field<v1::Tenure>>> =
        LazyLock::new(|| tags(Rules::can_end).map(Field::new).collect());
    ALL.iter()
}
