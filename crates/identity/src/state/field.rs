//! The fields of entities. Each has one row in [`table`], which answers every question that the
//! other modules ask about its tag. `docs/design/fields.md` lists their narrow readings.
//!
//! **Invariants.** No other module keeps a list of tags.
//!
//! **Must not know:** the calls that write a field.

mod rules;
mod table;
#[cfg(test)]
mod tests;

use std::{marker::PhantomData, sync::LazyLock};

use crdt::Write;
use model::{AccountId, Key, KeyRef, UniqueId};
use policy::{Document, DocumentKind};
use wire::{Message as _, v1};

pub(crate) use self::{rules::*, table::*};
use crate::{
    console::{SELF_SERVICE_LEVEL, enrolment, link},
    credentials::api_key,
    iam::{timed, user_status},
    reports::api_key_use,
    state::entity::Entity,
};

/// The data format that this version supports. It grows by one with each release that adds fields
/// or changes how they are read.
pub const FEATURE_LEVEL: u32 = 6;

/// The fields added after level 1, each with the level that introduced it.
static SINCE: LazyLock<Vec<(u16, u32)>> =
    LazyLock::new(|| rows().filter(|row| row.since > 1).map(|row| (row.tag, row.since)).collect());

/// Below this level, a node cannot parse a policy with a short ARN, and reads it as a full deny.
const SHORT_ARN_LEVEL: u32 = 3;

/// What a version knows of fields. The default is this version; a simulator of upgrades has others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Features {
    /// Its feature level.
    pub level: u32,
    /// The tags of fields that came after the first level, and with which.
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

    /// The feature level that a cluster must have for a write's key and value.
    pub fn level_of_write(&self, write @ Write { key, value }: &Write) -> u32 {
        let is_policy = of(key).document() == Some(DocumentKind::Identity);
        let policy = value.as_deref().filter(|_| is_policy).map(v1::Document::decode);
        let has_short_arn = matches!(policy, Some(Ok(it)) if Document::has_short_arn(&it.text));
        let of_value = if has_short_arn {
            SHORT_ARN_LEVEL
        } else if timed::is_grant_write(key, value.as_deref()) {
            timed::FEATURE_LEVEL
        } else if api_key::is_operations_record(key, value.as_deref()) {
            api_key::OPERATIONS_LEVEL
        } else if link::is_in(write) {
            SELF_SERVICE_LEVEL
        } else {
            1
        };
        self.level_of(key).max(of_value)
    }

    /// The feature level that a cluster must have for a key to be written.
    pub fn level_of(&self, key: &[u8]) -> u32 {
        if api_key::id_in_slot(key).is_some() {
            return api_key::FEATURE_LEVEL;
        }
        if api_key_use::is_slot(key) {
            return api_key_use::FEATURE_LEVEL;
        }
        if user_status::is_directory_slot(key) {
            return user_status::BY_DIRECTORY_LEVEL;
        }
        if crate::iam::account_property::is_help_slot(key) {
            return crate::iam::account_property::HELP_LEVEL;
        }
        if enrolment::is_slot(key) {
            return SELF_SERVICE_LEVEL;
        }
        let tag = Key::tag_of(key);
        let since = self.since.iter().find(|(later, _)| Some(*later) == tag);
        since.map_or(1, |(_, level)| *level)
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
