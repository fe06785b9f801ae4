//! The values that a slot can have when a transaction runs, in any order of the concurrent calls.
//!
//! Such a value is one that the transaction saw, one that a concurrent transaction wrote, or one
//! that returns because the transactions that overwrote it are doubted.
//!
//! **Invariants.** The results do not depend on garbage collection, which keeps every value that an
//! unstable transaction with a record has not seen overwritten.

use std::collections::BTreeMap;

use crdt::{Cause as _, Dot, Doubter, Name, Sibling, State, Value, VersionVector, covers};
use model::{KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{
    Doubts, Unsettled, name,
    when::{Cause, When},
};
use crate::{
    facts::marker::Marker,
    iam::{group::is_permanent, timed::is_copied_end},
};

/// A value, or its absence, and the condition on which a slot can have it.
pub(super) type Possible<'a> = (Option<&'a Value>, When);

/// The past as it matters to one transaction.
#[derive(Clone, Copy)]
pub(super) struct Outlook<'a> {
    pub(super) doubts: &'a Doubts,
    pub(super) state: &'a State<Meta>,
    /// The transaction. It is `None` at its origin, before it has a dot.
    pub(super) own: Option<Name>,
    /// The transactions that it had seen.
    pub(super) deps: &'a VersionVector,
    /// The transactions that are taken to precede it. They include `deps`.
    pub(super) before: &'a VersionVector,
    pub(super) counts: Counts<'a>,
}

/// The reasons for which a call counts as refused.
#[derive(Clone, Copy)]
pub(super) enum Counts<'a> {
    Everything,
    /// An earlier write counts as accepted although it has a rival.
    WithoutRivals,
    /// Only the reasons that certainly refuse it in some order. The function returns true for an
    /// earlier transaction whose caller was certainly revoked.
    Certain(&'a dyn Fn(Name) -> bool),
}

impl<'a> Outlook<'a> {
    pub(super) fn needs_certainty(&self) -> bool {
        matches!(self.counts, Counts::Certain(_))
    }

    /// Returns true if this cause of doubt about an earlier transaction counts.
    fn undoes(&self, cause: &Cause, earlier: Name) -> bool {
        let Counts::Certain(is_revoked) = self.counts else { return true };
        cause.is_missed() || is_revoked(earlier)
    }

