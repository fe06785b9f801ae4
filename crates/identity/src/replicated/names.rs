//! Keeps the undecided claims to names up to date with transactions and with decisions.
//!
//! **Invariants.** The undecided claims are those that a scan of the state finds. A test compares.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Dot, Moment, Sibling, VersionVector, covers};
use model::KeyRef;
use wire::transaction::Meta;

use crate::{
    ConflictEvent, Decision, Identity, NameKey, Names,
    reader::names::{Undecided, is_name, names},
    state::{
        entity::Entity,
        field::{self, HEAD, NAME},
        index::Touch,
        small_set::SmallSet,
    },
};

/// The names that a change touched.
#[derive(Debug, Default)]
pub(crate) struct Renamed {
    /// Those that somebody had.
    names: SmallSet<NameKey>,
    /// Who has others now, came to exist, or ceased to.
    entities: SmallSet<Entity>,
    existed: SmallSet<Entity>,
    /// Whoever may have been made, deleted or renamed by somebody who is doubted: who is likelier
    /// to have a name rests on that, though it may read as before.
    doubted: SmallSet<Entity>,
}

impl Renamed {
    /// A slot is to be read anew in which somebody is doubted.
    pub(crate) fn note_doubted(&mut self, key: &[u8]) {
        if let Ok(KeyRef { account, id, tag, qualifier: _ }) = KeyRef::from_bytes(key)
            && field::rules(tag).claims_name()
        {
            self.doubted.insert(Entity { account, id });
        }
    }

    /// Looks at a slot before and after it changes.
    pub(crate) fn look(
        &mut self,
        undecided: &mut Undecided,
        moment: Moment,
        KeyRef { account, id, tag, qualifier: _ }: &KeyRef<'_>,
        siblings: &[Sibling<Meta>],
    ) {
        let entity = Entity { account: *account, id: *id };
        if *tag == NAME.tag() {
            match moment {
                Moment::Before => {
                    for (name, dots) in names(entity, siblings) {
                        dots.into_iter().for_each(|dot| undecided.put(entity, dot, false));
                        self.names.insert(name);
                    }
                }
                Moment::After => self.entities.insert(entity),
            }
        } else if *tag == HEAD.tag() {
            let exists = siblings.iter().any(|sibling| sibling.value.is_some());
            match moment {
                Moment::Before if exists => self.existed.insert(entity),
                Moment::After if self.existed.contains(&entity) != exists => {
                    self.entities.insert(entity);
                }
                Moment::Before | Moment::After => {}
            }
        }
    }
}

/// The names whose decisions differ.
pub(crate) fn changed(
    before: &BTreeMap<NameKey, Decision>,
    after: &BTreeMap<NameKey, Decision>,
) -> BTreeSet<NameKey> {
    let gone = before.keys().filter(|name| !after.contains_key(*name));
    let new = after.iter().filter(|(name, decision)| before.get(*name) != Some(*decision));
    gone.chain(new.map(|(name, _)| name)).cloned().collect()
}

impl Identity {
    /// Takes the control plane's newest decisions. Tells which conflicts appeared by them, and
    /// which are gone.
    pub fn set_names(&mut self, names: Arc<Names>) -> Vec<ConflictEvent> {
        let before = std::mem::replace(&mut self.contents.names, names);
        let Names { decisions, settled, seen: _ } = &*Arc::clone(self.names());
        let mut changed = changed(&before.decisions, decisions);
        let newly = settled.iter().filter(|dot| dot.counter > before.settled.get(dot.actor));
        let claims = newly.flat_map(|dot| {
            self.undecided().of(*dot.actor).take_while(move |(counter, _)| *counter <= dot.counter)
        });
        let entities: Vec<Entity> = claims.map(|(_, entity)| entity).collect();
        // A node that starts is told of all names at once: it looks at the others, which are few.
        let others = self.provisional_names() - entities.len();
        if others + decisions.len() + self.index().crowded().len() < entities.len() {
            self.settle_all(settled);
            changed.extend(decisions.keys().chain(self.index().crowded()).cloned());
        } else {
            for entity in entities {
                changed.extend(self.settle(entity, settled));
            }
        }
        for name in changed {
            self.contents.changes.note_name(&name);
            self.look_again(&name);
            self.contents.index.touch(Touch::Name(name));
        }
        self.keep_up_inbox()
    }

    /// Most names are one's alone: that an entity has such a name for good changes nothing else.
    /// Gives its other names that are settled.
    fn settle(&mut self, entity: Entity, settled: &VersionVector) -> Vec<NameKey> {
        let mut others = Vec::new();
        // Of names that it was given at once, one may be settled and the other not.
        let mut claims = self.claims_of(entity);
        claims.retain(|(_, dots)| dots.iter().any(|dot| covers(settled, dot)));
        for (name, dots) in claims {
            if self.names().decisions.contains_key(&name) || self.index().is_crowded(&name) {
                others.push(name);
            } else {
                dots.into_iter().for_each(|dot| self.contents.undecided.put(entity, dot, false));
            }
        }
        others
    }

    /// The same of all entities. Names that are not one's alone are to be looked at again.
    fn settle_all(&mut self, settled: &VersionVector) {
        let Undecided(before) = std::mem::take(&mut self.contents.undecided);
        for (node, claims) in before {
            let upto = settled.get(&node);
            for (_, account, id) in claims.into_iter().filter(|(counter, ..)| *counter > upto) {
                self.look_again_at(Entity { account, id });
            }
        }
    }

    /// Keeps the undecided claims up with what a transaction changed.
    pub(crate) fn keep_up_names(&mut self, renamed: Renamed) {
        let Renamed { mut names, entities, existed: _, doubted } = renamed;
        for entity in doubted.iter() {
            for (name, _) in self.claims_of(*entity) {
                if self.index().is_crowded(&name) {
                    self.contents.index.touch(Touch::Name(name));
                }
            }
        }
        for entity in entities.iter() {
            for (name, _) in self.look_again_at(*entity) {
                // Nearly always nobody else has it.
                if self.index().is_crowded(&name) {
                    names.insert(name);
                } else {
                    self.note_name(&name);
                }
            }
        }
        for name in names.iter() {
            self.look_again(name);
            self.note_name(name);
        }
    }

    fn note_name(&mut self, name: &NameKey) {
        self.contents.changes.note_name(name);
        if self.names().decisions.contains_key(name) {
            self.contents.index.touch(Touch::Name(name.clone()));
        }
    }

    fn look_again(&mut self, name: &NameKey) {
        for entity in self.named(name) {
            self.look_again_at(entity);
        }
    }

    /// Gives the names that the entity may have, as [`names`] does.
    fn look_again_at(&mut self, entity: Entity) -> Vec<(NameKey, Vec<Dot>)> {
        let exists = self.may_exist(entity);
        let names = names(entity, self.slot(&NAME.key(entity.account, entity.id)));
        for (name, dots) in &names {
            let undecided = exists && is_name(name) && !self.is_decided(name, entity.id, dots);
            for dot in dots {
                self.contents.undecided.put(entity, *dot, undecided);
            }
        }
        names
    }
}
