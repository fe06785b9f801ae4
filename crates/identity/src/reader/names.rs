//! Names that are provisional, confirmed or lost, by this state and the control plane's decisions.
//!
//! An entity whose name the control plane has confirmed is the name's *holder*. Every other entity
//! with that name is quarantined until it is renamed or deleted. Before a decision, all entities
//! with one name are *rivals*. No call relies on a rival or on a quarantined entity.
//!
//! **Invariants.** Of the entities that must exist, at most one of each name may act.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, NodeId, Sibling, covers};
use model::{AccountId, UniqueId, UniqueIdKind};
use wire::{Message as _, transaction::Meta, v1};

use crate::{
    Claim, Decision, NameKey, Reader,
    state::{
        entity::Entity,
        field::{HEAD, NAME},
        names::NAME_BYTES_MAX,
        read::short_text,
    },
};

/// Writes of names about which nothing is decided, by dot.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Undecided(pub(crate) BTreeMap<NodeId, BTreeSet<(u64, AccountId, UniqueId)>>);

/// Who has a name that is not beyond doubt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Contenders {
    /// Nobody but who may have it.
    None,
    /// Several, about whom nothing is decided: all of them.
    Rivals(Vec<Entity>),
    /// Those that lost it, and who has it instead, if it is known.
    Quarantined { holder: Option<UniqueId>, lost: Vec<Entity> },
}

impl Undecided {
    pub(crate) fn put(&mut self, entity: Entity, dot: Dot, undecided: bool) {
        let entry = (dot.counter, entity.account, entity.id);
        if undecided {
            self.0.entry(dot.actor).or_default().insert(entry);
        } else if let Some(of_node) = self.0.get_mut(&dot.actor) {
            of_node.remove(&entry);
            if of_node.is_empty() {
                self.0.remove(&dot.actor);
            }
        }
    }

    pub(crate) fn of(&self, node: NodeId) -> impl Iterator<Item = (u64, Entity)> {
        let entity = |(seq, account, id): &(u64, AccountId, UniqueId)| {
            (*seq, Entity { account: *account, id: *id })
        };
        self.0.get(&node).into_iter().flatten().map(entity)
    }
}

/// The names that a slot gives, each with the writes that gave it.
pub(crate) fn names<'a>(
    entity: Entity,
    siblings: impl IntoIterator<Item = &'a Sibling<Meta>>,
) -> Vec<(NameKey, Vec<Dot>)> {
    let Entity { account, id } = entity;
    let mut names: Vec<(NameKey, Vec<Dot>)> = Vec::new();
    let Some(kind) = id.kind().filter(|kind| is_named(*kind)) else { return names };
    for Sibling { dot, meta: _, value } in siblings {
        let text = value.as_deref().map(v1::Text::decode);
        let Some(Ok(v1::Text { text })) = text else { continue };
        let name = NameKey::new(account, kind, &text);
        match names.iter_mut().find(|(known, _)| *known == name) {
            Some((_, dots)) => dots.push(*dot),
            None => names.push((name, vec![*dot])),
        }
    }
    names
}

/// What no call makes the control plane would refuse: it is never decided.
pub(crate) fn is_name(name: &NameKey) -> bool {
    !name.fold.is_empty() && name.fold.len() <= NAME_BYTES_MAX
}

fn is_named(kind: UniqueIdKind) -> bool {
    match kind {
        UniqueIdKind::User
        | UniqueIdKind::Group
        | UniqueIdKind::Role
        | UniqueIdKind::Policy
        | UniqueIdKind::InstanceProfile
        | UniqueIdKind::Instance
        | UniqueIdKind::ServerCertificate
        | UniqueIdKind::OidcProvider
        | UniqueIdKind::SamlProvider
        | UniqueIdKind::MfaDevice => true,
        UniqueIdKind::Root
        | UniqueIdKind::DelegationRequest
        | UniqueIdKind::AccessKey
        | UniqueIdKind::SessionKey => false,
    }
}

pub(crate) fn has_lost(decision: &Decision, id: UniqueId, dots: &[Dot]) -> bool {
    decision.lost.iter().any(|lost| lost.id == id && dots.contains(&lost.dot))
}

