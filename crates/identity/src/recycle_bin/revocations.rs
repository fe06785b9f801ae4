//! Reads the record of revocations: the bin's entries, under the names that their callers used.
//!
//! An undelete, `keep`, `reject` and an undo all ask [`Revocations::unseen`] before they give an
//! item back. `docs/design/revocations.md` explains the rule.
//!
//! **Invariants.** A call that only prepared the deletion of a namesake revokes nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use crdt::Dot;
use model::{UniqueId, UniqueIdKind};
use wire::{
    Message as _,
    v1::{self, BinCause},
};

use super::{
    entries::{Bin, Entry, any_member},
    parts::slot,
};
use crate::{
    iam::user_status::BY_DIRECTORY,
    state::{
        field::{self, NAME, USER_DISABLED},
        index::{
            bin_topics::{Topic, by_name},
            differ,
        },
    },
};

/// One call's removal of one item.
#[derive(Clone)]
pub(crate) struct Removal {
    pub(crate) part: v1::BinPart,
    pub(crate) entry: Rc<Entry>,
    /// True if the call found another entity that had the holder's or the target's name.
    pub(crate) is_of_namesake: bool,
}

/// The removals from one entity, under each of its ids and names.
pub(crate) struct Revocations<'a> {
    bin: Bin<'a>,
    by_tag: BTreeMap<u32, Vec<Removal>>,
}

impl<'a> Bin<'a> {
    pub(crate) fn revocations(self, holder: UniqueId) -> Revocations<'a> {
        let (names, mut by_tag) = (self.names(holder), BTreeMap::<_, Vec<_>>::new());
        let entries = names.iter().flat_map(|name| self.entries(Topic::Holder, name));
        for entry in BTreeMap::from_iter(entries.map(|it| (it.id, it))).into_values() {
            for part in &entry.stored.parts {
                let Some(is_of_namesake) = entry.meaning(&part.holder, &names) else { continue };
                let removal =
                    Removal { part: part.clone(), entry: Rc::clone(&entry), is_of_namesake };
                by_tag.entry(part.tag).or_default().push(removal);
            }
        }
        Revocations { bin: self, by_tag }
    }

    /// Returns the calls that removed something under one of the names of a renamed entity, and
    /// found a namesake. Each of them doubts the rename, or has repeated it.
    pub(crate) fn against_rename(self, id: UniqueId) -> Vec<Dot> {
        let (identity, key) = (self.identity, NAME.key(self.account, id));
        let sides = identity.doubts().view(&key).filter(|it| differ(it));
        let (Some(sides), Some(kind)) = (sides, id.kind()) else { return Vec::new() };
        let doubters = sides.iter().flat_map(|side| identity.doubts().doubters(&key, &side.dot));
        let calls = Vec::from_iter(doubters.map(|it| it.dot).chain(sides.iter().map(|it| it.dot)));
        let texts = sides.iter().filter_map(|it| v1::Text::decode(it.value.as_deref()?).ok());
        let mut found = Vec::new();
        for name in texts.map(|it| by_name(kind, &it.text)) {
            let entries = [Topic::Holder, Topic::Target].map(|topic| self.entries(topic, &name));
            let is_against = |entry: &Rc<Entry>| {
                let mut names = entry.stored.names.iter();
                calls.contains(&entry.dot)
                    && names.any(|it| it.name == name && it.id != id.as_str())
            };
            found.extend(entries.into_iter().flatten().filter(is_against).map(|it| it.dot));
        }
        found
    }
}

impl Entry {
    /// Returns `None` unless a part's holder or target stands for an entity with these names.
    /// Otherwise returns true if it is another entity, which had one of them.
    fn meaning(&self, address: &str, names: &BTreeSet<String>) -> Option<bool> {
        if names.contains(address) {
            return Some(false);
        }
        self.stored
            .names
            .iter()
            .any(|it| it.id == address && names.contains(&it.name))
            .then_some(true)
    }
}

impl Revocations<'_> {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Removal> {
        self.by_tag.values().flatten()
    }

    /// Returns the calls that removed an item. `name` is its slot's qualifier.
    pub(crate) fn of(&self, tag: u16, name: &str) -> Vec<Removal> {
        let (bin, own) = (self.bin, self.by_tag.get(&tag.into()).into_iter().flatten());
        let Some(target) = name.parse().ok().filter(|_| field::rules(tag).is_link()) else {
            return own.filter(|it| slot(&it.part).1 == name).cloned().collect();
        };
        let names = bin.names(target);
        let unnamed = bin.removals(names.iter().map(|group| any_member(group))).into_iter();
        let unnamed = unnamed.map(|(part, entry)| Removal { part, entry, is_of_namesake: false });
        let leads_there = |it: &Removal| {
            let is_of_namesake = it.entry.meaning(&it.part.target, &names)? || it.is_of_namesake;
            Some(Removal { is_of_namesake, ..it.clone() })
        };
        own.filter_map(leads_there).chain(unnamed).collect()
    }

    /// Returns the removals of an item that a call had not seen.
    pub(crate) fn unseen(&self, (tag, name): (u16, &str), call: &Entry) -> Vec<Removal> {
        let mut all = self.of(tag, name);
        all.retain(|it| !call.follows(&it.entry) && !(it.is_of_namesake && self.prepares(it)));
        all
    }

    /// Returns the calls that disabled or deprovisioned a user, and that a call had not seen. Each
    /// comes with the qualifier of its status.
    pub(crate) fn deactivations(&self, call: &Entry) -> Vec<(Removal, &'static str)> {
        let status = |it: &Removal| {
            let by_directory = match (u16::try_from(it.part.tag).ok()?, it.entry.stored.cause()) {
                (_, BinCause::Undelete) => return None,
                (tag, _) if tag == USER_DISABLED.tag() => it.part.qualifier == BY_DIRECTORY,
                (tag, _) if tag != NAME.tag() => return None,
                // An administrator deletes a namesake to make room for an undelete.
                (_, BinCause::Deletion) if it.is_of_namesake => return None,
                (_, cause) => cause == BinCause::DirectoryUpdate,
            };
            Some((it.clone(), if by_directory { BY_DIRECTORY } else { "" }))
        };
        self.all().filter(|it| !call.follows(&it.entry)).filter_map(status).collect()
    }

    /// Returns true if a removal belongs to the deletion of its holder or its target.
    fn prepares(&self, Removal { part, entry, .. }: &Removal) -> bool {
        let mut ends = [&part.holder, &part.target].into_iter().filter_map(|id| id.parse().ok());
        entry.is_deletion()
            || ends.any(|id| self.bin.dismantling(id).is_some_and(|it| it.includes(entry)))
    }
}

/// If a call disabled a namesake of this user, returns the qualifier of that status.
pub(crate) fn status_of(bin: Bin<'_>, call: &Dot, user: UniqueId) -> Option<&'static str> {
    user.kind().filter(|kind| *kind == UniqueIdKind::User)?;
    let all = bin.revocations(user);
    let mut own = all.all().filter(|it| it.is_of_namesake && it.entry.dot == *call);
    let disable =
        own.find(|it| it.part.tag == u32::from(USER_DISABLED.tag()) && !it.entry.is_deletion())?;
    Some(if disable.part.qualifier == BY_DIRECTORY { BY_DIRECTORY } else { "" })
}
