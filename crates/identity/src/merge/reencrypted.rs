//! Reads a slot without the differences that no caller made: a re-encryption of its secret, or the
//! time of a policy's version.
//!
//! **Invariants.** A re-encryption stands for the value that it replaced, so a concurrent write
//! replaces it too. Two encryptions of one secret are equal values.

use crdt::{Sibling, Siblings, Value};
use model::Key;
use wire::{Message as _, transaction::Meta, v1};

use crate::{
    credentials::reencrypt::{holds_secret, is_reencryption, without_ciphertext},
    state::field::POLICY_VERSION,
};

/// Returns a form of the value that is equal for all encryptions of its secret, and for all times.
pub fn comparable(key: &[u8], value: Option<&Value>) -> Option<Value> {
    let timeless = |value: &[u8]| {
        let version = is_version(key).then(|| v1::Document::decode(value).ok())??;
        (version.written_ms > 0).then(|| v1::Document { written_ms: 0, ..version }.encode_to_vec())
    };
    let plain = |value: &Value| without_ciphertext(key, value).or_else(|| timeless(value));
    value.map(|value| plain(value).map_or_else(|| value.clone(), Value::from))
}

/// Returns true if two values of a slot are equal once they are [comparable].
pub(super) fn is_same(key: &[u8], one: Option<&Value>, other: Option<&Value>) -> bool {
    one == other || can_differ(key) && comparable(key, one) == comparable(key, other)
}

/// Returns true if equal values of a slot can have different bytes.
pub(super) fn can_differ(key: &[u8]) -> bool {
    is_version(key) || holds_secret(key)
}

fn is_version(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(POLICY_VERSION.tag())
}

/// Returns the siblings to read in place of `siblings`, or `None` if they are the same.
pub(super) fn view(
    key: &[u8],
    siblings: &[Sibling<Meta>],
    is_doubted: impl Fn(&Sibling<Meta>) -> bool,
) -> Option<Siblings<Meta>> {
    if siblings.len() < 2 || !can_differ(key) {
        return None;
    }
    // A doubted write leaves the earlier value in place.
    let is_replaced = siblings.iter().any(|one| !is_reencryption(&one.meta) && !is_doubted(one));
    let mut view = Siblings::<Meta>::new();
    for sibling in siblings.iter().filter(|one| !(is_replaced && is_reencryption(&one.meta))) {
        let equal =
            view.iter().find(|one| is_same(key, one.value.as_ref(), sibling.value.as_ref()));
        let value = equal.unwrap_or(sibling).value.clone();
        view.push(Sibling { value, ..sibling.clone() });
    }
    view.iter().map(|one| &one.value).ne(siblings.iter().map(|one| &one.value)).then_some(view)
}
