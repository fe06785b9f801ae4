//! SHA-256, of snapshots above all: hundreds of megabytes that a node waits for when it starts.
//!
//! It is AWS-LC's, which is nearly twice as fast as `sha2` where no instructions help.
//!
//! **Must not know:** what the bytes are, what hash they should have.

use aws_lc_rs::digest::{Context, SHA256};

#[derive(Clone)]
pub(crate) struct Sha256(Context);

impl Sha256 {
    pub(crate) fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    /// Of these, one after the other.
    pub(crate) fn of(parts: &[&[u8]]) -> [u8; 32] {
        let mut hash = Self::new();
        parts.iter().for_each(|part| hash.update(part));
        hash.finish()
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> [u8; 32] {
        self.0.finish().as_ref().try_into().expect("a SHA-256 has 32 bytes")
    }
}
