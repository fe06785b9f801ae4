//! Finds the transactions that need a recheck after a change.
//!
//! A heal applies thousands of transactions of each side, so a change must not visit the concurrent
//! transactions that it cannot affect.
//!
//! **Invariants.** A change wakes at least the transactions whose recheck it changes. The index is
//! derived, may list too much, and is in no snapshot.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fmt, mem,
};

use crdt::{Name, State, VersionVector};
use model::{AccountId, Key, KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{
    Doubts, Unsettled,
    by_id::ById,
    documents::{Documents, Parsed},
    missed::{OpenRaces, Race},
    when::Cause,
};
use crate::{
    facts::{marker::Marker, record::Record},
    organizations::organization::whole,
    reader::Contents,
    state::{
        entity::Entity,
        field::{self, HEAD, NAME},
    },
};

#[derive(Clone, Default)]
pub(super) struct Watches {
    /// The transactions with a record, by their principals and by the [`marker`]s of their slots.
    transactions: ById,
    /// The number of those transactions. Some may be stable.
    count: usize,
    principals: BTreeMap<UniqueId, Watch>,
    /// For each entity, the principals whose permissions it can be part of.
    watchers: BTreeMap<UniqueId, BTreeSet<UniqueId>>,
    /// The transactions that wrote a slot of an entity, and have a rival that did not write it.
    pub(super) rivalled: ById,
    /// The unsettled transactions that have a doubter or a rival.
    pub(super) troubled: BTreeSet<Name>,
    /// The transactions that got a doubter or a rival since the last review.
    shaken: BTreeSet<Name>,
    pub(super) races: OpenRaces,
    parsed: Parsed,
}

/// Blank, because the index depends on the order of arrival.
impl fmt::Debug for Watches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Watches")
    }
}

/// A principal with unstable transactions.
#[derive(Clone)]
pub(super) struct Watch {
    pub(super) account: AccountId,
    pub(super) management: AccountId,
    pub(super) actions: BTreeSet<String>,
    /// The entities whose policies can apply to it.
    entities: BTreeSet<UniqueId>,
}

impl Watches {
    /// Notes that a transaction got a doubter or a rival.
    pub(super) fn shake(&mut self, dot: Name) {
        self.troubled.insert(dot);
        self.shaken.insert(dot);
    }

    fn extend(&mut self, principal: UniqueId, entities: impl IntoIterator<Item = UniqueId>) {
        let Some(watch) = self.principals.get_mut(&principal) else { return };
        for id in entities.into_iter().filter(|id| watch.entities.insert(*id)) {
            self.watchers.entry(id).or_default().insert(principal);
        }
    }
}

impl Doubts {
    /// Rechecks a transaction that has just been applied, and those that it affects. Returns the
    /// slots whose views must be made again.
    pub(crate) fn review(
        &mut self,
        contents @ Contents { state, .. }: &Contents,
        (dot, deps): (Name, &VersionVector),
        record: Option<&Record>,
    ) -> BTreeSet<Box<[u8]>> {
        let Some(transaction) = self.unsettled.get(&dot).cloned() else { return BTreeSet::new() };
        let documents = Documents::new(contents, mem::take(&mut self.watches.parsed));
        transaction
            .keys
            .iter()
            .filter(|key| is_read(key))
            .for_each(|key| documents.note_write(state, key));
        self.follow_links(state, &transaction);
        let (mut woken, mut races) = (BTreeSet::new(), BTreeSet::new());
        // Its origin had seen every other transaction here, so none of them is concurrent with it.
        let is_alone =
            state.vector().iter().all(|it| *it.actor == dot.0 || deps.get(it.actor) >= it.counter);
        if !is_alone {
            races = self.missed_races(dot, &transaction);
            races.extend(self.watches.races.woken_by(&transaction));
            woken.extend(self.forgivers(dot));
            woken.extend(transaction.kept().next().map(|_| dot));
            let all = &self.watches.transactions;
            for marker in self.woken_by((state, &documents), &transaction, true) {
                let unheard = |node| all.of_node(marker, node, deps.get(&node) + 1..=u64::MAX);
                woken.extend(all.nodes(marker).flat_map(unheard));
            }
        }
        if let Some(record) = record {
            self.watch(state, dot, record);
            woken.extend((!is_alone && self.may_have_raced(record, dot, deps)).then_some(dot));
        }
        // No transaction has seen this one yet, so a doubt about it concerns no other, unless it
        // gave a name or made a grant permanent.
        let spreads =
            |key: &[u8]| Key::tag_of(key) == Some(NAME.tag()) || self.had_grant(state, key);
        let is_contained = !transaction.keys.iter().any(spreads);
        self.recheck_each(state, documents, (woken, races), is_contained.then_some(dot))
    }

