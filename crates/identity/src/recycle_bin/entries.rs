//! Stores and finds the bin's entries.
//!
//! An entry has an id of its own, which begins with its time. The index leads from each [`Topic`]
//! to the entries about it.
//!
//! **Invariants.** Only one transaction gives an entry a value, so no entry is in conflict.
//! Transactions store the markers of topics, so their texts never change.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    rc::Rc,
};

use crdt::{Dot, VersionVector, Write, covers};
use model::{AccountId, Key, UniqueId};
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1::{self, BinCause},
};

use crate::{
    Ctx, Merged,
    authz::effective::PolicyRef,
    directory,
    iam::policy::aws::AwsPolicy,
    state::{
        entity::Entity,
        field::{BIN_ENTRY, NAME},
        index::bin_topics::{Topic, by_external_id, by_name, is_deletion},
    },
};

/// Begins the id of every entry, and of no entity.
const ID_PREFIX: &str = "B";
/// The hexadecimal digits of the time in an entry's id.
const TIME_DIGITS: usize = 11;
/// A reader decodes a whole entry to find one part.
const PARTS_PER_ENTRY_MAX: usize = 64;
/// The most ids that a reader follows for one entity.
const LINEAGE_MAX: usize = 256;

/// The qualifier of an entry whose parts had no `Deny`. From feature level 5.
pub(crate) const ONLY_ALLOWS: &str = "allows";

/// One account's bin.
#[derive(Clone, Copy)]
pub(crate) struct Bin<'a> {
    pub(crate) identity: &'a dyn Merged,
    pub(crate) account: AccountId,
    /// The deleted entities that a preview counts as back, each with its position in the plan.
    pub(crate) planned: &'a BTreeMap<UniqueId, usize>,
}

pub(crate) struct Entry {
    pub(super) id: UniqueId,
    pub(crate) dot: Dot,
    /// The unique id of the caller's principal.
    pub(crate) author: UniqueId,
    pub(crate) stored: v1::BinEntry,
    seen: VersionVector,
    pub(crate) is_doubted: bool,
}

/// The present state of an entity that a part names by a former id.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Presence {
    Live(Entity),
    Planned(usize),
    /// It is deleted, or in conflict.
    Missing,
}

impl Entry {
    /// Returns true if the other entry is of the same transaction, or of one in its past.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        self.dot == other.dot || self.has_seen(&other.dot)
    }

    pub(super) fn has_seen(&self, dot: &Dot) -> bool {
        covers(&self.seen, dot)
    }

    /// Returns a number that is greater than that of each earlier transaction.
    pub(crate) fn rank(&self) -> u128 {
        self.seen.dots.values().copied().map(u128::from).sum()
    }

    pub(crate) fn is_deletion(&self) -> bool {
        is_deletion(self.stored.cause())
    }
}

impl<'a> Bin<'a> {
    pub(crate) fn new(identity: &'a dyn Merged, account: AccountId) -> Self {
        static NONE: BTreeMap<UniqueId, usize> = BTreeMap::new();
        Self { identity, account, planned: &NONE }
    }

    pub(crate) fn entity(self, id: UniqueId) -> Entity {
        Entity { account: self.account, id }
    }

    /// Returns the entries about an address. A doubted removal counts too, so this reads no view.
    pub(crate) fn entries(self, topic: Topic, address: &str) -> Vec<Rc<Entry>> {
        self.last_entries(topic, address, usize::MAX)
    }

    /// Returns at most `max` of those, the latest by their nodes' clocks.
    pub(super) fn last_entries(self, topic: Topic, address: &str, max: usize) -> Vec<Rc<Entry>> {
        let Self { identity, account, .. } = self;
        let ids = Vec::from_iter(identity.index().sources(account, topic.marker(account, address)));
        let ids = ids.iter().copied().skip(ids.len().saturating_sub(max));
        let read = |id| {
            let (key, sides) = identity.state().range(&Key::entity_prefix(account, id)).next()?;
            // A draft stores the view of a doubted entry, which also has an empty side.
            let side = sides.iter().find(|side| side.value.is_some())?;
            let stored = v1::BinEntry::decode(side.value.as_deref()?).ok()?;
            let seen = stored.seen.as_ref().map(decode_vector).unwrap_or_default();
            let is_doubted = identity.doubts().doubter(&key, &side.dot).is_some();
            let author = side.meta.call.author.principal;
            Some(Rc::new(Entry { id, dot: side.dot, author, stored, seen, is_doubted }))
        };
        ids.filter_map(read).collect()
    }

