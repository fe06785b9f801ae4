//! Finds the entries that hold the value of a doubted write, before the node forgets the doubt.

use crdt::Dot;
use model::{KeyRef, UniqueId};

use super::{
    entries::Bin,
    parts::{slot, source},
    record::KINDS,
};
use crate::{Merged, merge::doubt::SlotWrite, state::index::bin_topics::Topic};

/// The doubted writes to parts of entities, before a garbage collection.
pub(crate) struct DoubtedParts(Vec<SlotWrite>);

impl DoubtedParts {
    pub(crate) fn of(identity: &dyn Merged) -> Self {
        let is_part = |key: &[u8]| {
            let kind = KeyRef::from_bytes(key).ok().and_then(|key| key.id.kind());
            kind.is_some_and(|kind| KINDS.contains(&kind))
        };
        Self(identity.doubts().doubted_writes(identity.state(), is_part))
    }

    /// Returns the writes whose doubt the collection has dropped, with each entry that holds one.
    pub(crate) fn only_in_bin(self, identity: &dyn Merged) -> Vec<(SlotWrite, UniqueId)> {
        let mut found = Vec::new();
        for write @ (key, (node, seq)) in &self.0 {
            let dot = Dot::new(*node, *seq);
            let dropped = KeyRef::from_bytes(key).ok();
            let dropped = dropped.filter(|_| identity.doubts().doubter(key, &dot).is_none());
            let Some(KeyRef { account, id, tag, qualifier }) = dropped else { continue };
            for entry in Bin::new(identity, account).entries(Topic::Holder, id.as_str()) {
                let mut own = entry.stored.parts.iter().filter(|it| it.holder == id.as_str());
                if own.any(|it| slot(it) == (tag.into(), qualifier) && source(it) == Some(dot)) {
                    found.push((write.clone(), entry.id));
                }
            }
        }
        found
    }
}
