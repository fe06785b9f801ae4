//! Doubts a decision again if a cause that it had not seen doubts a call that it kept.
//!
//! **Invariants.** The result depends only on the set of applied transactions. A transaction keeps
//! only the first cause of each node, so a node's next change stands for its further causes.

use std::collections::BTreeSet;

use crdt::{Cause as _, Dot, Name, NodeId};

use super::{
    Doubts, Unsettled, name,
    when::{Cause, When},
};
use crate::facts::{
    fact::Fact,
    keys::fact_in,
    marker::{Marker, anything},
};

impl Doubts {
    /// Returns the facts of a decision that keeps a write of this transaction.
    pub(crate) fn facts_for_keeping(&self, dot: &Dot) -> Vec<Fact<'static>> {
        let causes = self.unsettled.get(&name(dot)).into_iter().flat_map(|kept| &kept.doubters);
        let nodes = BTreeSet::from_iter(causes.flat_map(Cause::parts).map(|it| it.dot.actor.0));
        nodes
            .into_iter()
            .map(Fact::Forgives)
            .chain([Fact::Keeps(dot.actor.0, dot.counter)])
            .collect()
    }

    /// Returns the causes against the calls that a transaction keeps, without those that it saw.
    pub(super) fn unforgiven(&self, dot: Name, decision: &Unsettled) -> When {
        let kept = Vec::from_iter(decision.kept());
        if kept.is_empty() {
            return When::NEVER;
        }
        let seen = decision.seen(dot);
        let against = kept.iter().filter_map(|dot| self.unsettled.get(dot));
        let against = against.flat_map(|call| call.doubted().causes().to_vec());
        let next_change = |(_, fact)| {
            let Fact::Forgives(node) = fact else { return None };
            let unseen = seen.get(&NodeId(node)) + 1..=u64::MAX;
            let next = self.changing.of_node(anything(), NodeId(node), unseen).next()?;
            let change = self.unsettled.get(&next)?;
            let (past, cause) = (change.seen(next), Cause::of(next, &change.meta));
            // Garbage collection may have dropped an earlier change that doubts the decision.
            let earlier = decision.doubters.iter().find(|known| cause.includes(known));
            let races = kept.iter().any(|(node, seq)| past.get(node) < *seq);
            races.then(|| earlier.cloned().unwrap_or(cause))
        };
        let further = decision.keys.iter().filter_map(fact_in).filter_map(next_change);
        against.filter(|cause| !cause.is_within(&seen)).chain(further).collect()
    }

    /// Returns the decisions that keep a transaction.
    pub(super) fn keepers(&self, (node, seq): Name) -> impl Iterator<Item = Name> {
        Marker::Kept(node.0, seq).id().into_iter().flat_map(|marker| self.resting.of(marker))
    }

    /// Returns the decisions for which a new transaction may be its node's next change.
    pub(super) fn forgivers(&self, dot @ (origin, seq): Name) -> Vec<Name> {
        let Some(marker) = Marker::Forgiven(origin.0).id() else { return Vec::new() };
        let has_seen_previous = |other: &Name| {
            let previous = self.changing.of_node(anything(), origin, 0..=seq - 1).next_back();
            let seen = self.unsettled.get(other).map(|it| it.seen(*other).get(&origin));
            seen >= previous.map(|(_, seq)| seq)
        };
        let nodes = self.resting.nodes(marker).filter(|_| self.changing.has(anything(), dot));
        let of_node = |node| self.resting.of_node(marker, node, 0..=u64::MAX).rev();
        nodes.flat_map(|node| of_node(node).take_while(has_seen_previous)).collect()
    }
}

impl Unsettled {
    /// Returns the transactions whose doubted writes it keeps.
    pub(super) fn kept(&self) -> impl Iterator<Item = Name> {
        self.keys.iter().filter_map(|key| {
            let (_, Fact::Keeps(node, seq)) = fact_in(key)? else { return None };
            Some((NodeId(node), seq))
        })
    }
}
