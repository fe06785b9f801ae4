//! The markers of names: a transaction gives a name to an entity, or frees it.

use crdt::Found;
use model::{Key, KeyRef, UniqueId, UniqueIdKind, fold};

use super::Change;
use crate::{
    facts::marker::Marker,
    state::field::{self, HEAD, NAME},
};

/// Returns the marker of an entity's first name.
pub(super) fn named(key: &[u8], value: Option<&[u8]>, found: Found) -> Option<UniqueId> {
    let text = field::of(key).unique_name(value.filter(|_| found == Found::Nothing)?)?;
    let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
    Marker::Name(account, id, &text).id()
}

/// Returns the slot of the names that a write may take from its entity.
pub(in crate::merge::doubt) fn renames_in(
    key: &[u8],
    value: Option<&[u8]>,
    found: Found,
) -> Option<Box<[u8]>> {
    let tag = Key::tag_of(key)?;
    if tag == HEAD.tag() && value.is_none() {
        let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
        return Some(NAME.key(account, id));
    }
    let is_other =
        [Found::Other, Found::Doubted].contains(&found) && field::rules(tag).holds_name();
    is_other.then(|| key.into())
}

/// Returns the markers that change when a write replaces the names `before`.
pub(in crate::merge::doubt) fn renamed<'a>(
    key: &[u8],
    value: Option<&[u8]>,
    before: impl Iterator<Item = &'a [u8]>,
) -> Vec<(UniqueId, Change)> {
    let Ok(KeyRef { account, id, .. }) = KeyRef::from_bytes(key) else { return Vec::new() };
    let folded = |value: &[u8]| Some(fold(&field::of(key).unique_name(value)?));
    let before: Vec<String> = before.filter_map(folded).collect();
    let new = value.and_then(folded);
    let given = new.as_ref().and_then(|new| {
        let change = if before.contains(new) { Change::Gives } else { Change::MayTake };
        Some((Marker::Name(account, id, new).id()?, change))
    });
    let lost = before.iter().filter(|name| Some(*name) != new.as_ref());
    let lost =
        lost.filter_map(|name| Some((Marker::FreedName(account, id, name).id()?, Change::Gives)));
    lost.chain(given).collect()
}

/// Returns the marker of the loss of a new provider's name. Roles trust providers by name.
pub(in crate::merge::doubt) fn taken_over(key: &[u8], value: Option<&[u8]>) -> Option<UniqueId> {
    let value = value.filter(|_| Key::tag_of(key) == Some(NAME.tag()))?;
    let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
    let is_provider =
        matches!(id.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider));
    if is_provider {
        Marker::FreedName(account, id, &field::of(key).unique_name(value)?).id()
    } else {
        None
    }
}
