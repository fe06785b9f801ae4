//! Tells the doubted calls of valid callers from those of revoked ones.
//!
//! A call is also doubted if it might have failed, as when a doubted call had emptied the user that
//! it deletes, or if the node cannot tell whether its caller was revoked. No decision may undo the
//! revocations of such a call.
//!
//! **Invariants.** Only decisions read the results, so they are no merge rules. A node saves them
//! when the call becomes stable, and keeps them while a view has the call.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use crdt::{Dot, Name, NodeId, Sibling, State, VersionVector};
use model::{Credential, KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{
    Doubts, Unsettled,
    declared::{is_precondition, meaning},
    documents::{Documents, Parsed},
    name,
    possible::{Counts, Outlook},
    recheck::{REPLACEMENTS_MAX, refused},
    standing,
};
use crate::{
    facts::{fact::Fact, keys::fact_in, marker, record::Record},
    reader::Contents,
    state::field,
};

/// The longest chain of callers, each with its right from the one before, that a node follows.
const CHAIN_MAX: usize = 16;

/// Finds the callers that were certainly revoked.
struct Revoked<'a> {
    doubts: &'a Doubts,
    context: (&'a State<Meta>, &'a Documents<'a>),
    known: RefCell<BTreeMap<Name, bool>>,
}

impl Doubts {
    /// Returns true for a doubted transaction whose caller some order of the calls would refuse.
    pub(crate) fn is_revoked(&self, contents: &Contents, dot: &Dot) -> bool {
        let documents = &Documents::new(contents, Parsed::default());
        Revoked::new(self, (&contents.state, documents)).has(name(dot), CHAIN_MAX)
    }

    /// The same for a write, which an earlier release may have made stable without a result.
    pub(crate) fn has_revoked_author(&self, contents: &Contents, write: &Sibling<Meta>) -> bool {
        let results = [&self.authorized, &self.revoked, &self.uncertain];
        if self.is_stable(&write.dot) && results.iter().all(|it| !it.contains(&name(&write.dot))) {
            // Those releases doubted sessions without evaluating their trust.
            return !matches!(write.meta.call.author.credential, Credential::Session { .. });
        }
        self.is_revoked(contents, &write.dot)
    }

    /// Returns true for a doubted transaction whose caller no concurrent call may have revoked.
    pub(crate) fn is_authorized(
        &self,
        contents @ Contents { state, .. }: &Contents,
        dot: &Dot,
    ) -> bool {
        if self.is_stable(dot) {
            return self.authorized.contains(&name(dot));
        }
        self.has_authority((state, &Documents::new(contents, Parsed::default())), name(dot))
    }

    /// Saves the result for each transaction that becomes stable, while its past is still known.
    pub(crate) fn save_authorized(
        &mut self,
        contents @ Contents { state, .. }: &Contents,
        stable: &VersionVector,
    ) {
        let documents = Documents::new(contents, Parsed::default());
        let is_due =
            |(node, seq): &Name| (self.stable.get(node) + 1..=stable.get(node)).contains(seq);
        let due = self.watches.troubled.iter().copied().filter(is_due);
        let (valid, others): (Vec<_>, Vec<_>) =
            due.partition(|dot| self.has_authority((state, &documents), *dot));
        let revoked = Revoked::new(self, (state, &documents));
        let (certain, uncertain): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|dot| revoked.has(*dot, CHAIN_MAX));
        self.authorized.extend(valid);
        self.revoked.extend(certain);
        self.uncertain.extend(uncertain);
    }

    /// Drops the results that no conflict can need.
    pub(crate) fn prune_authorized(&mut self) {
        if [&self.authorized, &self.revoked, &self.uncertain].iter().any(|it| !it.is_empty()) {
            let hidden = self.views.keys().flat_map(|key| self.past.gone(key));
            let shown = self.views.keys().filter_map(|key| self.views.get(key)).flatten();
            let needed = BTreeSet::from_iter(shown.chain(hidden).map(|side| name(&side.dot)));
            self.authorized.retain(|dot| needed.contains(dot));
            self.uncertain.retain(|dot| needed.contains(dot));
            self.revoked.retain(|dot| needed.contains(dot) || self.unsettled.contains_key(dot));
        }
    }

    fn has_authority(&self, context: (&State<Meta>, &Documents<'_>), dot: Name) -> bool {
        let Some(own) = self.unsettled.get(&dot).filter(|it| !it.doubters.is_empty()) else {
            return false;
        };
        let seen = own.seen(dot);
        self.revocations(dot, own, &seen).next().is_none()
            && self.unforgiven(dot, own).is_never()
            && Record::among(own.keys.iter())
                .is_none_or(|it| self.permits(context, (dot, &seen), Counts::WithoutRivals, it))
    }

    /// Returns each marker of a call's authority that may be gone, with the concurrent transaction
    /// that took it or the doubted one that gave it.
    fn revocations<'a>(
        &'a self,
        dot: Name,
        own: &'a Unsettled,
        seen: &'a VersionVector,
    ) -> impl Iterator<Item = (UniqueId, Name)> {
        let revokes = move |&(id, at): &(UniqueId, Name)| {
            let other = self.unsettled.get(&at).filter(|it| own.is_bound(id, it.account()));
            other.filter(|_| at != dot).is_some_and(|other| match seen.get(&at.0) >= at.1 {
                true => other.passed_on(seen).is_some_and(|mut causes| causes.next().is_some()),
                false => {
                    other.may_take(id)
                        && other.seen(at).get(&dot.0) < dot.1
                        && !other.spares(id, own.keys.iter())
                }
            })
        };
        // A session also depends on the issues behind it, as on copied values.
        let sources = own.keys.iter().filter_map(|key| {
            let (_, Fact::Copies(node, seq)) = fact_in(key)? else { return None };
            self.unsettled.get(&(NodeId(node), seq))
        });
        let issues =
            sources.flat_map(|it| &it.changes).map(|it| it.0).filter(|id| marker::is_issue(*id));
        let changes = |id| self.changing.of(id).map(move |at| (id, at));
        issues.chain(own.authority()).flat_map(changes).filter(revokes)
    }

    /// Rechecks a record without the parts that doubt a call although no permission was removed.
    /// A wrong `true` only upholds a revocation.
    fn permits(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        (dot, deps): (Name, &VersionVector),
        counts: Counts<'_>,
        mut record: Record,
    ) -> bool {
        // A rename pins its target's name and path.
        let is_callers = |id| record.decisions.iter().any(|it| it.principal.id == id);
        record.pinned.retain(|key| {
            !field::of(key).is_in_arn() || KeyRef::from_bytes(key).is_ok_and(|it| is_callers(it.id))
        });
        // The password policy can permit this call too, and the record does not show that.
        record.decisions.retain(|it| !it.action.eq_ignore_ascii_case("iam:ChangePassword"));
        let outlook = Outlook { doubts: self, state, own: Some(dot), deps, before: deps, counts };
        refused(outlook, documents, &record, REPLACEMENTS_MAX).is_never()
    }
}

