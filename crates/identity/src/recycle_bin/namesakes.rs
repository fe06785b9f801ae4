//! Finds the entities that had one name or external id, one after the other.
//!
//! **Invariants.** A lookup reads a bounded number of entries, however often a job reuses a name.

use std::{collections::BTreeSet, rc::Rc};

use crdt::Dot;
use model::UniqueId;

use super::entries::{Bin, Entry};
use crate::{
    NameKey, directory,
    merge::missed::returning::NAMESAKES_MAX,
    state::{
        field::NAME,
        index::{bin_topics::Topic, differ},
    },
};

/// An entity, with the deletion or the rename by which it lost a name.
pub(crate) type FormerHolder = (UniqueId, Rc<Entry>);

/// The names that an entity gets back if a decision rejects its deletion or its rename.
pub(crate) struct Vacancy {
    names: Vec<String>,
    calls: Vec<Rc<Entry>>,
}

impl Vacancy {
    /// Returns true for a call that certainly came while the entity still had the names.
    pub(crate) fn follows(&self, dot: &Dot) -> bool {
        !self.calls.is_empty() && self.calls.iter().all(|it| it.has_seen(dot))
    }
}

impl Bin<'_> {
    /// Returns the last entities that lost a name.
    pub(crate) fn holders_of(self, name: &str) -> impl Iterator<Item = FormerHolder> + use<> {
        self.lost_by(Topic::Life, name).chain(self.lost_by(Topic::Renamed, name))
    }

    /// Returns the last other entities that lost one of this one's names.
    pub(crate) fn former_holders(self, id: UniqueId) -> Vec<FormerHolder> {
        let names = self.names(id);
        let all = names.iter().flat_map(|name| self.holders_of(name));
        all.filter(|(other, _)| !names.contains(other.as_str())).collect()
    }

    /// Returns an entity that may exist, and each other one that has or had one of its names.
    pub(crate) fn namesakes(self, id: UniqueId) -> BTreeSet<UniqueId> {
        let (Self { identity, account, .. }, entity) = (self, self.entity(id));
        let (index, mut all) = (identity.index(), BTreeSet::from([id]));
        let Some(kind) = id.kind() else { return all };
        for name in identity.read(&NAME, entity).may() {
            all.extend(index.living(&NameKey::new(account, kind, &name.text)));
        }
        for external in directory::external_ids(identity, entity) {
            all.extend(index.with_external_id(account, &external));
        }
        for name in self.present_names(id) {
            all.extend(self.lost_by(Topic::Renamed, &name).map(|(other, _)| other));
        }
        for rename in self.renames(id) {
            let deleted = rename.names_of(id).flat_map(|name| self.lost_by(Topic::Life, name));
            all.extend(deleted.map(|(other, _)| other));
        }
        all.retain(|it| it.kind() == Some(kind) && identity.may_exist(self.entity(*it)));
        all
    }

    /// Returns the doubted calls by which an entity lost these names.
    pub(crate) fn vacancy(self, id: UniqueId, names: Vec<String>) -> Vacancy {
        let mut calls = self.last_entries(Topic::Life, id.as_str(), NAMESAKES_MAX);
        calls.retain(|it| it.is_doubted);
        Vacancy { names, calls }
    }

    /// Returns true if an entity has a vacated name, or has had it since then.
    pub(crate) fn has_filled(self, id: UniqueId, vacancy: &Vacancy) -> bool {
        let is_vacated = |name: &String| vacancy.names.contains(name);
        let mut later = self.renames(id).filter(|it| !vacancy.follows(&it.dot));
        self.present_names(id).iter().any(is_vacated)
            || later.any(|it| it.names_of(id).any(is_vacated))
    }

    /// Returns true if a doubted rename gave an entity the name of another. A concurrent call may
    /// have restricted that one, and would have found this one after the rename.
    pub(crate) fn is_doubted_successor(self, id: UniqueId) -> bool {
        let sides = self.identity.doubts().view(&NAME.key(self.account, id));
        let Some(sides) = sides.filter(|it| differ(it)) else { return false };
        let renames = Vec::from_iter(self.renames(id).filter(|it| it.is_doubted));
        let first = renames.iter().min_by_key(|it| it.rank());
        let Some(first) =
            first.filter(|_| renames.iter().any(|it| sides.iter().any(|side| side.dot == it.dot)))
        else {
            return false;
        };
        let passed = renames.iter().flat_map(|it| it.names_of(id)).cloned();
        let taken = passed.chain(self.present_names(id));
        let taken =
            BTreeSet::from_iter(taken.filter(|name| first.names_of(id).all(|it| it != name)));
        taken
            .iter()
            .flat_map(|name| self.holders_of(name))
            .any(|(other, loss)| other != id && renames.iter().any(|it| it.follows(&loss)))
    }

    fn renames(self, id: UniqueId) -> impl Iterator<Item = Rc<Entry>> + use<> {
        let all = self.last_entries(Topic::Life, id.as_str(), NAMESAKES_MAX);
        all.into_iter().filter(|it| !it.is_deletion())
    }

    fn lost_by(self, topic: Topic, name: &str) -> impl Iterator<Item = FormerHolder> + use<> {
        let all = self.last_entries(topic, name, NAMESAKES_MAX).into_iter();
        all.filter_map(|entry| Some((entry.stored.entity.parse().ok()?, entry)))
    }
}

impl Entry {
    fn names_of(&self, id: UniqueId) -> impl Iterator<Item = &String> {
        self.stored.names.iter().filter(move |it| it.id == id.as_str()).map(|it| &it.name)
    }
}
