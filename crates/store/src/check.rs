//! The hash by which records are known to be what was written.
//!
//! **Invariants.** It is XXH3 of 128 bits, big endian, in every release. It finds faults, not
//! forgeries: who can write to the directory can compute any hash that has no key. Every
//! transaction is hashed three times on its way to the disk, which SHA-256 would make most of the
//! work.
//!
//! **Must not know:** what is hashed.

use twox_hash::XxHash3_128;

/// Bytes of a [`check`].
pub(crate) const CHECK_BYTES: usize = 8;

/// The whole hash.
pub(crate) fn hash(bytes: &[u8]) -> [u8; 16] {
    XxHash3_128::oneshot(bytes).to_be_bytes()
}

/// Its first bytes, to be kept beside what they are of.
pub(crate) fn check(bytes: &[u8]) -> [u8; CHECK_BYTES] {
    let hash = hash(bytes);
    std::array::from_fn(|at| hash[at])
}
