//! Reads a slot as if its secret had never been re-encrypted.
//!
//! **Invariants.** A re-encryption stands for the value that it replaced, so a concurrent write
//! replaces it too. Two encryptions of one secret are equal values.

use crdt::{Sibling, Siblings, Value};
use wire::transaction::Meta;

use crate::credentials::reencrypt::{holds_secret, is_reencryption, without_ciphertext};

/// Returns a form of the value that is equal for all encryptions of its secret.
pub fn comparable(key: &[u8], value: Option<&Value>) -> Option<Value> {
    value.map(|value| without_ciphertext(key, value).map_or_else(|| value.clone(), Value::from))
}

/// Returns true if two values of a slot differ at most in their encryption.
pub(super) fn is_same(key: &[u8], one: Option<&Value>, other: Option<&Value>) -> bool {
    one == other || holds_secret(key) && comparable(key, one) == comparable(key, other)
}

/// Returns the siblings to read in place of `siblings`, or `None` if they are the same.
pub(super) fn view(
    key: &[u8],
    siblings: &[Sibling<Meta>],
    is_doubted: impl Fn(&Sibling<Meta>) -> bool,
) -> Option<Siblings<Meta>> {
    if siblings.len() < 2 || !holds_secret(key) {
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
