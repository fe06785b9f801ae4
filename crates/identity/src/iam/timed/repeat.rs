//! Guards the end that an IAM call without a duration copies from an active grant.
//!
//! Without the grant, that call would have been permanent, and so would its `Deny` statements.
//!
//! **Invariants.** No call confirms an end that is in question. A copied end removes nothing while
//! the original is doubted.

use crdt::Sibling;
use wire::transaction::Meta;

use super::{Link, is_grant_write};
use crate::Reader;

/// The stored actions of the calls that add a link without a duration.
pub(crate) const ADDITIONS: [&str; 4] =
    ["AddUserToGroup", "AttachGroupPolicy", "AttachRolePolicy", "AttachUserPolicy"];

/// Returns true for a side that has an end, although its call had no duration.
pub(crate) fn is_copied_end(key: &[u8], side: &Sibling<Meta>) -> bool {
    is_grant_write(key, side.value.as_deref()) && ADDITIONS.contains(&&*side.meta.call.action)
}

/// Returns true if a call copied an end that is doubted, and so may have been permanent.
pub(super) fn has_doubted_copy(identity: &dyn Reader, key: &[u8]) -> bool {
    let sides = identity.slot(key);
    let is_doubted = |side: &Sibling<Meta>| identity.doubts().doubter(key, &side.dot).is_some();
    sides.iter().filter(|side| side.value.is_some()).any(|side| {
        let equal = || sides.iter().filter(|other| other.value == side.value);
        equal().count() > 1 && equal().all(is_doubted)
    })
}

impl Link {
    /// Makes the removal of a copied end depend on the calls that wrote it.
    pub(super) fn rely_on_original(self, identity: &dyn Reader) {
        let key = self.key();
        let stored = identity.slot(&key);
        let mut values = stored.iter().filter_map(|side| side.value.as_deref());
        if !values.any(|value| identity.doubts().was_written(&key, Some(value))) {
            return;
        }
        let is_copied = |old: &&Sibling<Meta>| {
            old.value.is_some()
                && stored.iter().any(|it| it.dot != old.dot && it.value == old.value)
        };
        let originals = identity.doubts().gone(&key).into_iter().filter(is_copied);
        let originals = originals.filter(|old| !identity.doubts().is_stable(&old.dot));
        let sources = originals.map(|old| (old.dot.actor, old.dot.counter));
        identity.with_footprint(|footprint| footprint.sources.extend(sources));
    }
}
