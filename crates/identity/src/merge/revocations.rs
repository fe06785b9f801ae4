//! The third promise: an authorized revocation stays in force until a caller that has seen it
//! grants the access again. `docs/design/revocations.md` explains the rules, and names their files.
//!
//! **Invariants.** Below feature level 5 a node follows [`super::level4`]. A transaction's own
//! facts select its merge rules, so nodes agree while the level rises.

pub(crate) mod access;
pub(super) mod sent;

use crdt::Sibling;
use model::Author;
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
    !identity.doubts().is_stable(&side.dot) && CallKind::of(side) != CallKind::new(caller, action)
}

/// An author and an action. A doubt about one such call also concerns the later ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallKind(Author, Box<str>);

impl CallKind {
    pub(crate) fn new(caller: &Caller, action: &str) -> Self {
        Self(caller.author(), action.into())
    }

    pub(crate) fn of(write: &Sibling<Meta>) -> Self {
        let call = &write.meta.call;
        Self(call.author.clone(), call.action.trim_end_matches(super::missed::NOT_FOUND).into())
    }
}

/// Runs reads that check a call. A later write to their slots holds the caller's own value.
pub(crate) fn only_check<T>(identity: &Identity, reads: impl FnOnce() -> T) -> T {
    if is_enabled(identity) { super::footprint::without_copying(reads) } else { reads() }
}
