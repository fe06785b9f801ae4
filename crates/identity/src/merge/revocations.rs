//! The third promise: an authorized revocation stays in force until a caller that has seen it
//! grants the access again. `docs/design/revocations.md` explains the rules, and names their files.
//!
//! **Invariants.** A transaction's own facts select its merge rules, so one of an earlier release
//! merges by [`crate::earlier_levels`].

pub(crate) mod access;
pub(super) mod sent;

use crdt::Sibling;
use wire::transaction::Meta;

use crate::{Caller, Merged, state::index::call_kind::CallKind};

/// Returns true if a write may yet be doubted although a new call with this action is not.
pub(crate) fn may_be_undone(
    identity: &dyn Merged,
    (caller, action): (&Caller, &str),
    side: &Sibling<Meta>,
) -> bool {
    !identity.doubts().is_stable(&side.dot)
        && CallKind::of(side) != CallKind::new(caller.author(), action)
}
