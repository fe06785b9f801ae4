//! Makes a command depend on the stored values that it may have copied.
//!
//! A command that reads a slot and then writes a value to it may carry the old value over. If the
//! old value's transaction turns out to be doubted, so is the command.
//!
//! **Invariants.** The rule needs nothing from a command. Only reads in
//! `Reader::without_copying` are exempt.

use crdt::{NodeId, Write};
use model::Key;

use crate::{
    ConflictKind, Merged,
    facts::{fact::Fact, footprint::Footprint, keys::fact_key, marker},
};

/// So many successive sources of one node share an id.
const SHARD_SOURCES: u64 = 256;

/// Adds a qualifier to the sorted writes for each unstable transaction that the command read from.
pub(super) fn declare(identity: &dyn Merged, footprint: &Footprint, writes: &mut Vec<Write>) {
    let Some(account) = writes.first().and_then(|write| Key::account_of(&write.key)) else {
        return;
    };
    // A field that cannot be in conflict, such as a counter, merges by a rule of its own.
    let is_item = |key| Key::tag_of(key).map(ConflictKind::of) != Some(ConflictKind::Unknown);
    let copied = writes
        .iter()
        .filter(|Write { key, value }| value.is_some() && is_item(key) && footprint.has_read(key));
    // `crdt::Past` already doubts an unchanged value together with the original.
    let read = copied.flat_map(|Write { key, value }| {
        identity.slot(key).iter().filter(move |side| side.value != *value)
    });
    let read = read.filter(|side| side.value.is_some() && !identity.doubts().is_stable(&side.dot));
    let mut sources = footprint.sources.clone();
    sources.extend(read.map(|side| (side.dot.actor, side.dot.counter)));
    for (NodeId(node), seq) in sources {
        let key = fact_key(account, marker::shard(seq / SHARD_SOURCES), Fact::Copies(node, seq));
        let at = writes.partition_point(|write| write.key < key);
        writes.insert(at, Write { key, value: None });
    }
}
