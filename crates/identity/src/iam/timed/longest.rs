//! Merges concurrent grants of one group or policy without a conflict.
//!
//! No grant shortens another, so every order of the calls leaves the last end. That is not so for a
//! grant that follows a removal, or for two approvals of one request.
//!
//! **Invariants.** A change here is a new merge rule.

use crdt::{Sibling, Siblings};
use wire::{Message, transaction::Meta, v1};

use super::Link;
use crate::{
    Reader,
    state::{field, index::differ},
};

/// Returns true if every concurrent call has seen the link's earlier writes, or those only extend.
pub(super) fn only_extends(identity: &dyn Reader, link: Link) -> bool {
    let sides = identity.slot(&link.key());
    !differ(sides)
        && sides.iter().all(|side| identity.doubts().is_stable(&side.dot) || end(side).is_some())
}

/// Returns the sibling with the last end, if all siblings only extend and none is doubted.
pub(crate) fn view(
    key: &[u8],
    siblings: &[Sibling<Meta>],
    is_doubted: impl Fn(&Sibling<Meta>) -> bool,
) -> Option<Siblings<Meta>> {
    let merges = field::of(key).can_end()
        && differ(siblings)
        && siblings.iter().all(|side| end(side).is_some() && !is_doubted(side));
    merges.then(|| siblings.iter().max_by_key(|side| end(side)).cloned().into_iter().collect())
}

/// A decision copies a grant's value, but may shorten another with it.
fn end(side: &Sibling<Meta>) -> Option<u64> {
    let tenure = v1::Tenure::decode(side.value.as_deref()?).ok()?;
    let is_decision = side.meta.call.action.starts_with("ResolveConflict");
    (tenure.only_extends && !is_decision).then_some(tenure.ends_ms)
}
