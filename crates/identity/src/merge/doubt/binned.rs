//! The doubts about values that remain only in the bin.
//!
//! A node can remove a value before it learns that the write of that value is doubted. The bin's
//! entry then names the write as sound, and outlives the doubt, which garbage collection drops. A
//! write that raced its entity's deletion is kept in the same way, beside the deletion's entry.
//!
//! **Invariants.** A doubt moves here when garbage collection drops it, and stays as long as the
//! entry. Only an undelete and a decision about it read it.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, Name, NodeId, State};
use model::{Key, UniqueId};
use wire::{transaction::Meta, v1};

use super::{Doubts, name};

/// A slot, and the transaction that wrote it.
pub(crate) type SlotWrite = (Box<[u8]>, Name);

/// Each doubted write, with the entries that hold its value.
#[derive(Clone, Debug, Default)]
pub(super) struct BinnedDoubts(BTreeMap<SlotWrite, BTreeSet<UniqueId>>);

impl BinnedDoubts {
    pub(super) fn join(&mut self, other: &Self) {
        for (write, entries) in &other.0 {
            self.0.entry(write.clone()).or_default().extend(entries);
        }
    }

    pub(super) fn to_messages(&self) -> Vec<v1::BinnedDoubt> {
        let all = self.0.iter().flat_map(|((key, (NodeId(node), seq)), entries)| {
            entries.iter().map(|entry| v1::BinnedDoubt {
                key: key.to_vec(),
                dot: Some(v1::Dot { node: *node, seq: *seq }),
                entry: entry.to_string(),
            })
        });
        all.collect()
    }

    /// Returns `None` if the message is malformed.
    pub(super) fn restore(&mut self, message: v1::BinnedDoubt) -> Option<()> {
        let (v1::Dot { node, seq }, entry) = (message.dot?, message.entry.parse().ok()?);
        self.0.entry((message.key.into(), (NodeId(node), seq))).or_default().insert(entry);
        Some(())
    }
}

impl Doubts {
    /// Returns true if a write is doubted, also if only the bin still has its value.
    pub(crate) fn doubts_binned(&self, key: &[u8], dot: &Dot) -> bool {
        self.doubter(key, dot).is_some() || self.binned.0.contains_key(&(key.into(), name(dot)))
    }

    /// Returns the writes to the slots under a prefix that only the bin still needs.
    pub(crate) fn binned_under(&self, prefix: &[u8]) -> impl Iterator<Item = (&[u8], Dot)> {
        let later = self.binned.0.range((Box::from(prefix), (NodeId(0), 0))..);
        let all = later.map(|((key, (node, seq)), _)| (&**key, Dot::new(*node, *seq)));
        all.take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Returns the doubted writes to the slots that `counts` accepts.
    pub(crate) fn doubted_writes(
        &self,
        state: &State<Meta>,
        counts: impl Fn(&[u8]) -> bool,
    ) -> Vec<SlotWrite> {
        let mut writes = Vec::new();
        for key in self.views.keys().filter(|key| counts(key)) {
            let all = state.get(key).iter().chain(self.past.gone(key));
            let doubted = all.filter(|side| self.doubter(key, &side.dot).is_some());
            writes.extend(doubted.map(|side| (key.into(), name(&side.dot))));
        }
        writes
    }

    /// Adds the doubts that garbage collection has dropped, and drops those of collected entries.
    pub(crate) fn keep_binned(&mut self, state: &State<Meta>, added: Vec<(SlotWrite, UniqueId)>) {
        for (write, entry) in added {
            self.binned.0.entry(write).or_default().insert(entry);
        }
        self.binned.0.retain(|(key, _), entries| {
            let Some(account) = Key::account_of(key) else { return false };
            entries.retain(|id| state.count(&Key::entity_prefix(account, *id)) > 0);
            !entries.is_empty()
        });
    }
}
