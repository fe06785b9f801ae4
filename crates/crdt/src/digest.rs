//! The running digest by which replicas prove that they agree.
//!
//! **Invariants.** It depends on the set of `(key, siblings)` only, not on the order of changes:
//! bucket sums of 128-bit hashes, modulo 2^128. An update costs the slots it touches. It finds
//! faults, not forgeries: whoever could make replicas differ on purpose is a member.

use twox_hash::XxHash3_128;

use crate::Sibling;

/// Buckets a digest has; a key's bucket is told by its hash.
pub const BUCKETS: usize = 256;

/// The sum of the hashes of all slots, per bucket.
#[derive(Clone, PartialEq, Eq)]
pub struct Digest {
    buckets: Box<[u128; BUCKETS]>,
}

impl Default for Digest {
    fn default() -> Self {
        Self { buckets: Box::new([0; BUCKETS]) }
    }
}

impl Digest {
    /// Adds a slot's hash to its bucket.
    pub(crate) fn add(&mut self, bucket: u8, hash: u128) {
        if let Some(sum) = self.buckets.get_mut(usize::from(bucket)) {
            *sum = sum.wrapping_add(hash);
        }
    }

    /// Takes a slot's hash out of its bucket.
    pub(crate) fn subtract(&mut self, bucket: u8, hash: u128) {
        if let Some(sum) = self.buckets.get_mut(usize::from(bucket)) {
            *sum = sum.wrapping_sub(hash);
        }
    }

    /// Adds the sums of other slots.
    pub(crate) fn join(&mut self, other: &Self) {
        for (sum, other) in self.buckets.iter_mut().zip(other.buckets.iter()) {
            *sum = sum.wrapping_add(*other);
        }
    }

    /// Adds a slot, for whoever counts the slots of a state that was copied.
    pub fn count<M>(&mut self, key: &[u8], siblings: &[Sibling<M>]) {
        self.add(bucket(key), slot_hash(&mut Vec::new(), key, siblings));
    }

    /// Takes out a slot that was counted.
    pub fn discount<M>(&mut self, key: &[u8], siblings: &[Sibling<M>]) {
        self.subtract(bucket(key), slot_hash(&mut Vec::new(), key, siblings));
    }

    /// The bucket sums.
    pub fn buckets(&self) -> &[u128; BUCKETS] {
        &self.buckets
    }

    /// A hash of all buckets, for comparison at a glance.
    pub fn total(&self) -> [u8; 16] {
        XxHash3_128::oneshot(self.buckets.map(u128::to_be_bytes).as_flattened()).to_be_bytes()
    }

    /// A hash of all buckets of two.
    pub fn total_with(&self, other: &Self) -> [u8; 16] {
        XxHash3_128::oneshot([self.total(), other.total()].as_flattened()).to_be_bytes()
    }
}

impl std::fmt::Debug for Digest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Digest({:032x})", u128::from_be_bytes(self.total()))
    }
}

/// The bucket of the digest that a key belongs to, at every node.
pub(crate) fn bucket(key: &[u8]) -> u8 {
    XxHash3_128::oneshot(key).to_be_bytes()[0]
}

/// The hash of one slot: of all its parts, each with its length, as no other slot has them. `bytes`
/// is memory for them, which the next slot can use again.
pub(crate) fn slot_hash<M>(bytes: &mut Vec<u8>, key: &[u8], siblings: &[Sibling<M>]) -> u128 {
    /// In the place of a value's length.
    const REMOVED: u64 = u64::MAX;
    bytes.clear();
    bytes.extend((key.len() as u64).to_be_bytes());
    bytes.extend(key);
    for Sibling { dot, meta: _, value } in siblings {
        bytes.extend(dot.actor.0.to_be_bytes());
        bytes.extend(dot.counter.to_be_bytes());
        bytes.extend(value.as_ref().map_or(REMOVED, |value| value.len() as u64).to_be_bytes());
        bytes.extend(value.as_deref().unwrap_or_default());
    }
    XxHash3_128::oneshot(bytes)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Dot, NodeId};

    #[test]
    fn nodes_of_all_releases_make_the_same_digest() {
        let side = |seq, value: Option<&[u8]>| Sibling {
            dot: Dot::new(NodeId(2), seq),
            meta: Arc::new(()),
            value: value.map(Into::into),
        };
        let siblings = [side(7, Some(b"value")), side(8, None)];
        assert_eq!(bucket(b"key"), 164);
        assert_eq!(
            slot_hash(&mut Vec::new(), b"key", &siblings),
            0xc1eb_7470_131d_47b2_9298_0632_a3f5_8ca6
        );
    }
}
