//! A new account's root key, which rests on the authority that created the account.
//!
//! **Invariants.** The key is doubted if that authority is. An account gets another first key only
//! while it holds nothing that is beyond doubt.

use model::{AccountId, Entropy, Key, Timestamp};

use super::access_key::{NewAccessKey, first_root_key, is_untouched};
use crate::{
    Authority, Error, Identity, KeyRing,
    state::{
        Writes,
        field::{ACCESS_KEY, ACCOUNT_ACCESS, KEY_USE, SERVICE_ACCESS},
    },
};

/// Returns true if an account is empty, or if its root key and all its other data are doubted.
pub fn is_unclaimed(identity: &Identity, account: AccountId) -> bool {
    // Nodes write these records by themselves.
    let usage = [KEY_USE.tag(), SERVICE_ACCESS.tag(), ACCOUNT_ACCESS.tag()].map(Some);
    let mut has_doubted_key = false;
    for (key, sides) in identity.slots(&Key::account_prefix(account)) {
        let tag = Key::tag_of(&key);
        for side in sides.iter().filter(|side| side.value.is_some() && !usage.contains(&tag)) {
            if identity.doubter(&key, &side.dot).is_none() {
                return false;
            }
            has_doubted_key |= tag == Some(ACCESS_KEY.tag());
        }
    }
    has_doubted_key || is_untouched(identity, account)
}

/// Like [`first_root_key`], for the encoded authority of the caller that creates the account.
///
/// # Errors
/// When the authority is not valid, or the ring has no current key.
pub fn issue_first_root_key(
    identity: &Identity,
    (account, authority): (AccountId, &[u8]),
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
) -> Result<(Vec<crdt::Write>, NewAccessKey), Error> {
    if !Authority::admits(identity, authority) {
        return Err(Error::InvalidClientTokenId);
    }
    let (mut writes, key) = first_root_key(account, entropy, keys, now)?;
    let mut relied = Writes::new(account);
    if let Some(authority) = Authority::decode(authority) {
        authority.vouch_for(identity, &mut relied);
        super::creator::record_account(&mut relied, authority.users(), key.id, now);
    }
    writes.extend(relied.finish());
    writes.sort_by(|one, other| one.key.cmp(&other.key));
    Ok((writes, key))
}
