//! No write that races a stable one arrives after its collection. A transaction outside the
//! barrier's cut depends on all stable ones, and a node collects only once it has the cut.
//!
//! A replica outside the barriers may get such a write from a removed writer. It must not get it
//! after its own collection, nor keep it when it takes a collected snapshot.
//!
//! **Must not know:** the nodes that agreed, the items that they forget.

use std::collections::BTreeMap;

use crdt::{Barrier, Dot, NodeId, VersionVector, covers, dominates};
use node::Role;

use super::Invariant;
use crate::fact::{Fact, View};

#[derive(Default)]
pub(super) struct Stable {
    barriers: BTreeMap<u64, Barrier>,
    /// The dependencies of each transaction.
    made: BTreeMap<(NodeId, u64), VersionVector>,
    /// For each host after its last input: the barrier of its collection, and its last record.
    seen: BTreeMap<usize, (u64, u64)>,
}

impl Stable {
    fn races(&self, barrier: &Barrier, dot: Dot) -> Result<(), String> {
        let deps = self.made.get(&(dot.actor, dot.counter)).filter(|_| !covers(&barrier.cut, &dot));
        match deps.filter(|deps| !dominates(deps, &barrier.stable)) {
            Some(deps) => Err(format!("{dot:?} made at {deps} when {} was stable", barrier.stable)),
            None => Ok(()),
        }
    }

    fn handled(&mut self, view: View<'_>, at: usize) -> Result<(), String> {
        let Some(node) = &view.hosts[at].node else { return Ok(()) };
        let (collected, own) = (node.identity().state().collected(), node.control().barrier());
        if collected == own.number && !dominates(node.vector(), &own.cut) {
            return Err(format!("host {at} collected without all of the cut {}", own.cut));
        }
        let (before, lsn) =
            self.seen.insert(at, (collected, node.applied_lsn())).unwrap_or_default();
        let has_joined =
            collected > before && lsn > 0 && node.joined_behind(lsn) && view.is_present(at);
        let Some(barrier) = self.barriers.get(&collected).filter(|_| has_joined) else {
            return Ok(());
        };
        let mut dots = node.vector().dots.iter().map(|(origin, seq)| Dot::new(*origin, *seq));
        dots.try_for_each(|dot| self.races(barrier, dot))
            .map_err(|it| format!("host {at} kept {it}"))
    }
}

impl Invariant for Stable {
    fn name(&self) -> &'static str {
        "nothing is concurrent with what is stable"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        let newest = view.control.barrier();
        self.barriers.entry(newest.number).or_insert_with(|| newest.clone());
        if let Fact::Handled { at } = fact {
            return self.handled(view, *at);
        }
        let Fact::Applied { at, transaction } = fact else { return Ok(()) };
        let dot = transaction.dot;
        if view.hosts[*at].id == dot.actor {
            self.made.insert((dot.actor, dot.counter), transaction.deps.clone());
        }
        let is_outside = view.hosts[*at].role == Role::Replica;
        let collected = self.seen.get(at).map_or(0, |(collected, _)| *collected);
        let barrier = if is_outside { self.barriers.get(&collected) } else { Some(newest) };
        // A removed node that has not heard of its removal goes on alone.
        let Some(barrier) = barrier.filter(|_| view.is_present(*at)) else { return Ok(()) };
        self.races(barrier, dot).map_err(|it| format!("host {at} applied {it}"))
    }
}
