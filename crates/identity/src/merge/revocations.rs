//! The third promise: an authorized revocation stays in force until a caller that has seen it
//! grants the access again. `docs/design/revocations.md` explains the rules, and names their files.
//!
//! **Invariants.** A transaction's own facts select its merge rules, so one of an earlier release
//! merges by [`super::earlier_levels`].

pub(crate) mod access;
pub(super) mod sent;

use crdt::Sibling;
use model::Author;
use wire::transaction::Meta;

use crate::{Caller, Identity};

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