impl<'a> Revoked<'a> {
    fn new(doubts: &'a Doubts, context: (&'a State<Meta>, &'a Documents<'a>)) -> Self {
        Self { doubts, context, known: RefCell::default() }
    }

    fn has(&self, dot @ (node, seq): Name, depth: usize) -> bool {
        if self.doubts.stable.get(&node) >= seq {
            return self.doubts.revoked.contains(&dot);
        }
        let known = self.known.borrow().get(&dot).copied();
        known.unwrap_or_else(|| {
            let result = depth > 0 && self.decide(dot, depth - 1);
            self.known.borrow_mut().insert(dot, result);
            result
        })
    }

    fn decide(&self, dot: Name, depth: usize) -> bool {
        let Self { doubts, context, .. } = *self;
        let Some(own) = doubts.unsettled.get(&dot).filter(|it| !it.doubters.is_empty()) else {
            return false;
        };
        // An undelete only gives, and another decision can take the place of a decision.
        if &*own.meta.call.action == "Undelete" || !doubts.unforgiven(dot, own).is_never() {
            return !doubts.has_authority(context, dot);
        }
        let (seen, is_revoked) = (&own.seen(dot), |earlier| self.has(earlier, depth));
        let is_certain = |(id, at): (UniqueId, Name)| {
            let is_concurrent = seen.get(&at.0) < at.1;
            marker::is_exact(id) && (is_concurrent || is_revoked(at))
        };
        doubts.revocations(dot, own, seen).any(is_certain)
            || Record::among(own.keys.iter()).is_some_and(|record| {
                !doubts.permits(context, (dot, seen), Counts::Certain(&is_revoked), record)
            })
    }
}

impl Unsettled {
    /// Returns the markers that it depends on for more than a precondition.
    fn authority(&self) -> BTreeSet<UniqueId> {
        let (author, facts) =
            (&self.meta.call.author, Vec::from_iter(self.keys.iter().filter_map(fact_in)));
        let (mut needed, mut preconditions) = (BTreeSet::new(), BTreeSet::new());
        for &(about, fact) in &facts {
            // An import depends on all parts that it replaces.
            let is_own = about.id == author.principal;
            let is_replaced = fact == Fact::Whole
                && self.has_record()
                && facts.contains(&(about, Fact::Replaces));
            let set = if is_replaced || is_precondition(fact, is_own) {
                &mut preconditions
            } else {
                &mut needed
            };
            set.extend(meaning(about, fact).needs.into_iter().flatten());
        }
        needed.extend(standing::of_author(author));
        needed.extend(Record::among(self.keys.iter()).into_iter().flat_map(|it| it.markers));
        let counts = |id: &UniqueId| {
            needed.contains(id) || !preconditions.contains(id) && !marker::is_freed_name(*id)
        };
        self.rests.iter().copied().filter(counts).collect()
    }
}