    /// Rechecks every unstable transaction, after two states were joined.
    pub(crate) fn review_all(&mut self, contents @ Contents { state, .. }: &Contents) {
        self.watch_all(state);
        let raced = |(dot, transaction): (Name, &Unsettled)| {
            if transaction.kept().next().is_some() {
                return Some(dot);
            }
            let record = Record::among(transaction.keys.iter())?;
            self.may_have_raced(&record, dot, &transaction.seen(dot)).then_some(dot)
        };
        let woken = self.unstable().filter_map(raced).collect();
        let races = self.unstable().flat_map(|(dot, it)| self.missed_races(dot, it)).collect();
        let documents = Documents::new(contents, Parsed::default());
        let _views_are_made_again = self.recheck_each(state, documents, (woken, races), None);
    }

    /// Builds the index again.
    pub(crate) fn watch_all(&mut self, state: &State<Meta>) {
        self.watches = Watches::default();
        let is_troubled = |it: &Unsettled| !it.doubters.is_empty() || !it.rivals.is_empty();
        let troubled = self.unsettled.iter().filter(|(_, transaction)| is_troubled(transaction));
        self.watches.troubled = troubled.map(|(dot, _)| *dot).collect();
        for dot in self.watches.troubled.clone() {
            let rivals = self.unsettled.get(&dot).map(|it| it.rivals.clone()).unwrap_or_default();
            rivals.iter().for_each(|rival| self.note_rival(dot, rival));
        }
        let recorded = self.unstable().filter(|(_, transaction)| transaction.has_record());
        for dot in recorded.map(|(dot, _)| dot).collect::<Vec<_>>() {
            if let Some(record) =
                self.unsettled.get(&dot).and_then(|it| Record::among(it.keys.iter()))
            {
                self.watch(state, dot, &record);
            }
        }
        let removals = self.unstable().filter(|(_, it)| it.counts_while_valid());
        let races = Vec::from_iter(removals.flat_map(|(dot, it)| self.missed_races(dot, it)));
        races.into_iter().for_each(|race| self.watch_race(state, race));
    }

    /// Drops the stable transactions from the index once they may be half of it.
    pub(super) fn prune_watches(&mut self, state: &State<Meta>) {
        if self.watches.count >= 2 * self.unsettled.len() {
            self.watch_all(state);
        }
    }

    /// Lists a transaction under each entity of which it wrote a slot that its rival did not.
    pub(super) fn note_rival(&mut self, dot: Name, rival: &Cause) {
        let keys = self.unsettled.get(&dot).into_iter().flat_map(|it| it.keys.iter());
        let missed = keys.filter(|key| is_read(key) && !self.has_written(rival, key));
        let ids: Vec<_> = missed.filter_map(|key| Some(KeyRef::from_bytes(key).ok()?.id)).collect();
        ids.into_iter().for_each(|id| self.watches.rivalled.insert(id, dot));
    }

    fn recheck_each(
        &mut self,
        state: &State<Meta>,
        documents: Documents<'_>,
        (mut woken, mut races): (BTreeSet<Name>, BTreeSet<Race>),
        contained: Option<Name>,
    ) -> BTreeSet<Box<[u8]>> {
        let mut stale = BTreeSet::new();
        loop {
            for dot in woken
                .into_iter()
                .filter(|(node, seq)| self.stable.get(node) < *seq)
                .collect::<Vec<_>>()
            {
                let found = self.recheck((state, &documents), dot);
                found.causes().iter().for_each(|cause| self.doubt(dot, cause, &mut stale));
            }
            let shaken = mem::take(&mut self.watches.shaken);
            let shaken = shaken.iter().filter(|dot| Some(**dot) != contained);
            for transaction in shaken.clone().filter_map(|dot| self.unsettled.get(dot)) {
                races.extend(self.watches.races.woken_by(transaction));
            }
            let markers: BTreeSet<UniqueId> = shaken
                .clone()
                .filter_map(|dot| self.unsettled.get(dot))
                .flat_map(|transaction| self.woken_by((state, &documents), transaction, false))
                .collect();
            woken = markers.into_iter().flat_map(|it| self.watches.transactions.of(it)).collect();
            woken.extend(shaken.flat_map(|dot| self.keepers(*dot)));
            if !woken.is_empty() {
                continue;
            }
            // A removal reads the doubts about the transactions that precede it, so it comes last.
            let Some(race) = races.pop_first() else {
                self.watches.parsed = documents.into_parsed();
                return stale;
            };
            if [race.0, race.1].iter().all(|(node, seq)| self.stable.get(node) < *seq) {
                self.doubt_missed((state, &documents), race, &mut stale);
            }
        }
    }

