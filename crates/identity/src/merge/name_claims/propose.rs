//! What to tell the control plane about names: who claims which, who gave one up, what is settled.
//!
//! **Invariants.** Nothing is told that a majority of the writers does not have on disk.
//!
//! **Must not know:** how the control plane decides.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, NodeId, VersionVector, covers, dominates};
use model::KeyRef;

use crate::{
    Claim, Decision, Merged, NameKey,
    reader::names::names,
    state::{
        entity::Entity,
        field::{self, HEAD, NAME},
        names::NAME_CLAIMS_MAX,
    },
};

/// Whose claims to propose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClaimScope {
    /// Of names that this node gave.
    Of(NodeId),
    /// Of names that any node gave.
    Anybodys,
}

/// What to tell the control plane about names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NameProposal {
    /// Of each name that is claimed, all who have it.
    pub claims: Vec<(NameKey, Claim)>,
    /// Claims of the table that were given up.
    pub released: Vec<(NameKey, Claim)>,
    /// Up to where all names are decided.
    pub settled: VersionVector,
    /// What it rests on: that of this state which a majority of the writers has on disk.
    pub safe: VersionVector,
}

/// Names that somebody gave up, with the writes that had given them.
type GivenUp = BTreeMap<NameKey, Vec<Dot>>;

/// The table is told what is settled once so many of its names are.
const TIDY_FROM: usize = 256;
/// Nothing is proposed while more transactions than this are not safe: then no quorum would take
/// it, or a great many come at once.
const UNSAFE_MAX: usize = 4096;

