//! Tells two histories apart that use the same sequence numbers, as after a rollback of volumes.
//!
//! A restarted writer's first transaction records a random id. The *stamp* of a version vector is
//! the number of such records that it covers, with the sum of their ids.
//!
//! **Invariants.** Within one history, all nodes that have a vector's writes give it one stamp, and
//! a node that lacks some counts no more records than they do.

use std::{collections::BTreeMap, sync::Arc};

use crdt::{Dot, NodeId, VersionVector, dominates};
use identity::{Identity, starts};
use model::Timestamp;

use crate::{Effect, Node, node::CallIds};

/// The low bits of a stamp, which hold the number of records.
const COUNT_BITS: u32 = 24;

/// The recorded starts that a node knows.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// For each start, the stamp of its writer's transactions up to it.
    stamps: Arc<BTreeMap<(NodeId, u64), u64>>,
}

impl History {
    /// Reads the starts in a replicated state.
    pub fn of(identity: &Identity) -> Self {
        Self::from_starts(starts::all(identity))
    }

    /// Returns the stamp of a vector. It is final only if the state covers that vector.
    pub fn stamp(&self, vector: &VersionVector) -> u64 {
        let last = |(node, seq): (&NodeId, &u64)| {
            self.stamps.range((*node, 0)..=(*node, *seq)).next_back().map(|(_, stamp)| *stamp)
        };
        vector.dots.iter().filter_map(last).fold(0, u64::wrapping_add)
    }

    /// Returns true if a stamped vector is from another history than the state `applied`.
    pub fn excludes(&self, vector: &VersionVector, stamp: u64, applied: &VersionVector) -> bool {
        let (known, count) = (self.stamp(vector), |stamp: u64| stamp % (1 << COUNT_BITS));
        known != stamp && (count(known) >= count(stamp) || dominates(applied, vector))
    }

    fn from_starts(mut starts: Vec<(Dot, u64)>) -> Self {
        starts.sort_by_key(|(dot, _)| dot.counter);
        let mut sums = BTreeMap::<NodeId, u64>::new();
        let stamps = starts.into_iter().map(|(Dot { actor, counter }, id)| {
            let sum = sums.entry(actor).or_default();
            *sum = sum.wrapping_add(id << COUNT_BITS | 1);
            ((actor, counter), *sum)
        });
        Self { stamps: Arc::new(stamps.collect()) }
    }
}

impl Node {
    /// Gives a restarted writer a random id, which it records before its first write.
    pub fn set_start_id(&mut self, id: u64) {
        self.start_id = Some(id);
    }

    /// Returns the recorded starts.
    pub fn history(&self) -> &History {
        &self.tokens.history
    }

    /// Returns the replicas that have writes which this writer has lost.
    pub fn forked_replicas(&self) -> impl Iterator<Item = NodeId> {
        self.replication.forked_peers()
    }

    /// Call it whenever the state may have gained a record.
    pub(crate) fn read_history(&mut self) {
        self.tokens.history = History::of(&self.identity);
    }

    /// Records this start, unless it is recorded or the node may not write it yet.
    pub(crate) fn record_start(&mut self, now: Timestamp) -> Option<Effect> {
        let id = self.start_id?;
        self.may_write().ok()?;
        let (author, writes) = starts::record(self.vector().inc(self.me), id);
        let persist = self.commit(now, author, CallIds::default(), starts::ACTION, writes).ok()?;
        self.start_id = None;
        persist
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(starts: &[(u64, u64)]) -> History {
        let start = |(seq, id): &(u64, u64)| (Dot::new(NodeId(1), *seq), *id);
        History::from_starts(starts.iter().map(start).collect())
    }

    fn upto(seq: u64) -> VersionVector {
        Dot::new(NodeId(1), seq).into()
    }

    #[test]
    fn a_node_that_is_behind_or_ahead_excludes_no_stamp_of_its_history() {
        let starts = [(3, 71), (6, 72)];
        for (seq, applied) in (1..9).flat_map(|seq| (1..9).map(move |applied| (seq, applied))) {
            let known: Vec<_> = starts.into_iter().filter(|(at, _)| *at <= applied).collect();
            let stamp = history(&starts).stamp(&upto(seq));
            assert!(!history(&known).excludes(&upto(seq), stamp, &upto(applied)));
        }
    }

    #[test]
    fn a_start_after_a_rollback_excludes_exactly_the_lost_writes() {
        let after = history(&[(3, 71), (5, 99)]);
        let excludes = |lost: &[(u64, u64)], seq, applied| {
            after.excludes(&upto(seq), history(lost).stamp(&upto(seq)), &upto(applied))
        };
        assert!(!excludes(&[(3, 71)], 4, 5));
        assert!(excludes(&[(3, 71)], 9, 5));
        assert!(excludes(&[(3, 71), (5, 72)], 9, 5));
        assert!(excludes(&[(3, 71), (5, 72), (7, 73)], 9, 9));
    }
}