impl dyn Reader + '_ {
    /// The names that an entity may have, with the writes that gave them; none if it is gone.
    pub(crate) fn claims_of(&self, entity: Entity) -> Vec<(NameKey, Vec<Dot>)> {
        if !self.may_exist(entity) {
            return Vec::new();
        }
        names(entity, self.slot(&NAME.key(entity.account, entity.id)))
    }

    /// The writes by which an entity may have a name; `None` if it has another, or is gone.
    pub(crate) fn claims_to(&self, name: &NameKey, entity: Entity) -> Option<Vec<Dot>> {
        let mut claims = self.claims_of(entity).into_iter();
        claims.find(|(its, _)| its == name).map(|(_, dots)| dots)
    }

    pub(crate) fn named(&self, name: &NameKey) -> Vec<Entity> {
        let account = name.account;
        self.index().living(name).map(|id| Entity { account, id }).collect()
    }

    /// Whoever may have a name and may exist, the likeliest first, then who was given it first:
    /// whoever had heard of another name comes after that with all its own.
    pub(crate) fn live(&self, name: &NameKey) -> Vec<(Entity, Vec<Dot>)> {
        let dots = |entity| Some((entity, self.claims_to(name, entity)?));
        let mut live: Vec<_> = self.named(name).into_iter().filter_map(dots).collect();
        live.sort_by_cached_key(|(entity, dots)| {
            let slot = self.slot(&NAME.key(entity.account, entity.id)).iter();
            let given = slot.filter(|sibling| dots.contains(&sibling.dot));
            let first = given.map(|Sibling { dot, meta, .. }| (meta.hlc, dot.actor, dot.counter));
            (self.doubt_about(*entity, dots), first.min())
        });
        live
    }

    /// Whether an entity has its name only if somebody is doubted who gave it another or deleted
    /// it, and whether it may not exist.
    pub(crate) fn doubt_about(&self, entity: Entity, dots: &[Dot]) -> (bool, bool) {
        let Entity { account, id } = entity;
        let [head, name] = [HEAD.key(account, id), NAME.key(account, id)];
        let exists = self.state().get(&head).iter().any(|sibling| sibling.value.is_some());
        let has_name = self.state().get(&name).iter().any(|sibling| dots.contains(&sibling.dot));
        (!(exists && has_name), self.narrow(&HEAD, entity).is_none())
    }

    pub(crate) fn is_decided(&self, name: &NameKey, id: UniqueId, dots: &[Dot]) -> bool {
        match self.names().decisions.get(name) {
            // Who was called otherwise meanwhile may have lost it to somebody by now.
            Some(Decision { holder, lost: _ })
                if holder.is_some_and(|h| h.id == id && dots.contains(&h.dot)) =>
            {
                true
            }
            Some(decision) => has_lost(decision, id, dots),
            None => {
                let settled = |dot| covers(&self.names().settled, dot);
                dots.iter().any(settled) && self.unsaid_holder(name) == Some(id)
            }
        }
    }

    /// Who holds a name for good, if that is decided and it did not give it up.
    pub fn holder(&self, name: &NameKey) -> Option<UniqueId> {
        match self.names().decisions.get(name) {
            Some(Decision { holder: Some(Claim { id, dot }), lost: _ }) => {
                let entity = Entity { account: name.account, id: *id };
                let arrived = covers(self.state().vector(), dot);
                let holds = !arrived || self.claims_to(name, entity).is_some();
                holds.then_some(*id)
            }
            Some(Decision { holder: None, lost: _ }) => None,
            None => self.unsaid_holder(name),
        }
    }

    /// Who holds a name that the table need not have. Of two (one was deleted or renamed, and came
    /// back by a call that raced that, or by a doubt) the likelier.
    fn unsaid_holder(&self, name: &NameKey) -> Option<UniqueId> {
        let settled = &self.names().settled;
        if settled.is_empty() {
            return None;
        }
        let mut live = self.live(name);
        live.retain(|(_, dots)| dots.iter().any(|dot| covers(settled, dot)));
        let doubt = |(entity, dots): &(Entity, Vec<Dot>)| self.doubt_about(*entity, dots);
        match live.as_slice() {
            [] => None,
            [(one, _)] => Some(one.id),
            [first, second, ..] => (doubt(first) < doubt(second)).then_some(first.0.id),
        }
    }

    /// Who has a name that others have too, or that was decided to be another's.
    pub(crate) fn contenders(&self, name: &NameKey) -> Contenders {
        let live = self.live(name);
        let decision = self.names().decisions.get(name);
        if live.len() < 2 && decision.is_none() {
            return Contenders::None;
        }
        let holder = self.holder(name);
        let all = live.iter().map(|(entity, _)| *entity);
        let lost: Vec<Entity> = match holder {
            Some(holder) => all.filter(|entity| entity.id != holder).collect(),
            None => {
                let lost = |(entity, dots): &&(Entity, Vec<Dot>)| {
                    decision.is_some_and(|decision| has_lost(decision, entity.id, dots))
                };
                live.iter().filter(lost).map(|(entity, _)| *entity).collect()
            }
        };
        if !lost.is_empty() {
            let rest = || live.iter().find(|(entity, _)| !lost.contains(entity));
            let holder = holder.or_else(|| rest().map(|(entity, _)| entity.id));
            return Contenders::Quarantined { holder, lost };
        }
        let certain = live.iter().any(|(entity, _)| self.narrow(&HEAD, *entity).is_some());
        if holder.is_none() && live.len() > 1 && certain {
            Contenders::Rivals(live.into_iter().map(|(entity, _)| entity).collect())
        } else {
            Contenders::None
        }
    }

    /// Whether an entity must not be relied on: it lost a name that it may have, or another that
    /// must exist, or must if nobody's right to make it is doubted, may have it too and nothing is
    /// decided.
    pub(crate) fn has_rival(&self, entity: Entity) -> bool {
        if entity.id.kind().is_none() {
            return true;
        }
        if !self.may_have_rivals() || self.is_sole_claimant(entity) {
            // INVARIANT: a command's dependencies are the same on both paths.
            self.note_read(&HEAD.key_array(entity));
            self.note_read(&NAME.key_array(entity));
            return false;
        }
        self.claims_of(entity).into_iter().any(|(name, dots)| {
            let decision = self.names().decisions.get(&name);
            let others = self.named(&name).into_iter().filter(|other| *other != entity);
            let others: Vec<Entity> = others.collect();
            if decision.is_none() && others.is_empty() {
                return false;
            }
            match self.holder(&name) {
                Some(holder) => holder != entity.id,
                None => {
                    let has_lost =
                        |id, dots: &[Dot]| decision.is_some_and(|d| has_lost(d, id, dots));
                    let in_the_way = |other: &Entity| {
                        let dots = self.claims_to(&name, *other).unwrap_or_default();
                        self.was_made(*other) && !has_lost(other.id, &dots)
                    };
                    has_lost(entity.id, &dots) || others.iter().any(in_the_way)
                }
            }
        })
    }

    /// Returns true if no name is shared, and no decision gives the entity's name to another one.
    fn is_sole_claimant(&self, entity: Entity) -> bool {
        let is_own = |(kind, name)| {
            let decision = self.names().decisions.get(&NameKey::new(entity.account, kind, name));
            decision.is_none_or(|it| it.holder.is_some_and(|holder| holder.id == entity.id))
        };
        self.index().crowded().is_empty()
            && entity
                .id
                .kind()
                .zip(short_text(self.slot(&NAME.key_array(entity))))
                .is_some_and(is_own)
    }

    /// Returns false if no two entities share a name, and all decisions about names are settled.
    pub(crate) fn may_have_rivals(&self) -> bool {
        !self.index().crowded().is_empty() || !self.names().decisions.is_empty()
    }

    /// The names that an entity may have, if [`Self::has_rival`] rests on who has them and what is
    /// decided about them alone: each was given to it for good, or nobody else has it.
    pub(crate) fn own_names(&self, entity: Entity) -> Option<Vec<NameKey>> {
        entity.id.kind()?;
        let claims = self.claims_of(entity).into_iter();
        let names: Vec<NameKey> = claims.map(|(name, _)| name).collect();
        let is_own = |name: &NameKey| match self.names().decisions.get(name) {
            Some(Decision { holder, lost: _ }) => holder.is_some_and(|h| h.id == entity.id),
            None => self.named(name).iter().all(|other| *other == entity),
        };
        names.iter().all(is_own).then_some(names)
    }

    /// Whether a name is known to be another's than those that this state has.
    pub(crate) fn is_held_elsewhere(&self, name: &NameKey) -> bool {
        let held = |Claim { id: _, dot }: Claim| !covers(self.state().vector(), &dot);
        let decision = self.names().decisions.get(name);
        decision.and_then(|decision| decision.holder).is_some_and(held)
    }

    /// Whoever may have a name and may exist, each with whether it may be relied on.
    pub fn bearers(&self, name: &NameKey) -> BTreeMap<UniqueId, bool> {
        let bearers = self.live(name).into_iter();
        bearers.map(|(entity, _)| (entity.id, self.can_act(entity))).collect()
    }

    /// Whether any name that a node gave is undecided.
    pub fn has_provisional_names_of(&self, node: NodeId) -> bool {
        self.undecided().0.contains_key(&node)
    }

    /// How many names are undecided.
    pub fn provisional_names(&self) -> usize {
        self.undecided().0.values().map(BTreeSet::len).sum()
    }
}
