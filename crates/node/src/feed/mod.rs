//! The rules of the change feed: a node's [`Journal`], and the [`Cursor`] that resumes at any node.
//! `docs/design/change-feed.md` explains why a consumer misses no event.
//!
//! **Invariants.** Only durable entries leave the [`Node`](crate::Node). Entries are in the order
//! of the log, so their version vectors only grow.
//!
//! **Must not know:** files, consumers' permissions, transports.

mod cursor;
mod journal;
mod recorder;
#[cfg(test)]
mod tests;

use crdt::{NodeId, VersionVector};
use wire::{
    transaction::{decode_vector, encode_vector},
    v1,
};

pub(crate) use self::recorder::Recorder;
pub use self::{
    cursor::{Cursor, CursorError},
    journal::{Entry, Expired, Journal, Page},
};

/// The state of one node after one record of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// The node.
    pub node: NodeId,
    /// The record. The number has a meaning only at that node.
    pub lsn: u64,
    /// The transactions in that state.
    pub vector: VersionVector,
}

impl Mark {
    /// Reads the stored form.
    pub fn from_message(v1::ChangeMark { node, lsn, vector }: &v1::ChangeMark) -> Self {
        let vector = vector.as_ref().map(decode_vector).unwrap_or_default();
        Self { node: NodeId(*node), lsn: *lsn, vector }
    }

    /// Returns the stored form.
    pub fn to_message(&self) -> v1::ChangeMark {
        let Self { node, lsn, vector } = self;
        v1::ChangeMark { node: node.0, lsn: *lsn, vector: Some(encode_vector(vector)) }
    }
}
