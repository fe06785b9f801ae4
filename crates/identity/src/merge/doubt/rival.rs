//! Rivals: two transactions that wrote one slot differently, or gave one name to two entities, and
//! had not heard of each other.
//!
//! Had the other come first, the one is refused, or its word does not stand. So whoever's right
//! rests on what the one gave is doubted by the other.
//!
//! **Invariants.** Who are rivals depends on the two transactions alone.
//!
//! **Must not know:** what a right rests on.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Cause as _, Dot, Name, Sibling, State, VersionVector, Write, covers};
use model::{Key, UniqueId};
use wire::transaction::Meta;

use super::{Change, Doubts, change, name, says_nothing, when::Cause};
use crate::{
    credentials::reencrypt::is_reencryption,
    facts::marker,
    merge::reencrypted::{comparable, is_same},
    state::field::{self, ACCESS_KEY_STATUS},
};

/// A write, and what stood in its slot.
pub(super) type Found<'a> = (&'a Write, &'a [Sibling<Meta>]);

impl Doubts {
    /// Finds the rivals of a transaction that has just been taken down, by those of its writes that
    /// found something of which it had not heard.
    pub(super) fn meet(
        &mut self,
        (dot, deps): (Dot, &VersionVector),
        writes: &[Found<'_>],
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let mut rivals = BTreeSet::new();
        for (Write { key, value }, siblings) in writes {
            let unheard = siblings.iter().filter(|sibling| !covers(deps, &sibling.dot));
            let unheard = unheard.chain(self.past.unheard(key, deps));
            let others = unheard.filter(|sibling| {
                !is_reencryption(&sibling.meta)
                    && !is_same(key, sibling.value.as_ref(), value.as_ref())
            });
            rivals.extend(others.map(|sibling| name(&sibling.dot)));
        }
        let dot = name(&dot);
        rivals.extend(self.namesakes(dot, |node| deps.get(node) + 1));
        rivals.into_iter().for_each(|rival| self.pair(dot, rival, stale));
    }

    /// Who gave another entity a name that a transaction gave, of those of each node from a seq on.
    fn namesakes(&self, dot: Name, from: impl Fn(&crdt::NodeId) -> u64) -> Vec<Name> {
        let Some(transaction) = self.unsettled.get(&dot) else { return Vec::new() };
        let gives_name = |id: &UniqueId| marker::is_name(*id) && transaction.may_take(*id);
        let given = transaction.changes.iter().map(|(id, _)| *id).filter(gives_name);
        let of_node = |(id, node): (UniqueId, _)| {
            let all = self.changing.of_node(id, node, from(&node)..=u64::MAX);
            // Who gives a name up is nobody's rival by that.
            all.filter(move |other| self.unsettled.get(other).is_some_and(|o| o.may_take(id)))
        };
        let all = given.flat_map(|id| self.changing.nodes(id).map(move |node| (id, node)));
        let named = |name: &Name| {
            let keys = self.unsettled.get(name).into_iter().flat_map(|other| other.keys.iter());
            keys.filter(|key| field::of(key).holds_name()).collect::<Vec<_>>()
        };
        let own = named(&dot);
        all.flat_map(of_node).filter(|other| named(other) != own).collect()
    }

    /// Makes two concurrent transactions each other's rivals.
    fn pair(&mut self, one: Name, other: Name, stale: &mut BTreeSet<Box<[u8]>>) {
        // A deactivation makes no call possible, and refuses no deletion. A hold only waits.
        let is_deactivation = |dot: &Name| {
            let keys = self.unsettled.get(dot).into_iter().flat_map(|it| it.keys.iter());
            keys.filter(|key| !says_nothing(key))
                .map(Key::tag_of)
                .eq([Some(ACCESS_KEY_STATUS.tag())])
                && self.unsettled.get(dot).is_some_and(|it| {
                    it.has_record()
                        && it.changes.iter().any(|(_, change)| *change == Change::MayTake)
                })
        };
        let is_hold = |dot: &Name| self.unsettled.get(dot).is_some_and(|it| it.is_hold());
        if ![one, other].iter().any(|dot| is_deactivation(dot) || is_hold(dot)) {
            self.add_rival(one, other, stale);
            self.add_rival(other, one, stale);
        }
    }

    /// Makes `other` doubt each transaction that relied on `one` without knowing of `other`.
    pub(super) fn add_rival(&mut self, one: Name, other: Name, stale: &mut BTreeSet<Box<[u8]>>) {
        let Some(rival) = self.unsettled.get(&other).map(|it| Cause::of(other, &it.meta)) else {
            return;
        };
        let Some(transaction) = self.unsettled.get_mut(&one).map(Arc::make_mut) else { return };
        if transaction.rivals.iter().any(|known| known.is(other)) {
            return;
        }
        transaction.rivals.push(rival.clone());
        let leads = transaction.leads.clone();
        self.watches.shake(one);
        self.note_rival(one, &rival);
        for lead in leads {
            self.doubt(lead, &rival, stale);
        }
    }

    /// Finds the rivals among what only either of two states had applied, before these join.
    pub(super) fn meet_all(
        &mut self,
        states: [&State<Meta>; 2],
        [ours, theirs]: [&BTreeSet<Name>; 2],
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let mut pairs: BTreeSet<(Name, Name)> = BTreeSet::new();
        let written = ours.iter().filter_map(|dot| self.unsettled.get(dot));
        let keys = written.flat_map(|transaction| transaction.keys.iter());
        // Thousands may have written one slot, nearly all of them the same.
        for key in keys.filter(|key| change::has_rivals(key)).collect::<BTreeSet<_>>() {
            let standing = states.into_iter().flat_map(|state| state.get(key));
            let mut by_value: BTreeMap<_, [BTreeSet<Name>; 2]> = BTreeMap::new();
            let all = standing.chain(self.past.gone(key));
            for Sibling { dot, value, .. } in all.filter(|one| !is_reencryption(&one.meta)) {
                let value = comparable(key, value.as_ref());
                let (dot, by) = (name(dot), by_value.entry(value).or_default());
                for (by, side) in by.iter_mut().zip([ours, theirs]) {
                    by.extend(side.contains(&dot).then_some(dot));
                }
            }
            for (value, [ours, _]) in &by_value {
                let others = by_value.iter().filter(|(other, _)| *other != value);
                let others = others.flat_map(|(_, [_, theirs])| theirs);
                pairs.extend(others.flat_map(|other| ours.iter().map(|dot| (*dot, *other))));
            }
        }
        for dot in ours {
            pairs.extend(self.namesakes(*dot, |_| 0).into_iter().map(|other| (*dot, other)));
        }
        pairs.retain(|(_, other)| theirs.contains(other));
        pairs.into_iter().for_each(|(one, other)| self.pair(one, other, stale));
        // Of a rival that one state knew, the other may have had those who relied.
        let unheard = |(lead, rival): &(Name, Cause)| {
            let is_in = |side: &BTreeSet<Name>| {
                rival.parts().iter().all(|it| side.contains(&name(&it.dot)))
            };
            ours.contains(lead) && is_in(theirs) || theirs.contains(lead) && is_in(ours)
        };
        let relied = self.unsettled.values().filter(|transaction| !transaction.rivals.is_empty());
        let relied = relied.flat_map(|transaction| {
            let leads = transaction.leads.iter();
            leads.flat_map(|lead| transaction.rivals.iter().map(|rival| (*lead, rival.clone())))
        });
        let relied: Vec<_> = relied.filter(unheard).collect();
        relied.into_iter().for_each(|(lead, rival)| self.doubt(lead, &rival, stale));
    }
}
