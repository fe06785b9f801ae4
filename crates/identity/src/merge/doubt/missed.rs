//! Makes a removal doubt the concurrent call that gave another item with the same names.
//!
//! **Invariants.** The result depends only on the set of applied transactions, and only grows with
//! it. No transaction that had seen the removal has a part in it.

mod open;
mod permission;

use std::{collections::BTreeSet, sync::Arc};

use crdt::{Dot, Name, State, advance};
use model::{Key, KeyRef, UniqueId};
use wire::transaction::Meta;

pub(super) use self::open::OpenRaces;
use super::{
    Doubts, Unsettled,
    documents::Documents,
    possible::{Counts, Outlook},
    says_nothing,
    when::{Cause, When},
};
use crate::{
    facts::{
        fact::Fact,
        keys::{fact_in, fact_key},
        marker::{self, Marker},
    },
    state::{entity::Entity, field},
};

/// A missed removal, and a concurrent transaction that follows one of its markers.
pub(super) type Race = (Name, Name);

impl Doubts {
    /// Returns the races between a transaction and the unstable ones that are concurrent with it.
    pub(super) fn missed_races(&self, dot: Name, transaction: &Unsettled) -> BTreeSet<Race> {
        let (mut races, deps) = (BTreeSet::new(), &transaction.seen(dot));
        let claims = transaction.changes.iter().map(|(id, _)| (*id, &self.resting, true));
        let follows = transaction.rests.iter().map(|id| (*id, &self.changing, false));
        for (id, others, is_removal) in claims.chain(follows).filter(|it| marker::is_missed(it.0)) {
            let first = |node| deps.get(&node).max(self.stable.get(&node)) + 1;
            let unheard =
                others.nodes(id).flat_map(|node| others.of_node(id, node, first(node)..=u64::MAX));
            for other in unheard.filter(|other| other.0 != dot.0) {
                if self.unsettled.get(&other).is_some_and(|it| it.seen(other).get(&dot.0) < dot.1) {
                    races.insert(if is_removal { (dot, other) } else { (other, dot) });
                }
            }
        }
        races.retain(|race| {
            self.sides(*race)
                .is_some_and(|(claims, follows)| follows.followed(&claims).next().is_some())
        });
        races
    }

    /// Doubts the writes that the removal would have undone.
    pub(super) fn doubt_missed(
        &mut self,
        context: (&State<Meta>, &Documents<'_>),
        race @ (removal, giver): Race,
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let Some((claims, follows)) = self.sides(race) else { return };
        self.watch_race(context.0, race);
        let cause = Cause::of(removal, &claims.meta);
        for (owner, slot) in follows.followed(&claims) {
            if slot.as_ref().is_some_and(|slot| spares(&claims, slot)) {
                continue;
            }
            let allowed = self.may_remove(context, race, owner);
            // A rival is one transaction, so a removal that needs more doubts the whole call.
            let Some(slot) = slot.filter(|_| allowed.is_always()) else {
                for cause in allowed.and(&When::from_iter([cause.clone()])).causes() {
                    self.doubt(giver, cause, stale);
                }
                continue;
            };
            if self.past.doubt(&slot, &Dot::new(giver.0, giver.1), &cause) {
                self.newly.dots.push(giver);
                stale.insert(slot);
            }
            self.add_rival(giver, removal, stale);
        }
    }

    fn sides(&self, (removal, giver): Race) -> Option<(Arc<Unsettled>, Arc<Unsettled>)> {
        self.unsettled.get(&removal).cloned().zip(self.unsettled.get(&giver).cloned())
    }

    /// Reads the state in which the removal runs if it follows the giver.
    fn after_giver<T>(
        &self,
        state: &State<Meta>,
        race @ (removal, giver): Race,
        read: impl FnOnce(Outlook<'_>) -> T,
    ) -> Option<T> {
        let (claims, follows) = self.sides(race)?;
        let deps = &claims.seen(removal);
        let before = &mut deps.clone();
        let seen = follows.seen(giver).into_iter().chain([Dot::new(giver.0, giver.1)]);
        seen.for_each(|dot| advance(before, dot));
        let own = Some(removal);
        Some(read(Outlook { doubts: self, state, own, deps, before, counts: Counts::Everything }))
    }
}

impl Unsettled {
    /// Returns true for a removal that claims markers, from feature level 5.
    pub(super) fn counts_while_valid(&self) -> bool {
        self.changes.iter().any(|(id, _)| marker::is_missed(*id))
            && self.keys.iter().filter_map(fact_in).any(|it| it.1 == Fact::WhileValid)
    }

    /// Returns the owner of each given item that a removal claims, with the item's slot if only
    /// that depends on the marker.
    fn followed(&self, removal: &Self) -> impl Iterator<Item = (Entity, Option<Box<[u8]>>)> {
        let found = Vec::from_iter(removal.found());
        self.keys.iter().filter_map(fact_in).filter_map(move |(owner, fact)| {
            let Fact::UnlessMissed(item) = fact else { return None };
            let mut words = item.splitn(4, ' ');
            let hash = words.next()?;
            let claimed = Marker::Missed(hash).id()?;
            let mut slot = || {
                let (id, tag) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
                Some(Key::new(owner.account, id, tag, words.next()?).to_bytes())
            };
            let is_found = |&(its, id): &(&str, &str)| {
                its == hash && (owner.id.as_str() == id || self.writes_to(id))
            };
            let counts = removal.changes.iter().any(|(id, _)| *id == claimed);
            (counts && !found.iter().any(is_found)).then(|| (owner, slot()))
        })
    }

    /// Returns the hash of each item that it removed, with the entity that it found.
    fn found(&self) -> impl Iterator<Item = (&str, &str)> {
        self.keys.iter().filter_map(|key| {
            let (_, Fact::Misses(item)) = fact_in(key)? else { return None };
            item.split_once(' ')
        })
    }

    /// Returns true if it writes a slot of the entity, or a link to it.
    fn writes_to(&self, id: &str) -> bool {
        let slots = self.keys.iter().filter(|key| !says_nothing(key));
        slots
            .filter_map(|key| KeyRef::from_bytes(key).ok())
            .any(|it| it.id.as_str() == id || field::rules(it.tag).is_link() && it.qualifier == id)
    }
}

/// Returns true if a missed replacement lists the user of a membership's slot.
fn spares(removal: &Unsettled, slot: &[u8]) -> bool {
    KeyRef::from_bytes(slot).is_ok_and(|KeyRef { account, id, .. }| {
        let listed = fact_key(account, UniqueId::root(account), Fact::Spares(id));
        removal.keys.iter().any(|key| *key == *listed)
    })
}
