//! The third promise: an authorized revocation stays in force until a caller that has seen it
//! grants the access again. `docs/design/revocations.md` explains the rules, and names their files.
//!
//! **Invariants.** Below feature level 5 a node follows [`super::level4`]. A transaction's own
//! facts select its merge rules, so nodes agree while the level rises.

pub(crate) mod access;
pub(super) mod sent;

use crdt::Sibling;
use wire::transaction::Meta;

use crate::{Caller, Identity};

const FEATURE_LEVEL: u32 = 5;

/// Returns true if every node knows the facts and the values of these rules.
pub(crate) fn is_enabled(identity: &Identity) -> bool {
    identity.feature_level() >= FEATURE_LEVEL
}

/// Returns true if a write may yet be doubted although a new call with this action is not.
pub(crate) fn may_be_undone(
    identity: &Identity,
    (caller, action): (&Caller, &str),
    side: &Sibling<Meta>,
) -> bool {
    let call = &side.meta.call;
    !identity.doubts().is_stable(&side.dot)
        && (call.author != caller.author()
            || call.action.trim_end_matches(super::missed::NOT_FOUND) != action)
}

/// Runs reads that check a call. A later write to their slots holds the caller's own value.
pub(crate) fn only_check<T>(identity: &Identity, reads: impl FnOnce() -> T) -> T {
    if is_enabled(identity) { super::footprint::without_copying(reads) } else { reads() }
}