    fn watch(&mut self, state: &State<Meta>, dot: Name, record: &Record) {
        self.watches.count += 1;
        let mut markers = Vec::from_iter(record.slots().filter_map(|key| marker(&key)));
        markers.dedup();
        for marker in markers {
            self.watches.transactions.insert(marker, dot);
        }
        for decision in &record.decisions {
            let principal @ Entity { account, id } = decision.principal;
            self.watches.transactions.insert(id, dot);
            if let Entry::Vacant(entry) = self.watches.principals.entry(id) {
                let (actions, entities) = (BTreeSet::new(), BTreeSet::new());
                entry.insert(Watch { account, management: record.management, actions, entities });
                let reached = self.reach(state, principal);
                self.watches.extend(id, reached.into_iter().chain([id]));
            }
            if decision.is_bound {
                self.watches.extend(id, [whole(), UniqueId::root(account)]);
            }
            let watch = self.watches.principals.get_mut(&id);
            if let Some(watch) = watch.filter(|watch| !watch.actions.contains(&decision.action)) {
                watch.actions.insert(decision.action.clone());
            }
        }
    }

    /// Extends each watch by the groups and policies that a transaction links to its entities.
    fn follow_links(&mut self, state: &State<Meta>, transaction: &Unsettled) {
        for key in transaction.keys.iter().filter(|key| field::of(key).is_permission()) {
            let Ok(KeyRef { account, id, .. }) = KeyRef::from_bytes(key) else { continue };
            let Some(watchers) = self.watches.watchers.get(&id).cloned() else { continue };
            let targets = self.targets(state, key).into_iter();
            let reach = |id| self.reach(state, Entity { account, id }).into_iter().chain([id]);
            let reached: Vec<_> = targets.flat_map(reach).collect();
            watchers.into_iter().for_each(|it| self.watches.extend(it, reached.iter().copied()));
        }
    }

    /// Returns the markers of the transactions that a new or a shaken transaction can affect.
    fn woken_by(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        transaction: &Unsettled,
        is_new: bool,
    ) -> Vec<UniqueId> {
        let mut markers = Vec::new();
        for key in transaction.keys.iter() {
            let Some(tag) = Key::tag_of(key) else { continue };
            markers.extend(is_read(key).then(|| marker(key)).flatten());
            let is_removed = tag == NAME.tag() && self.has_missed_doubter(state, key);
            if tag != HEAD.tag() && !field::rules(tag).is_permission() && !is_removed {
                continue;
            }
            let Ok(KeyRef { id, .. }) = KeyRef::from_bytes(key) else { continue };
            let is_affected = |principal: &&UniqueId| {
                let Some(watch) = self.watches.principals.get(*principal) else { return false };
                if tag == HEAD.tag() {
                    let existence = Marker::Existence(id).id();
                    return transaction.changes.iter().any(|(id, _)| Some(*id) == existence);
                }
                is_removed
                    || self.can_sway((state, documents), watch, key, is_new.then_some(transaction))
            };
            markers
                .extend(self.watches.watchers.get(&id).into_iter().flatten().filter(is_affected));
        }
        markers
    }

    /// Returns false if the transaction had seen every change of the data that its record reads.
    fn may_have_raced(&self, record: &Record, dot: Name, deps: &VersionVector) -> bool {
        let watches = record.decisions.iter().map(|decision| decision.principal.id);
        let watches = watches.filter_map(|id| self.watches.principals.get(&id));
        let slots = record.slots().filter_map(|key| Some(KeyRef::from_bytes(&key).ok()?.id));
        let slots = slots.flat_map(|id| Marker::Description(id).id().into_iter().chain([id]));
        let is_calm = self.watches.troubled.is_empty();
        let entities = watches.flat_map(|watch| watch.entities.iter().copied());
        let names =
            entities.clone().filter(|_| !is_calm).filter_map(|id| Marker::Description(id).id());
        entities.chain(names).chain(slots).any(|id| {
            self.changing.nodes(id).any(|node| {
                let first = if is_calm { deps.get(&node) + 1 } else { 0 };
                self.changing.of_node(id, node, first..=u64::MAX).any(|other| other != dot)
            })
        })
    }

    /// Returns true if a missed removal applies to a write to a slot, even an overwritten one.
    fn has_missed_doubter(&self, state: &State<Meta>, key: &[u8]) -> bool {
        let writes = state.get(key).iter().chain(self.past.gone(key));
        self.past.has_doubts(key)
            && writes.flat_map(|write| self.missed_causes(key, write)).next().is_some()
    }

    fn unstable(&self) -> impl Iterator<Item = (Name, &Unsettled)> {
        let all = self.unsettled.iter().filter(|((node, seq), _)| self.stable.get(node) < *seq);
        all.map(|(dot, transaction)| (*dot, &**transaction))
    }
}

fn is_read(key: &[u8]) -> bool {
    field::of(key).is_rechecked()
}

/// Returns the marker of a slot. An entity's id stands for its name and its path.
fn marker(key: &[u8]) -> Option<UniqueId> {
    let KeyRef { id, tag, .. } = KeyRef::from_bytes(key).ok()?;
    if field::rules(tag).is_in_arn() {
        return Some(id);
    }
    Marker::Slot(key).id()
}
