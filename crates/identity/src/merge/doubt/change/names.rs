//! The markers of names: a transaction gives a name to an entity, or frees it.

use crdt::Found;
use model::{AccountId, Key, KeyRef, UniqueId, UniqueIdKind, fold};
use wire::{Message, v1};

use super::{Change, hashed};
use crate::state::field::{self, GUARD_RAIL, HEAD, NAME};

/// The name that a value of a slot gives.
fn name_in(key: &[u8], value: &[u8]) -> Option<String> {
    let tag = Key::tag_of(key)?;
    if tag == NAME.tag() {
        Some(v1::Text::decode(value).ok()?.text)
    } else if tag == GUARD_RAIL.tag() {
        Some(v1::Document::decode(value).ok()?.name)
    } else {
        None
    }
}

/// What stands for a name that a write gives to somebody who had none: two may not have it.
pub(super) fn named(key: &[u8], value: Option<&[u8]>, found: Found) -> Option<UniqueId> {
    let text = name_in(key, value.filter(|_| found == Found::Nothing)?)?;
    let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
    name(account, id, &text)
}

/// The slot with the names that whoever had them may lose by a write.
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

/// What a write changes of who has which name, where some were given `before`.
pub(in crate::merge::doubt) fn renamed<'a>(
    key: &[u8],
    value: Option<&[u8]>,
    before: impl Iterator<Item = &'a [u8]>,
) -> Vec<(UniqueId, Change)> {
    let Ok(KeyRef { account, id, .. }) = KeyRef::from_bytes(key) else { return Vec::new() };
    let name_in = |value: &[u8]| Some(fold(&name_in(key, value)?));
    let before: Vec<String> = before.filter_map(name_in).collect();
    let new = value.and_then(name_in);
    let given = new.as_ref().and_then(|new| {
        let change = if before.contains(new) { Change::Gives } else { Change::MayTake };
        Some((name(account, id, new)?, change))
    });
    let lost = before.iter().filter(|name| Some(*name) != new.as_ref());
    let lost = lost.filter_map(|name| Some((given_up(account, id, name)?, Change::Gives)));
    lost.chain(given).collect()
}

/// What stands for the name that a write gives an identity provider having been given up by
/// another: roles trust providers by their names, whoever that is.
pub(in crate::merge::doubt) fn taken_over(key: &[u8], value: Option<&[u8]>) -> Option<UniqueId> {
    let value = value.filter(|_| Key::tag_of(key) == Some(NAME.tag()))?;
    let KeyRef { account, id, .. } = KeyRef::from_bytes(key).ok()?;
    let is_provider =
        matches!(id.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider));
    if is_provider { given_up(account, id, &name_in(key, value)?) } else { None }
}

/// What stands for a name of such a thing as this is; guard rails are the organization's.
pub(super) fn name(account: AccountId, id: UniqueId, text: &str) -> Option<UniqueId> {
    of_name('N', (account, id), text)
}

/// What stands for such a thing having lost a name.
pub(in crate::merge::doubt) fn given_up(
    account: AccountId,
    id: UniqueId,
    text: &str,
) -> Option<UniqueId> {
    of_name('G', (account, id), text)
}

fn of_name(letter: char, (account, id): (AccountId, UniqueId), text: &str) -> Option<UniqueId> {
    let kind = id.kind().map_or("", UniqueIdKind::prefix);
    hashed(letter, &format!("{account} {kind} {}", fold(text)))
}

/// Whether something stands for a name having been given up.
pub(in crate::merge::doubt) fn is_given_up(id: &UniqueId) -> bool {
    id.as_str().starts_with('G')
}

/// Whether something stands for a name.
pub(in crate::merge::doubt) fn is_name(id: &UniqueId) -> bool {
    id.as_str().starts_with('N')
}
