//! A new account's root key, which rests on the authority that created the account.
//!
//! **Invariants.** The key is doubted if that authority is. An account gets another first key only
//! while it holds nothing that is beyond doubt. A node confirms a doubted key only if its creator
//! could obtain another one now.

use model::{AccountId, Entropy, Key, Timestamp, UniqueId};

use crate::{
    Authority, Error, KeyRing, Merged,
    call::writes::Writes,
    credentials::access_key::{NewAccessKey, Status, is_untouched, write_root_key},
    merge::creation,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, ACCESS_KEY_STATUS},
    },
};

/// Returns true if an account is empty, or if its root key and all its other data are doubted.
pub fn is_unclaimed(identity: &dyn Merged, account: AccountId) -> bool {
    let mut has_doubted_key = false;
    for (key, sides) in identity.slots(&Key::account_prefix(account)) {
        let row = field::of(&key);
        for side in sides.iter().filter(|side| side.value.is_some() && !row.is_written_by_nodes()) {
            if identity.doubts().doubter(&key, &side.dot).is_none() {
                return false;
            }
            has_doubted_key |= row.tag == ACCESS_KEY.tag();
        }
    }
    has_doubted_key || is_untouched(identity, account)
}

/// Writes the first key of an account's root user, under the encoded authority of the caller that
/// creates the account.
///
/// # Errors
/// When the authority is not valid, or the ring has no current key.
pub fn issue_first_root_key(
    identity: &dyn Merged,
    (account, authority): (AccountId, &[u8]),
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
) -> Result<(Vec<crdt::Write>, NewAccessKey), Error> {
    if !Authority::admits(identity, authority) {
        return Err(Error::InvalidClientTokenId);
    }
    let mut writes = Writes::new(account);
    let key = write_root_key(&mut writes, authority.to_vec(), (now, entropy, keys))?;
    if let Some(authority) = Authority::decode(authority) {
        authority.vouch_for(identity, &mut writes);
        crate::credentials::creator::record_account(&mut writes, authority.users(), key.id, now);
    }
    Ok((writes.finish(), key))
}

/// Returns true if [`crate::Issue::FirstRootKey`] would confirm a doubted key of the account.
pub fn can_confirm_root_key(identity: &dyn Merged, account: AccountId, now: Timestamp) -> bool {
    confirmable(identity, account, now).is_some()
}

/// Writes a doubted first key again, as a call that its creator makes now.
pub(crate) fn confirm(identity: &dyn Merged, now: Timestamp, writes: &mut Writes) {
    if let Some((key, creator)) = confirmable(identity, writes.account(), now) {
        creation::confirm(identity, writes, &key);
        let record = identity.slot(&key.to_bytes()).iter().find_map(|side| side.value.clone());
        writes.put_bytes(&key, record);
        creator.vouch_for(identity, writes);
    }
}

fn confirmable(
    identity: &dyn Merged,
    account: AccountId,
    now: Timestamp,
) -> Option<(Key, Authority)> {
    identity.index().sources(account, UniqueId::root(account)).find_map(|id| {
        let (key, entity) = (Key::new(account, id, ACCESS_KEY.tag(), ""), Entity { account, id });
        if !creation::is_doubted(identity, &key.to_bytes()) {
            return None;
        }
        let creator = Authority::decode(&identity.read(&ACCESS_KEY, entity).shown()?.authority)?;
        // Confirming an inactive key would claim the account, and leave it without a credential.
        let status = identity.read(&ACCESS_KEY_STATUS, entity);
        let is_active = status.may().all(|status| status.text == Status::Active.word());
        let is_due =
            is_active && creator.can_repeat(identity, now) && is_unclaimed(identity, account);
        is_due.then_some((key, creator))
    })
}
