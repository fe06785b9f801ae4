//! Slots as they are to be read where somebody's write is doubted.
//!
//! **Invariants.** The digest follows each change: replicas that applied the same and were
//! collected by the same barrier have equal ones, or one of them takes a doubted write for sound.
//!
//! **Must not know:** the reason for a doubt.

use std::{collections::BTreeMap, ops::Bound};

use crdt::{Digest, PastWith, Sibling, Siblings};
use wire::transaction::Meta;

use super::when::Cause;
use crate::{iam::timed::longest, merge::reencrypted, state::field};

#[derive(Clone, Debug, Default)]
pub(super) struct Views {
    slots: BTreeMap<Box<[u8]>, Siblings<Meta>>,
    digest: Digest,
}

impl Views {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Siblings<Meta>> {
        self.slots.get(key)
    }

    pub(super) fn put(&mut self, key: &[u8], view: Siblings<Meta>) {
        self.remove(key);
        self.digest.count(key, &view);
        self.slots.insert(key.into(), view);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        if let Some(view) = self.slots.remove(key) {
            self.digest.discount(key, &view);
        }
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.slots.keys().map(|key| &**key)
    }

    pub(super) fn has_any_under(&self, prefix: &[u8]) -> bool {
        let mut later = self.slots.range::<[u8], _>((Bound::Included(prefix), Bound::Unbounded));
        later.next().is_some_and(|(key, _)| key.starts_with(prefix))
    }

    /// `None` if there are none.
    pub(super) fn digest(&self) -> Option<&Digest> {
        (!self.slots.is_empty()).then_some(&self.digest)
    }
}

/// Returns the siblings to read if a write to the slot is doubted, or a concurrent one hides it.
pub(super) fn view(
    past: &PastWith<Meta, Cause>,
    key: &[u8],
    siblings: &[Sibling<Meta>],
) -> Option<Siblings<Meta>> {
    let doubted = past.view(key, siblings);
    let is_doubted = |sibling: &Sibling<Meta>| !past.doubters(key, &sibling.dot).is_empty();
    let standing = doubted.as_deref().unwrap_or(siblings);
    let shown = reencrypted::view(key, standing, is_doubted);
    shown.or_else(|| longest::view(key, standing, is_doubted)).or(doubted)
}

/// Returns true if a slot with several siblings can have a view although none is doubted.
pub(super) fn hides_siblings(key: &[u8]) -> bool {
    let row = field::of(key);
    row.secret().is_some() || row.can_end()
}
