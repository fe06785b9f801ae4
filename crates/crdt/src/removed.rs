//! Finds the slots that hold only tombstones, without a second copy of their keys.
//!
//! **Invariants.** Each count is the number of such slots whose key has that start, and is not 0.

use std::collections::BTreeMap;

/// The length of a key's start. Keys with one start must be in one share of a fold.
const START_BYTES: usize = 32;

#[derive(Clone, Debug, Default)]
pub(crate) struct Removed(BTreeMap<Box<[u8]>, usize>);

impl Removed {
    pub(crate) fn insert(&mut self, key: &[u8]) {
        *self.0.entry(start(key).into()).or_default() += 1;
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        match self.0.get_mut(start(key)) {
            Some(count @ 2..) => *count -= 1,
            Some(_) | None => _ = self.0.remove(start(key)),
        }
    }

    /// Takes the counts of another share of a fold.
    pub(crate) fn append(&mut self, other: &mut Self) {
        self.0.append(&mut other.0);
    }

    /// Returns the starts of the slots' keys, ascending.
    pub(crate) fn starts(&self) -> Vec<Box<[u8]>> {
        self.0.keys().cloned().collect()
    }
}

/// Returns the part of a key under which its slot counts.
pub(crate) fn start(key: &[u8]) -> &[u8] {
    key.get(..START_BYTES).unwrap_or(key)
}
