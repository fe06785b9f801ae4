//! Keeps track of the races of unstable missed removals, which a third call can still decide.
//!
//! **Invariants.** A change wakes at least the races whose result it changes. The index is derived,
//! may list too much, and is in no snapshot. A stable transaction gets no further cause of doubt.

use std::{collections::BTreeSet, sync::Arc};

use crdt::{Dot, Name, NodeId, State, VersionVector};
use model::{KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{Doubts, Race, Unsettled};
use crate::{
    facts::{marker::Marker, record::Record},
    merge::doubt::by_id::ById,
    organizations::organization::whole,
    state::field::{self, HEAD},
};

#[derive(Clone, Default)]
pub(in crate::merge::doubt) struct OpenRaces {
    all: BTreeSet<Race>,
    /// Their removals, by each entity and by the marker of each other slot that decides the race.
    removals: ById,
}

impl OpenRaces {
    /// Returns the races that a write to a transaction's slots, or a doubt about it, can decide.
    pub(in crate::merge::doubt) fn woken_by(&self, transaction: &Unsettled) -> Vec<Race> {
        if self.all.is_empty() {
            return Vec::new();
        }
        let ids = transaction.keys.iter().flat_map(|key| {
            let is_read = |it: &KeyRef<'_>| it.tag == HEAD.tag() || field::of(key).is_rechecked();
            let entity = KeyRef::from_bytes(key).ok().filter(is_read).map(|it| it.id);
            entity.into_iter().chain(Marker::Slot(key).id())
        });
        let removals = BTreeSet::from_iter(ids.flat_map(|id| self.removals.of(id)));
        let of = |removal| self.all.range((removal, (NodeId(0), 0))..).copied();
        removals.into_iter().flat_map(|it| of(it).take_while(move |race| race.0 == it)).collect()
    }
}

impl Doubts {
    /// Lists a race under everything that its evaluation reads.
    pub(in crate::merge::doubt) fn watch_race(&mut self, state: &State<Meta>, race: Race) {
        let Some((claims, follows)) = self.sides(race).filter(|it| it.0.counts_while_valid())
        else {
            return;
        };
        let Some(record) = Record::among(claims.keys.iter()) else { return };
        let mut ids = Vec::from_iter(follows.followed(&claims).map(|(owner, _)| owner.id));
        for principal in record.decisions.iter().map(|it| it.principal) {
            ids.extend([principal.id, whole(), UniqueId::root(principal.account)]);
            ids.extend(self.reach(state, principal));
        }
        self.after_giver(state, race, |outlook| {
            ids.extend(outlook.ending_slots(&claims).filter_map(|it| Marker::Slot(it.1).id()));
        });
        self.watches.races.all.insert(race);
        ids.into_iter().for_each(|id| self.watches.races.removals.insert(id, race.0));
    }

    /// Returns `stable` without each giver that races an unstable removal, and without the
    /// transactions that had seen such a giver. Every node with the barrier's cut has both sides.
    pub(crate) fn hold_back(&self, stable: &VersionVector) -> VersionVector {
        let covers = |(node, seq): &Name| stable.get(node) >= *seq;
        let open = self.watches.races.all.iter().filter(|it| covers(&it.1) && !covers(&it.0));
        let mut givers = Vec::from_iter(open.map(|race| race.1));
        givers.sort_unstable();
        givers.dedup_by_key(|(node, _)| *node);
        if givers.is_empty() {
            return stable.clone();
        }
        let is_held = |(dot, transaction): &(&Name, &Arc<Unsettled>)| {
            let mut past = transaction.deps.iter().chain([*dot]);
            past.any(|(node, seq)| givers.iter().any(|it| it.0 == *node && it.1 <= *seq))
        };
        let lowered = stable.dots.iter().map(|(&node, &counter)| {
            let held = self.unsettled.range((node, 0)..=(node, counter)).find(is_held);
            Dot::new(node, held.map_or(counter, |((_, seq), _)| seq - 1))
        });
        lowered.filter(|dot| dot.counter > 0).collect()
    }
}
