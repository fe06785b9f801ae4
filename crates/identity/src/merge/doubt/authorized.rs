//! Tells the doubted calls of valid callers from those of revoked ones.
//!
//! A call is also doubted if it might have failed, as when a doubted call had emptied the user that
//! it deletes. No decision may undo the revocations of such a call.
//!
//! **Invariants.** Only decisions read the result, so it is no merge rule. A node saves the result
//! when the call becomes stable, and keeps it while a view has the call.

use std::collections::BTreeSet;

use crdt::{Dot, Name, NodeId, State, VersionVector};
use model::{KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{
    Doubts, Unsettled,
    declared::{is_precondition, meaning},
    documents::{Documents, Parsed},
    name,
    possible::Outlook,
    recheck::{REPLACEMENTS_MAX, refused},
    standing,
};
use crate::{
    facts::{fact::Fact, keys::fact_in, marker, record::Record},
    reader::Contents,
    state::field,
};

impl Doubts {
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
        let found = Vec::from_iter(due.filter(|dot| self.has_authority((state, &documents), *dot)));
        self.authorized.extend(found);
    }

    /// Drops the results that no conflict can need.
    pub(crate) fn prune_authorized(&mut self) {
        if !self.authorized.is_empty() {
            let hidden = self.views.keys().flat_map(|key| self.past.gone(key));
            let shown = self.views.keys().filter_map(|key| self.views.get(key)).flatten();
            let needed = BTreeSet::from_iter(shown.chain(hidden).map(|side| name(&side.dot)));
            self.authorized.retain(|dot| needed.contains(dot));
        }
    }

    fn has_authority(&self, context: (&State<Meta>, &Documents<'_>), dot: Name) -> bool {
        let Some(own) = self.unsettled.get(&dot).filter(|it| !it.doubters.is_empty()) else {
            return false;
        };
        let seen = own.seen(dot);
        let revokes = |id: UniqueId, at: Name| {
            let other = self.unsettled.get(&at).filter(|it| own.is_bound(id, it.account()));
            other.filter(|_| at != dot).is_some_and(|other| match seen.get(&at.0) >= at.1 {
                true => other.passed_on(&seen).is_some_and(|mut causes| causes.next().is_some()),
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
        !issues.chain(own.authority()).any(|id| self.changing.of(id).any(|at| revokes(id, at)))
            && self.unforgiven(dot, own).is_never()
            && Record::among(own.keys.iter())
                .is_none_or(|it| self.permits(context, (dot, &seen), it))
    }

    /// Rechecks a record without the parts that doubt a call although no permission was removed.
    /// A wrong `true` only upholds a revocation.
    fn permits(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        (dot, deps): (Name, &VersionVector),
        mut record: Record,
    ) -> bool {
        // A rename pins its target's name and path.
        let is_callers = |id| record.decisions.iter().any(|it| it.principal.id == id);
        record.pinned.retain(|key| {
            !field::of(key).is_in_arn() || KeyRef::from_bytes(key).is_ok_and(|it| is_callers(it.id))
        });
        // The password policy can permit this call too, and the record does not show that.
        record.decisions.retain(|it| !it.action.eq_ignore_ascii_case("iam:ChangePassword"));
        let outlook = Outlook {
            doubts: self,
            state,
            own: Some(dot),
            deps,
            before: deps,
            counts_rivals: false,
        };
        refused(outlook, documents, &record, REPLACEMENTS_MAX).is_never()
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