    /// Returns the last deletion of an entity that is certainly gone.
    pub(crate) fn deletion(self, id: UniqueId) -> Option<Rc<Entry>> {
        if self.identity.may_exist(self.entity(id)) {
            return None;
        }
        let all = self.entries(Topic::Life, id.as_str()).into_iter();
        all.filter(|entry| entry.is_deletion()).max_by_key(|entry| entry.rank())
    }

    /// Returns the id under which an entity came back. A rejected undelete does not count.
    pub(crate) fn successor(self, id: UniqueId) -> Option<UniqueId> {
        let successors = self.entries(Topic::Life, id.as_str()).into_iter().filter_map(|entry| {
            let new = entry.stored.successor.parse().ok()?;
            let exists = self.identity.may_exist(self.entity(new));
            (exists || !entry.is_doubted || self.deletion(new).is_some()).then_some((exists, new))
        });
        successors.max().map(|(_, new)| new)
    }

    /// Returns true if an undelete created the entity, and a decision undid that.
    pub(super) fn is_rejected(self, id: UniqueId) -> bool {
        !self.identity.may_exist(self.entity(id))
            && self.entries(Topic::Successor, id.as_str()).iter().any(|entry| entry.is_doubted)
            && self.deletion(id).is_none()
    }

    pub(crate) fn presence(self, id: UniqueId) -> Presence {
        let (identity, last) = (self.identity, self.entity(self.latest(id)));
        if AwsPolicy::of(id).map_or_else(|| identity.can_act(last), |it| it.exists(identity)) {
            return Presence::Live(last);
        }
        self.planned.get(&last.id).map_or(Presence::Missing, |at| Presence::Planned(*at))
    }

    /// Returns the entity's latest ARN, or its id if the bin has forgotten it.
    pub(crate) fn arn(self, id: UniqueId) -> String {
        self.own_arn(self.latest(id)).unwrap_or_else(|| id.to_string())
    }

    /// Returns each id and name under which a removal can have meant the entity.
    pub(crate) fn addresses(self, id: UniqueId) -> BTreeSet<String> {
        let name = |id: UniqueId| Some(by_name(id.kind()?, &self.own_arn(id)?));
        self.lineage(id).flat_map(|id| name(id).into_iter().chain([id.to_string()])).collect()
    }

    /// Returns the addresses from before and after each undelete, and the external ids.
    pub(crate) fn names(self, id: UniqueId) -> BTreeSet<String> {
        let (ids, mut names) = (Vec::from_iter(self.ancestry(self.latest(id))), BTreeSet::new());
        for id in ids.into_iter().chain([id]) {
            let recorded = self.deletion(id).map(|it| it.stored.names.clone()).unwrap_or_default();
            let recorded = recorded.into_iter().filter(|it| it.id == id.as_str());
            let name = id.kind().zip(self.own_arn(id)).map(|(kind, arn)| by_name(kind, &arn));
            names.extend(recorded.map(|it| it.name).chain(name).chain([id.to_string()]));
            names.extend(self.present_names(id));
        }
        names
    }

    /// Returns the names and the external ids that an existing entity may have.
    pub(crate) fn present_names(self, id: UniqueId) -> Vec<String> {
        let (identity, entity) = (self.identity, self.entity(id));
        let Some(kind) = id.kind().filter(|_| identity.may_exist(entity)) else {
            return Vec::new();
        };
        let names = identity.read(&NAME, entity);
        let ids = directory::external_ids(identity, entity).into_iter();
        let ids = ids.map(|id| by_external_id(kind, &id));
        names.may().map(|it| by_name(kind, &it.text)).chain(ids).collect()
    }

    pub(crate) fn latest(self, id: UniqueId) -> UniqueId {
        self.lineage(id).last().unwrap_or(id)
    }

    /// Returns the id, and then each id that the entity had before an undelete.
    pub(crate) fn ancestry(self, id: UniqueId) -> impl Iterator<Item = UniqueId> {
        let former = move |id: &UniqueId| {
            self.entries(Topic::Successor, id.as_str()).first()?.stored.entity.parse().ok()
        };
        iter::successors(Some(id), former).take(LINEAGE_MAX)
    }

