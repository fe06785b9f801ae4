//! Whose access keys, MFA devices and delegation requests are.
//!
//! **Invariants.** What a slot says of it depends on that slot alone.
//!
//! **Must not know:** who is doubted.

use std::collections::{BTreeMap, BTreeSet};

use crdt::Sibling;
use model::{Key, UniqueId};
use wire::{Message, transaction::Meta, v1};

use crate::state::field::{ACCESS_KEY, DELEGATION_DECISION, MFA_OWNER};

/// By owner: slots that made something its own.
pub(super) type Owners = BTreeMap<UniqueId, BTreeSet<Box<[u8]>>>;

/// Whose an access key, MFA device or delegation request is, as a side of its slot says.
pub(super) fn owner(key: &[u8], sibling: &Sibling<Meta>) -> Option<UniqueId> {
    let tag = Key::tag_of(key)?;
    let value = sibling.value.as_deref()?;
    let text = if tag == ACCESS_KEY.tag() {
        v1::AccessKey::decode(value).ok()?.owner
    } else if tag == MFA_OWNER.tag() {
        v1::Text::decode(value).ok()?.text
    } else if tag == DELEGATION_DECISION.tag() {
        v1::DelegationDecision::decode(value).ok()?.approval?.principal
    } else {
        return None;
    };
    text.parse().ok()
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
