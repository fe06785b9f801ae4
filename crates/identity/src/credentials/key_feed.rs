//! Lists access keys and their recent changes, so that a read replica can fetch day keys for them.

use model::{Secret, UniqueId, UniqueIdKind};

use crate::{KeyRing, Reader, find_key, state::field::secrets::access_key_aad};

/// Returns the position in the feed. It grows when an access key is created or deleted.
pub fn position(identity: &dyn Reader) -> u64 {
    identity.changes().access_key_position()
}

/// Returns the access keys that changed after `position`, possibly with repeats. Returns `None` if
/// the feed does not reach back that far: the caller must then list all keys.
pub fn changed_after(identity: &dyn Reader, position: u64) -> Option<Vec<UniqueId>> {
    identity.changes().access_keys_after(position)
}

/// Returns the ids of the access keys that may exist, in order, beginning after `after`.
pub fn list(identity: &dyn Reader, after: Option<UniqueId>) -> impl Iterator<Item = UniqueId> {
    let kind = UniqueIdKind::AccessKey;
    let least = || format!("{:0<1$}", kind.prefix(), UniqueId::LENGTH_MIN).parse().ok();
    let ids = after.or_else(least).into_iter().flat_map(|first| identity.index().ids_from(first));
    ids.take_while(move |id| id.kind() == Some(kind)).filter(move |id| Some(*id) != after)
}

/// Returns true if the access key may exist.
pub fn contains(identity: &dyn Reader, id: UniqueId) -> bool {
    identity.index().account_of(id).is_some()
}

/// Decrypts the secret of an access key, even if the key is not usable at present.
pub fn secret(identity: &dyn Reader, keys: &KeyRing, key_id: &str) -> Option<Secret<String>> {
    let found = find_key(identity, key_id)?;
    let secret = keys.open(&access_key_aad(found.account, found.id), &found.sealed)?;
    String::from_utf8(secret.expose().clone()).ok().map(Secret::new)
}
