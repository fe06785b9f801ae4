//! Whose access keys, MFA devices and delegation requests are.
//!
//! **Invariants.** What a slot says of it depends on that slot alone.
//!
//! **Must not know:** who is doubted.

use std::collections::{BTreeMap, BTreeSet};

use crdt::Sibling;
use model::UniqueId;
use wire::transaction::Meta;

use crate::state::field::{self};

/// By owner: slots that made something its own.
pub(super) type Owners = BTreeMap<UniqueId, BTreeSet<Box<[u8]>>>;

/// Returns the principal that a sibling gives an access key, an MFA device or an approval to.
pub(super) fn owner(key: &[u8], sibling: &Sibling<Meta>) -> Option<UniqueId> {
    field::of(key).principal(sibling.value.as_deref()?)
}

/// Notes to whom the overwritten sides of a slot gave something.
pub(super) fn note_owners<'a>(
    had: &mut Owners,
    key: &[u8],
    overwritten: impl Iterator<Item = &'a Sibling<Meta>>,
) {
    for owner in overwritten.filter_map(|sibling| owner(key, sibling)) {
        had.entry(owner).or_default().insert(key.into());
    }
}
