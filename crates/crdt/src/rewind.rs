//! Computes the digest that a state would have without its most recent concurrent transactions.
//!
//! **Invariants.** The result does not depend on the order in which transactions were applied. The
//! history is bounded; without enough of it there is no result.
//!
//! **Must not know:** which version vectors are compared.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use crate::{
    Digest, Sibling, State, Transaction, VersionVector, covers, dominates, lag, slots::Sides,
    state::put,
};

/// The most bytes of history, as estimated from keys and values.
const BYTES_MAX: usize = 4 << 20;
/// The estimated memory of a write, besides its key and values.
const WRITE_BYTES: usize = 256;

/// The newest transactions of a state. The owner records each one, and starts a new history
/// whenever the state changes in another way.
#[derive(Debug)]
pub struct Rewind<M> {
    history: VecDeque<(Transaction<M>, Undo<M>)>,
    bytes: usize,
}

/// The slots that a transaction writes, as they were before it.
#[derive(Debug)]
pub struct Undo<M> {
    slots: Vec<Sides<M>>,
    bytes: usize,
}

impl<M> Undo<M> {
    /// Reads the slots before `transaction` is applied to `state`.
    pub fn of(state: &State<M>, transaction: &Transaction<M>) -> Self {
        let writes = &transaction.writes;
        let (mut slots, mut bytes) = (Vec::with_capacity(writes.len()), WRITE_BYTES);
        for (write, old) in writes.iter().zip(state.get_each(writes.iter().map(|w| &*w.key))) {
            let values = old.iter().map(|sibling| &sibling.value).chain([&write.value]).flatten();
            bytes += WRITE_BYTES + write.key.len() + values.map(|value| value.len()).sum::<usize>();
            slots.push(sides(old));
        }
        Self { slots, bytes }
    }
}

impl<M> Default for Rewind<M> {
    fn default() -> Self {
        Self { history: VecDeque::new(), bytes: 0 }
    }
}

impl<M> Rewind<M> {
    /// Records the transaction that was just applied.
    pub fn record(&mut self, transaction: Transaction<M>, undo: Undo<M>) {
        self.bytes += undo.bytes;
        self.history.push_back((transaction, undo));
        while self.bytes > BYTES_MAX
            && let Some((_, oldest)) = self.history.pop_front()
        {
            self.bytes -= oldest.bytes;
        }
    }

    /// Returns the digest of `state` with only the transactions in `at`, which must be causally
    /// closed. Returns `None` if the history does not reach back that far.
    pub fn digest_at(&self, state: &State<M>, at: &VersionVector) -> Option<Digest> {
        let (mut first, mut outside) = (self.history.len(), lag(state.vector(), at));
        if !dominates(state.vector(), at) || outside > first as u64 {
            return None;
        }
        while outside > 0 {
            first = first.checked_sub(1)?;
            outside -= u64::from(!covers(at, &self.history.get(first)?.0.dot));
        }
        let mut slots = BTreeMap::new();
        for (Transaction { dot, deps, meta, writes }, undo) in self.history.range(first..) {
            for (write, before) in writes.iter().zip(&undo.slots) {
                if !covers(at, dot) {
                    slots.entry(&write.key).or_insert_with(|| sides(before.as_slice()));
                } else if let Some(slot) = slots.get_mut(&write.key) {
                    let (meta, value) = (Arc::clone(meta), write.value.clone());
                    put(slot, deps, Sibling { dot: *dot, meta, value });
                }
            }
        }
        let mut digest = state.digest().clone();
        for (key, slot) in slots {
            digest.discount(key, state.get(key));
            if let siblings @ [_, ..] = slot.as_slice() {
                digest.count(key, siblings);
            }
        }
        Some(digest)
    }
}

fn sides<M>(siblings: &[Sibling<M>]) -> Sides<M> {
    match siblings {
        [] => Sides::None,
        [one] => Sides::One(one.clone()),
        many => Sides::Many(many.to_vec()),
    }
}
