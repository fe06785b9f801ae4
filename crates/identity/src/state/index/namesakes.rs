//! The entities that share a name, by whether they may exist or by the call that deleted them.
//!
//! A deleted entity keeps its name until its deletion is stable. A job that creates and deletes one
//! name during an outage leaves thousands of them, which most readers of the name must not visit.
//!
//! **Invariants.** An entity takes no memory here unless it is deleted or shares a name.

use std::collections::BTreeMap;

use model::{AccountId, UniqueId};

use super::{Index, call_kind::CallKind};
use crate::{
    NameKey,
    state::small_set::{SmallSet, take},
};

type Id = (AccountId, UniqueId);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    Living,
    Deleted(CallKind),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Namesakes {
    /// The shared names of each entity.
    names: BTreeMap<Id, SmallSet<NameKey>>,
    /// The calls behind the tombstones of each deleted entity.
    deletions: BTreeMap<Id, SmallSet<CallKind>>,
    by_fate: BTreeMap<(NameKey, Fate), SmallSet<UniqueId>>,
}

impl Namesakes {
    /// Lists an entity with this fate under each of its shared names, or stops doing so.
    pub(super) fn set(&mut self, entity @ (_, id): Id, fate: &Fate, has_it: bool) {
        for name in self.names.get(&entity).into_iter().flat_map(SmallSet::iter) {
            let key = (name.clone(), fate.clone());
            if has_it {
                self.by_fate.entry(key).or_default().insert(id);
            } else {
                take(&mut self.by_fate, &key, &id);
            }
        }
    }

    pub(super) fn set_deletion(&mut self, entity: Id, by: CallKind, stands: bool) {
        self.set(entity, &Fate::Deleted(by.clone()), stands);
        if stands {
            self.deletions.entry(entity).or_default().insert(by);
        } else {
            take(&mut self.deletions, &entity, &by);
        }
    }

    pub(super) fn remove(&mut self, name: &NameKey, id: UniqueId) {
        take(&mut self.names, &(name.account, id), name);
        for fate in self.deleted((name.account, id)).into_iter().chain([Fate::Living]) {
            take(&mut self.by_fate, &(name.clone(), fate), &id);
        }
    }

    fn deleted(&self, entity: Id) -> Vec<Fate> {
        let calls = self.deletions.get(&entity).into_iter().flat_map(SmallSet::iter);
        calls.cloned().map(Fate::Deleted).collect()
    }
}

impl Index {
    /// Like [`Self::named`]. It may omit the entities that are deleted beyond doubt.
    pub(crate) fn living(&self, name: &NameKey) -> impl Iterator<Item = UniqueId> + use<'_> {
        let ids = match self.names.get(name) {
            Some(all) if all.is_crowded() => {
                self.namesakes.by_fate.get(&(name.clone(), Fate::Living))
            }
            one => one,
        };
        ids.into_iter().flat_map(SmallSet::iter).copied()
    }

    /// Like [`Self::named`]. It may omit the living entities, and those that only calls of this
    /// kind have deleted. An id can repeat.
    pub(crate) fn deleted_by_others(
        &self,
        name: &NameKey,
        own: Option<CallKind>,
    ) -> impl Iterator<Item = UniqueId> + use<'_> {
        let (alone, name) = (self.names.get(name).filter(|all| !all.is_crowded()), name.clone());
        let (own, all) = (own.map_or(Fate::Living, Fate::Deleted), &self.namesakes.by_fate);
        let all = all.range((name.clone(), Fate::Living)..).take_while(move |it| it.0.0 == name);
        let others = all.filter(move |((_, fate), _)| *fate != Fate::Living && *fate != own);
        others.map(|(_, ids)| ids).chain(alone).flat_map(SmallSet::iter).copied()
    }

    pub(super) fn add_namesake(&mut self, name: &NameKey, id: UniqueId) {
        let entity = (name.account, id);
        let living = self.has_head(name.account, name.kind, id).then_some(Fate::Living);
        self.namesakes.names.entry(entity).or_default().insert(name.clone());
        for fate in self.namesakes.deleted(entity).into_iter().chain(living) {
            self.namesakes.set(entity, &fate, true);
        }
    }
}
