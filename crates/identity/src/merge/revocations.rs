//! The third promise: an authorized revocation stays in force until a caller that has seen it
//! grants the access again. `docs/design/revocations.md` explains the rules, and names their files.
//!
//! **Invariants.** A transaction's own facts select its merge rules, so one of an earlier release
//! merges by [`crate::earlier_levels`].

pub(crate) mod access;
pub(super) mod sent;

use crdt::Sibling;
use wire::transaction::Meta;

use crate::{
    Caller, Merged,
    organizations::organization::whole,
    state::{entity::Entity, index::call_kind::CallKind},
};

/// Returns true if a write may yet be doubted although a new call with this action is not.
pub(crate) fn may_be_undone(
    identity: &dyn Merged,
    (caller, action): (&Caller, &str),
    side: &Sibling<Meta>,
) -> bool {
    !identity.doubts().is_stable(&side.dot)
        && shared_fate(identity, (caller, action)).is_none_or(|own| own != CallKind::of(side))
}

/// Returns the kind of the earlier calls that are doubted only together with a new one. There are
/// none if the caller's permissions have changed lately.
pub(crate) fn shared_fate(
    identity: &dyn Merged,
    (caller, action): (&Caller, &str),
) -> Option<CallKind> {
    let (doubts, own) =
        (identity.doubts(), Entity { account: caller.account, id: caller.unique_id() });
    let rights = doubts.reach(identity.state(), own).into_iter().chain([own.id, whole()]);
    (!doubts.has_unstable_change(rights)).then(|| CallKind::new(caller.author(), action))
}