    /// Returns the possible values of a slot. One value can be listed several times.
    pub(super) fn values(&self, key: &[u8]) -> Vec<Possible<'a>> {
        self.values_by(key, |_| true)
    }

    /// [`Self::values`], without the concurrent writes that `counts` refuses.
    pub(super) fn values_by(
        &self,
        key: &[u8],
        counts: impl Fn(&Sibling<Meta>) -> bool,
    ) -> Vec<Possible<'a>> {
        let siblings = self.state.get(key);
        let mut values = self.earlier(key);
        let unheard = siblings.iter().filter(|sibling| !covers(self.before, &sibling.dot));
        let unheard = unheard.chain(self.doubts.past.unheard(key, self.before));
        // A later write of the same value by the same node adds no condition.
        let mut first = BTreeMap::new();
        for sibling in unheard.filter(|one| counts(one)) {
            let known: &mut &Sibling<Meta> =
                first.entry((sibling.dot.actor, sibling.value.as_deref())).or_insert(sibling);
            if sibling.dot.counter < known.dot.counter {
                *known = sibling;
            }
        }
        for sibling in first.into_values().filter(|one| !self.follows(&one.dot)) {
            let cause = Cause::of(name(&sibling.dot), &sibling.meta);
            values.push((sibling.value.as_ref(), When::from_iter([cause])));
        }
        let certain: Vec<_> =
            values.iter().filter(|(_, when)| when.is_always()).map(|(value, _)| *value).collect();
        values.retain(|(value, when)| when.is_always() || !certain.contains(value));
        values
    }

    /// Returns the condition on which [`may_be_lost`](crate::iam::timed::may_be_lost) can hold for
    /// a slot with a grant.
    pub(super) fn lost_grant(&self, key: &[u8], counts_copies: bool) -> When {
        let counts = |one| is_permanent(one) || counts_copies && is_copied_end(key, one);
        let permanent = self.writes(key).filter(|(one, _)| counts(one));
        let doubted = permanent.map(|(one, when)| when.and(&self.doubted(key, one)));
        When::any(doubted).or(&self.missed_removal(key))
    }

    /// Returns the condition on which a missed removal applies to a slot.
    pub(super) fn missed_removal(&self, key: &[u8]) -> When {
        When::any(
            self.writes(key)
                .map(|(one, when)| when.and(&self.given(self.doubts.missed_causes(key, one)))),
        )
    }

    /// Returns the last writes to a slot that precede the transaction, and the concurrent ones.
    fn writes(&self, key: &[u8]) -> impl Iterator<Item = (&Sibling<Meta>, When)> {
        let (siblings, past) = (self.state.get(key), &self.doubts.past);
        let seen = past.seen(key, siblings, self.before).map(|one| (one, When::always()));
        let unheard = siblings.iter().filter(|sibling| !covers(self.before, &sibling.dot));
        let unheard = unheard.chain(past.unheard(key, self.before));
        let cause = |one: &Sibling<Meta>| When::from_iter([Cause::of(name(&one.dot), &one.meta)]);
        seen.chain(unheard.filter(|one| !self.follows(&one.dot)).map(move |one| (one, cause(one))))
    }

    /// Returns the condition on which a group or a policy may not exist.
    pub(super) fn missing(&self, id: UniqueId) -> When {
        let Some(marker) = Marker::Existence(id).id() else { return When::NEVER };
        let of = |dot: Name| {
            let other = self.doubts.unsettled.get(&dot)?;
            let own = Cause::of(dot, &other.meta);
            if other.may_take(marker) {
                return Some(self.unknown(dot, [own].iter()));
            }
            // Only a write that precedes the call can have made the entity exist.
            (self.before.get(&dot.0) >= dot.1).then(|| {
                let doubted = other.doubted();
                let causes = doubted.causes().iter().chain(&other.rivals);
                self.unknown(dot, causes.filter(|cause| self.undoes(cause, dot)))
            })
        };
        When::any(self.doubts.changing.of(marker).filter_map(of))
    }

    /// Returns the condition on which a rival may have refused an earlier write to one of an
    /// entity's slots. The value that this write replaced may be forgotten.
    pub(super) fn contested(&self, id: UniqueId, counts: impl Fn(&KeyRef<'_>) -> bool) -> When {
        let is_slot =
            |key: &&[u8]| KeyRef::from_bytes(key).is_ok_and(|it| it.id == id && counts(&it));
        let of = |dot: Name| {
            let other = self.doubts.unsettled.get(&dot)?;
            let is_missed = |rival: &&Cause| {
                other.keys.iter().filter(is_slot).any(|key| !self.doubts.has_written(rival, key))
            };
            Some(self.unknown(dot, other.rivals.iter().filter(is_missed)))
        };
        let rivalled = self
            .doubts
            .watches
            .rivalled
            .of(id)
            .filter(|_| matches!(self.counts, Counts::Everything));
        When::any(rivalled.filter(|(node, seq)| self.before.get(node) >= *seq).filter_map(of))
    }

    /// Returns true for the transaction itself, and for those that have seen it.
    fn follows(&self, dot: &Dot) -> bool {
        self.own.is_some_and(|(node, seq)| {
            let other = || self.doubts.unsettled.get(&name(dot));
            let has_seen = |other: &Unsettled| other.deps.iter().any(|d| d.0 == node && d.1 >= seq);
            if dot.actor == node {
                dot.counter >= seq
            } else {
                other().is_some_and(|it| has_seen(it))
            }
        })
    }

    /// Returns the causes as a condition for a node that has all that the transaction had seen.
    fn given<'c>(&self, causes: impl Iterator<Item = &'c Cause>) -> When {
        let can_precede =
            |cause: &&Cause| !cause.parts().iter().any(|part| self.follows(&part.dot));
        let is_news = |part: &&Doubter<Meta>| !covers(self.deps, &part.dot);
        let rest = |cause: &Cause| Cause::of_all(cause.parts().iter().filter(is_news).cloned());
        causes.filter(can_precede).map(rest).collect()
    }

    /// [`Self::given`] for the causes against another transaction. The origin has already acted on
    /// those that it knew.
    fn unknown<'c>(&self, (node, seq): Name, causes: impl Iterator<Item = &'c Cause>) -> When {
        let is_seen = self.deps.get(&node) >= seq;
        self.given(causes.filter(|cause| !(is_seen && cause.is_within(self.deps))))
    }

    fn doubted(&self, key: &[u8], sibling: &Sibling<Meta>) -> When {
        let causes = self.doubts.past.doubters(key, &sibling.dot).iter();
        self.given(causes.filter(|cause| self.undoes(cause, name(&sibling.dot))))
    }

    /// Returns the values that the preceding transactions can leave in a slot.
    pub(super) fn earlier(&self, key: &[u8]) -> Vec<Possible<'a>> {
        let siblings = self.state.get(key);
        let seen: Vec<_> = self.doubts.past.seen(key, siblings, self.before).collect();
        if seen.is_empty() {
            return vec![(None, When::always())];
        }
        if seen.iter().all(|sibling| self.doubted(key, sibling).is_never()) {
            return seen.into_iter().map(|one| (one.value.as_ref(), When::always())).collect();
        }
        self.restored(key, siblings)
    }

    /// A value stands if every later write is doubted, and none does if every write is.
    fn restored(&self, key: &[u8], siblings: &'a [Sibling<Meta>]) -> Vec<Possible<'a>> {
        let is_heard = |dot: &Dot| covers(self.before, dot);
        let gone = self.doubts.past.overwritten(key).into_iter().flat_map(|all| all.iter());
        let gone = gone.map(|gone| {
            let later = gone.by.iter().filter(|by| is_heard(&by.dot));
            (&gone.sibling, later.map(|by| name(&by.dot)).collect())
        });
        let writes: BTreeMap<Name, (&Sibling<Meta>, Vec<Name>)> = gone
            .chain(siblings.iter().map(|sibling| (sibling, Vec::new())))
            .filter(|(sibling, _)| is_heard(&sibling.dot))
            .map(|write| (name(&write.0.dot), write))
            .collect();
        // For each write, the condition on which it and all later ones are doubted.
        let mut undone: BTreeMap<Name, When> = BTreeMap::new();
        let (mut values, mut open): (_, Vec<Name>) = (Vec::new(), writes.keys().copied().collect());
        while let Some(dot) = open.pop() {
            let Some((sibling, later)) = writes.get(&dot).filter(|_| !undone.contains_key(&dot))
            else {
                continue;
            };
            let is_open = |dot: &&Name| writes.contains_key(*dot) && !undone.contains_key(*dot);
            if let Some(first) = later.iter().find(is_open) {
                open.extend([dot, *first]);
                continue;
            }
            let and_undone = |all: When, dot| undone.get(dot).map_or(When::NEVER, |it| all.and(it));
            let stands = later.iter().fold(When::always(), and_undone);
            undone.insert(dot, stands.and(&self.doubted(key, sibling)));
            values.push((sibling.value.as_ref(), stands));
        }
        values.push((None, undone.values().fold(When::always(), |all, one| all.and(one))));
        values.retain(|(_, when)| !when.is_never());
        values
    }
}

impl Doubts {
    /// Returns true if a rival wrote to a slot.
    pub(super) fn has_written(&self, rival: &Cause, key: &[u8]) -> bool {
        let parts = rival.parts().iter().filter_map(|part| self.unsettled.get(&name(&part.dot)));
        parts.flat_map(|other| other.keys.iter()).any(|own| own == key)
    }
}
