//! Barriers: the transactions that the cluster has agreed to be stable.
//!
//! **Invariants.** The stable vector only grows. A barrier was computed under the writers that the
//! log has at its place. A writer that joins later creates no transaction before it has the stable
//! ones.
//!
//! **Must not know:** the nodes' progress. The proposer has collected it.

use std::sync::Arc;

use crdt::{Barrier, NodeId, VersionVector, dominates};
use identity::{Claim, Decision, Names};
use wire::{
    transaction::{decode_vector, encode_vector},
    v1::{self, ControlRefusal},
};

use super::{Applied, ControlState, NodeState, done};

impl ControlState {
    pub(super) fn advance_barrier(&mut self, command: &v1::AdvanceBarrier) -> Applied {
        let v1::AdvanceBarrier { epoch, stable, cut } = command;
        if !self.has_writers_of(*epoch) {
            return Err(ControlRefusal::RosterChanged);
        }
        let [stable, cut] = [stable, cut].map(|v| v.as_ref().map(decode_vector));
        let stable = stable.ok_or(ControlRefusal::Malformed)?;
        let cut = cut.ok_or(ControlRefusal::Malformed)?;
        let known = cut.iter().all(|dot| self.roster.contains_key(dot.actor));
        if !known || !dominates(&cut, &stable) {
            return Err(ControlRefusal::Malformed);
        }
        // What a removed node wrote beyond the cut nobody has: nobody can come to have seen it.
        for node in self.removed_nodes().collect::<Vec<_>>() {
            let cut = cut.get(&node);
            if self.names.seen.get(&node) > cut {
                let Names { decisions, settled, seen } = Arc::make_mut(&mut self.names);
                [settled, seen].into_iter().for_each(|vector| lower(vector, node, cut));
                let gone = |claim: &Claim| claim.dot.actor == node && claim.dot.counter > cut;
                for Decision { holder, lost } in decisions.values_mut() {
                    holder.take_if(|holder| gone(holder));
                    lost.retain(|lost| !gone(lost));
                }
            }
        }
        if self.is_next_barrier(&stable, &cut) {
            let number = self.barrier.number.checked_add(1).ok_or(ControlRefusal::Malformed)?;
            self.barrier = Barrier { number, stable, cut };
        }
        done()
    }

    /// Whether a barrier takes the place of the newest: more is stable, or the newest can never be
    /// reached, for its cut covers what only a removed node had. One that was computed from older
    /// words says nothing new.
    pub(crate) fn is_next_barrier(&self, stable: &VersionVector, cut: &VersionVector) -> bool {
        let newest = &self.barrier;
        let is_lost = |node| cut.get(&node) < newest.cut.get(&node);
        dominates(stable, &newest.stable)
            && (*stable != newest.stable || self.removed_nodes().any(is_lost))
    }

    fn removed_nodes(&self) -> impl Iterator<Item = NodeId> {
        let removed = self.roster.values().filter(|entry| entry.state == NodeState::Removed);
        removed.map(|entry| entry.node)
    }

    /// The newest barrier; its number is 0 if there was none.
    pub fn barrier(&self) -> &Barrier {
        &self.barrier
    }
}

fn lower(vector: &mut VersionVector, node: NodeId, upto: u64) {
    let seq = vector.get(&node).min(upto);
    vector.dots.remove(&node);
    vector.dots.extend((seq > 0).then_some((node, seq)));
}

pub(super) fn to_message(barrier: &Barrier) -> Option<v1::Barrier> {
    let Barrier { number, stable, cut } = barrier;
    (*number > 0).then(|| v1::Barrier {
        number: *number,
        stable: Some(encode_vector(stable)),
        cut: Some(encode_vector(cut)),
    })
}

/// `None` when it contradicts itself.
pub(super) fn from_message(message: Option<&v1::Barrier>) -> Option<Barrier> {
    let Some(v1::Barrier { number, stable, cut }) = message else {
        return Some(Barrier::default());
    };
    let (stable, cut) = (decode_vector(stable.as_ref()?), decode_vector(cut.as_ref()?));
    let barrier = Barrier { number: *number, stable, cut };
    (barrier.number > 0 && dominates(&barrier.cut, &barrier.stable)).then_some(barrier)
}