    pub(super) fn lineage(self, id: UniqueId) -> impl Iterator<Item = UniqueId> {
        iter::successors(Some(id), move |id| self.successor(*id)).take(LINEAGE_MAX)
    }

    fn own_arn(self, id: UniqueId) -> Option<String> {
        if AwsPolicy::of(id).is_some() || self.identity.may_exist(self.entity(id)) {
            return Some(PolicyRef::of(self.entity(id)).arn(self.identity));
        }
        self.deletion(id).map(|deletion| deletion.stored.arn.clone())
    }
}

/// Returns the holder's address for a removal of unnamed members of a group.
pub(crate) fn any_member(group: &str) -> String {
    format!("* {group}")
}

/// Returns the markers of the holders from which a written entry removes parts.
pub(crate) fn revoked_holders(key: &[u8], value: Option<&[u8]>) -> Vec<UniqueId> {
    let value = value.filter(|_| Key::tag_of(key) == Some(BIN_ENTRY.tag()));
    let entry = value.and_then(|value| v1::BinEntry::decode(value).ok());
    let removal = entry.filter(|entry| entry.cause() != BinCause::Undelete);
    let marker = |it: v1::BinPart| Some(Topic::Holder.marker(Key::account_of(key)?, &it.holder));
    removal.into_iter().flat_map(|entry| entry.parts).filter_map(marker).collect()
}

/// Returns the writes that store an entry in the caller's name, in several pieces if it is long.
/// The qualifier of a deletion's first piece holds the entity's two addresses.
pub(crate) fn store(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    entry: &v1::BinEntry,
    qualifier: &str,
) -> Vec<Write> {
    let (at_ms, author) = (ctx.now.ms(), ctx.caller.arn(identity).to_string());
    let seen = Some(encode_vector(identity.state().vector()));
    let common = v1::BinEntry { at_ms, author, seen, cause: entry.cause, ..Default::default() };
    let time = at_ms.min((1 << (4 * TIME_DIGITS)) - 1);
    let mut pieces = entry.parts.chunks(PARTS_PER_ENTRY_MAX);
    let first = v1::BinEntry {
        parts: pieces.next().unwrap_or_default().to_vec(),
        entity: entry.entity.clone(),
        arn: entry.arn.clone(),
        successor: entry.successor.clone(),
        ..common.clone()
    };
    let others = pieces.map(|parts| v1::BinEntry { parts: parts.to_vec(), ..common.clone() });
    let write = |(index, mut piece): (usize, v1::BinEntry)| {
        let ends = piece.parts.iter().flat_map(|it| [&it.holder, &it.target]);
        let ids = BTreeSet::from_iter(ends.chain([&piece.entity]));
        piece.names = entry.names.iter().filter(|it| ids.contains(&it.id)).cloned().collect();
        let random = ctx.entropy.text(&format!("bin-{index}"), b"0123456789ABCDEF", 9);
        let id = format!("{ID_PREFIX}{time:0TIME_DIGITS$X}{random}").parse().ok()?;
        let deleted = piece.entity.parse::<UniqueId>().ok().filter(|_| is_deletion(piece.cause()));
        let addresses = |id: UniqueId| Some(format!("{id} {}", by_name(id.kind()?, &piece.arn)));
        let qualifier = deleted.and_then(addresses).unwrap_or_else(|| qualifier.to_owned());
        let key = BIN_ENTRY.key_of(ctx.caller.account, id, &qualifier);
        Some(Write { key, value: Some(piece.encode_to_vec().into()) })
    };
    iter::once(first).chain(others).enumerate().filter_map(write).collect()
}

/// Returns the start of the keys of all entries of an account.
pub(crate) fn prefix(account: AccountId) -> Vec<u8> {
    [&Key::account_prefix(account), ID_PREFIX.as_bytes()].concat()
}

/// Returns the time in an entry's id.
pub(crate) fn written_ms(id: UniqueId) -> Option<u64> {
    u64::from_str_radix(id.as_str().strip_prefix(ID_PREFIX)?.get(..TIME_DIGITS)?, 16).ok()
}
