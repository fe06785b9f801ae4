//! Who is given the name that it has, as tools do that move a user.
//!
//! That overwrites the write by which the control plane knows the holder, and once that one is
//! settled its table has nothing of it: only what was overwritten tells the holder from a rival.
//!
//! **Invariants.** Until the name is decided again, a write by which it was held is remembered, and
//! none by which a rival had it is settled.
//!
//! **Must not know:** how the control plane decides.

use std::collections::BTreeSet;

use crdt::{Dot, Sibling, VersionVector, covers};
use model::KeyRef;
use wire::transaction::Meta;

use crate::{
    Claim, Merged, NameKey,
    reader::names::{is_name, names},
    state::{
        entity::Entity,
        field::{HEAD, NAME},
    },
};

/// How an entity comes to have a name, the better right first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tenure {
    /// By a write that is settled, and it was given no other since.
    Unbroken,
    /// By a write that is settled, but it was given another later, or at once.
    Broken,
    /// By nothing that is settled.
    New,
}

impl dyn Merged + '_ {
    /// Whether names have to be decided before all this is stable: what a stable write overwrote is
    /// forgotten.
    pub fn names_hold_back(&self, stable: &VersionVector) -> bool {
        let renamed = self.doubts().keys_upto(stable).filter_map(|key| {
            let KeyRef { account, id, tag, qualifier: _ } = KeyRef::from_bytes(key).ok()?;
            let overwrote = tag == NAME.tag() && self.doubts().gone(key).next().is_some();
            overwrote.then_some(Entity { account, id })
        });
        let renamed: BTreeSet<Entity> = renamed.collect();
        renamed.into_iter().any(|entity| self.would_forget_holder(entity, stable))
    }

    /// It goes by who is called what once `stable` is applied: a later write may yet be lost.
    pub(super) fn would_forget_holder(&self, entity: Entity, stable: &VersionVector) -> bool {
        let Entity { account, id } = entity;
        let [head, key] = [HEAD.key(account, id), NAME.key(account, id)];
        let then = |key| self.doubts().seen(key, self.state().get(key), stable);
        if !then(&head).any(|sibling| sibling.value.is_some()) {
            return false;
        }
        names(entity, then(&key)).iter().any(|(name, standing)| {
            let before: Vec<Dot> = self.overwritten_claims(entity, name).collect();
            let stays = |dot: &Dot| !covers(stable, dot) || standing.contains(dot);
            let holder = self.names().decisions.get(name).and_then(|decision| decision.holder);
            let holds_by = |dot: &Dot| {
                holder == Some(Claim { id, dot: *dot }) || covers(&self.names().settled, dot)
            };
            let is_decided = |now: Vec<Dot>| self.is_decided(name, id, &now);
            is_name(name)
                && !before.iter().all(stays)
                && !before.iter().any(|dot| stays(dot) && holds_by(dot))
                && !self.claims_to(name, entity).is_some_and(is_decided)
        })
    }

    /// For how long an entity has had a name.
    pub(super) fn tenure(&self, entity: Entity, name: &NameKey) -> Tenure {
        let key = NAME.key(entity.account, entity.id);
        let standing = self.state().get(&key);
        let then = self.doubts().seen(&key, standing, &self.names().settled);
        let given = then.filter(|sibling| gives(entity, sibling, name));
        let Some(since) = given.map(|sibling| sibling.meta.hlc).max() else { return Tenure::New };
        let all = self.doubts().gone(&key).chain(standing);
        let mut later = all.filter(|sibling| sibling.meta.hlc > since);
        if later.all(|sibling| gives(entity, sibling, name)) {
            Tenure::Unbroken
        } else {
            Tenure::Broken
        }
    }

    /// The overwritten writes by which those who vie for a name, undecided, had it before.
    pub(super) fn earlier_claims(&self) -> Vec<Dot> {
        let mut dots = Vec::new();
        for name in self.index().crowded() {
            for entity in self.named(name) {
                let is_open = |now: Vec<Dot>| !self.is_decided(name, entity.id, &now);
                let mut before = self.overwritten_claims(entity, name).peekable();
                if before.peek().is_some() && self.claims_to(name, entity).is_some_and(is_open) {
                    dots.extend(before);
                }
            }
        }
        dots
    }

    fn overwritten_claims(&self, entity: Entity, name: &NameKey) -> impl Iterator<Item = Dot> {
        let gone = self.doubts().gone(&NAME.key(entity.account, entity.id));
        gone.filter(move |sibling| gives(entity, sibling, name)).map(|sibling| sibling.dot)
    }
}

fn gives(entity: Entity, sibling: &Sibling<Meta>, name: &NameKey) -> bool {
    names(entity, [sibling]).iter().any(|(its, _)| its == name)
}
