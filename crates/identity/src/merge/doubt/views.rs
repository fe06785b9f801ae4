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
use crate::{
    iam::{inline, timed::longest},
    merge::reencrypted,
    state::field,
};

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
    let mut doubted = past.view(key, siblings);
    doubted.iter_mut().for_each(|all| all.retain(|it| !is_released((past, key), siblings, it)));
    let is_doubted = |sibling: &Sibling<Meta>| !past.doubters(key, &sibling.dot).is_empty();
    let standing = doubted.as_deref().unwrap_or(siblings);
    let shown = reencrypted::view(key, standing, is_doubted);
    shown.or_else(|| longest::view(key, standing, is_doubted)).or(doubted)
}

/// Returns true if a slot with several siblings can have a view although none is doubted.
pub(super) fn hides_siblings(key: &[u8]) -> bool {
    reencrypted::can_differ(key) || field::of(key).can_end()
}

/// Returns true for a hold that its own author has removed. It does not return with a doubt.
fn is_released(
    (past, key): (&PastWith<Meta, Cause>, &[u8]),
    stored: &[Sibling<Meta>],
    hold: &Sibling<Meta>,
) -> bool {
    let is_own =
        |it: &Sibling<Meta>| it.meta.call.author.principal == hold.meta.call.author.principal;
    inline::is_hold(key, hold.value.as_deref())
        && past
            .overwritten(key)
            .and_then(|all| all.iter().find(|it| it.sibling.dot == hold.dot))
            .is_some_and(|gone| {
                gone.by.iter().any(|by| {
                    let standing = stored.iter().find(|it| it.dot == by.dot);
                    standing.or_else(|| past.written(key, &by.dot)).is_some_and(is_own)
                })
            })
}