impl dyn Merged + '_ {
    /// What to propose, if there is anything. `safe` is what a majority of the writers has on disk.
    /// Nothing else is claimed, or counts as given up: were it lost with the disks that have it, a
    /// name would be nobody's, or another's than that of who is called so everywhere. And nothing
    /// else is settled, since who lacks something of it may propose nothing.
    pub fn propose_names(&self, whose: ClaimScope, safe: &VersionVector) -> Option<NameProposal> {
        let mut safe = safe.clone();
        safe.glb(self.state().vector());
        // What a node wrote last is safe last: a node that is cut off may have given thousands.
        let of = |node: NodeId| {
            let upto = safe.get(&node);
            let undecided = self.undecided().of(node).take_while(move |(seq, _)| *seq <= upto);
            undecided.map(|(_, entity)| entity)
        };
        if let ClaimScope::Of(node) = whose
            && of(node).next().is_none()
        {
            return None;
        }
        let changed = self.changed_after(&safe)?;
        let given_up = self.given_up_by(&changed, &safe);
        // They come first: a full table takes nothing but what makes room.
        let released = match whose {
            ClaimScope::Of(_) => Vec::new(),
            ClaimScope::Anybodys => self.released(NAME_CLAIMS_MAX, &given_up),
        };
        let max = NAME_CLAIMS_MAX - released.len();
        let claims = match whose {
            _ if max == 0 => Vec::new(),
            ClaimScope::Of(node) => self.claims(of(node), max, &safe, &given_up),
            ClaimScope::Anybodys => {
                let all = self.undecided().0.keys().flat_map(|node| of(*node));
                self.claims(all, max, &safe, &given_up)
            }
        };
        let settled = self.decided_upto(&safe, &given_up);
        // Who is given its name again all the time is never decided: it holds by what is settled.
        let helps = || {
            !dominates(&self.names().settled, &settled)
                && changed.iter().any(|entity| self.would_forget_holder(*entity, &safe))
        };
        let tidies = whose == ClaimScope::Anybodys
            && (self.names().count_settled(&settled) >= TIDY_FROM || helps());
        let any = tidies || !claims.is_empty() || !released.is_empty();
        any.then_some(NameProposal { claims, released, settled, safe })
    }

    fn claims(
        &self,
        entities: impl Iterator<Item = Entity>,
        max: usize,
        safe: &VersionVector,
        given_up: &GivenUp,
    ) -> Vec<(NameKey, Claim)> {
        let (mut claims, mut done) = (Vec::new(), BTreeSet::new());
        for entity in entities {
            for (name, dots) in self.claims_of(entity) {
                if self.is_decided(&name, entity.id, &dots) || !done.insert(name.clone()) {
                    continue;
                }
                let mut live = self.live(&name);
                live.sort_by_cached_key(|(entity, dots)| {
                    let (needs_doubt, may_not_exist) = self.doubt_about(*entity, dots);
                    let was_deleted = self.was_deleted(*entity);
                    (needs_doubt, was_deleted, may_not_exist, self.tenure(*entity, &name))
                });
                let mut dots = live.iter().flat_map(|(_, dots)| dots);
                if given_up.contains_key(&name) || !dots.all(|dot| covers(safe, dot)) {
                    continue;
                }
                if claims.len() + live.len() > max {
                    if claims.is_empty() {
                        continue;
                    }
                    return claims;
                }
                claims.extend(live.into_iter().filter_map(|(Entity { account: _, id }, dots)| {
                    Some((name.clone(), Claim { id, dot: *dots.first()? }))
                }));
            }
        }
        claims
    }

    /// Returns true for an entity that came back after its deletion. It must rank behind its
    /// successor, even if the successor's creation is doubted.
    fn was_deleted(&self, Entity { account, id }: Entity) -> bool {
        let head = HEAD.key(account, id);
        self.doubts().was_written(&head, None)
            || self.state().get(&head).iter().any(|side| side.value.is_none())
    }

    /// Claims of the table whose entities have the name no more.
    fn released(&self, max: usize, given_up: &GivenUp) -> Vec<(NameKey, Claim)> {
        let all = self.names().decisions.iter().flat_map(|(name, Decision { holder, lost })| {
            holder.iter().chain(lost).map(move |claim| (name, *claim))
        });
        let released = all.filter(|(name, Claim { id, dot })| {
            let entity = Entity { account: name.account, id: *id };
            covers(self.state().vector(), dot)
                && self.claims_to(name, entity).is_none()
                && !given_up.contains_key(name)
        });
        released.take(max).map(|(name, claim)| (name.clone(), claim)).collect()
    }

    /// Whose name or existence was written by what is not safe; `None` if too much is not.
    fn changed_after(&self, safe: &VersionVector) -> Option<BTreeSet<Entity>> {
        let keys = self.doubts().keys_after(safe, self.state().vector(), UNSAFE_MAX)?;
        let changed = keys.filter_map(|key| {
            let KeyRef { account, id, tag, qualifier: _ } = KeyRef::from_bytes(key).ok()?;
            field::rules(tag).claims_name().then_some(Entity { account, id })
        });
        Some(changed.collect())
    }

    /// What these gave up by what is not safe.
    fn given_up_by(&self, changed: &BTreeSet<Entity>, safe: &VersionVector) -> GivenUp {
        let mut given_up = GivenUp::new();
        for entity in changed.iter().copied() {
            let (key, claims) = (NAME.key(entity.account, entity.id), self.claims_of(entity));
            let before = names(entity, self.doubts().seen(&key, self.state().get(&key), safe));
            let gone =
                before.into_iter().filter(|(name, _)| !claims.iter().any(|(n, _)| n == name));
            gone.for_each(|(name, dots)| given_up.entry(name).or_default().extend(dots));
        }
        given_up
    }

    fn decided_upto(&self, safe: &VersionVector, given_up: &GivenUp) -> VersionVector {
        let (mut upto, earlier) = (safe.clone(), self.earlier_claims());
        for (node, seq) in &mut upto.dots {
            let settled = self.names().settled.get(node);
            let mut undecided = self.undecided().of(*node).map(|(undecided, _)| undecided);
            let gone = given_up.values().flatten().chain(&earlier).filter(|dot| dot.actor == *node);
            let gone = gone.map(|dot| dot.counter).filter(|seq| *seq > settled);
            let open = undecided.find(|seq| *seq > settled).into_iter().chain(gone).min();
            *seq = open.map_or(*seq, |open| (*seq).min(open - 1));
        }
        upto.dots.retain(|_, seq| *seq > 0);
        upto
    }
}
