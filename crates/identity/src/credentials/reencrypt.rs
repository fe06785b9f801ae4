//! Finds stored secrets that use an old data key, and encrypts them with the current one.
//!
//! **Invariants.** A re-encryption keeps the plaintext and the nonce. It rewrites only a slot whose
//! siblings are stable and, except in the password history, agree. `merge::reencrypted` relies on
//! both facts.

use crdt::{Sibling, Value, Write};
use model::{Credential, Key, KeyRef};
use wire::transaction::Meta;

use crate::{
    Ctx, Error, KeyRing, Outcome, Reader, Reply,
    state::field::{self, secrets::SecretField},
};

/// The size at which a transaction takes no more secrets.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// A node's command to re-encrypt slots of one account. It skips those that are not ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReencryptSecrets {
    /// The keys of the slots, in order.
    pub slots: Vec<Box<[u8]>>,
}

/// The result of scanning part of the state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scan {
    /// The slots that can be re-encrypted now.
    pub ready: Vec<Box<[u8]>>,
    /// The number of slots that keep an old data key in use, ready or not.
    pub left: u64,
    /// The number of those slots that have a conflict.
    pub in_conflict: u64,
    /// The key after which the scan continues, or `None` at the end.
    pub resume_after: Option<Box<[u8]>>,
}

/// Scans up to `slots_max` slots for secrets that do not use the data key `current`.
pub fn scan(identity: &dyn Reader, current: u32, after: Option<&[u8]>, slots_max: usize) -> Scan {
    let mut scan = Scan::default();
    for (count, (key, _)) in (1..).zip(identity.state().slots_after(after).take(slots_max)) {
        let progress = progress(identity, current, &key);
        scan.left += u64::from(progress != Progress::Done);
        scan.in_conflict += u64::from(progress == Progress::InConflict);
        if progress == Progress::Ready {
            scan.ready.push(key.clone());
        }
        scan.resume_after = (count == slots_max).then_some(key);
    }
    scan
}

pub(crate) fn execute(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ReencryptSecrets { slots }: &ReencryptSecrets,
) -> Result<Outcome, Error> {
    let Credential::Node(_) = ctx.caller.credential else {
        let message = "Only nodes re-encrypt secrets".to_owned();
        return Err(Error::AccessDenied { message: message.into() });
    };
    let mut bytes = 0;
    let writes = slots
        .iter()
        .filter(|key| Key::account_of(key) == Some(ctx.caller.account))
        .filter(|key| progress(identity, ctx.keys.current(), key) == Progress::Ready)
        .filter_map(|key| rewrite(identity, ctx.keys, key))
        .take_while(|Write { key, value }| {
            let has_room = bytes < BATCH_BYTES_MAX;
            bytes += key.len() + value.as_deref().map_or(0, <[u8]>::len);
            has_room
        });
    Ok(Outcome::Write { writes: writes.collect(), reply: Reply::Done })
}

/// Returns true if the values of this slot can hold an encrypted secret.
pub(crate) fn holds_secret(key: &[u8]) -> bool {
    SecretField::of(key).is_some()
}

/// Returns the part of a value that re-encryption does not change. The nonce identifies the secret.
pub(crate) fn without_ciphertext(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    (SecretField::of(key)?.edit)(value, &mut |sealed| {
        (sealed.data_key, sealed.ciphertext) = (0, Vec::new());
        Some(())
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Done,
    Ready,
    /// Some member may lack a write to the slot.
    Unstable,
    InConflict,
}

fn progress(identity: &dyn Reader, current: u32, key: &[u8]) -> Progress {
    let Some(field) = SecretField::of(key) else { return Progress::Done };
    let (stored, read, doubts) = (identity.state().get(key), identity.slot(key), identity.doubts());
    let is_old = |sibling: &Sibling<Meta>| {
        let data_key = sibling.value.as_deref().and_then(|value| field.data_key(value));
        data_key.is_some_and(|id| id != current)
    };
    // A doubt or a concurrent write can bring an overwritten value back.
    let has_old = stored.iter().chain(doubts.gone(key)).any(is_old);
    // A re-encryption that lost a race still holds the secret that the winner replaced.
    let has_loser = stored.iter().any(|one| read.iter().all(|other| other.dot != one.dot));
    // The password history never enters the conflict inbox, so no operator would resolve it.
    let is_history = field::of(key).tag == field::USED_PASSWORD.tag();
    if !has_old && !has_loser {
        Progress::Done
    } else if !is_history && !read.is_sorted_by(|one, other| one.value == other.value) {
        Progress::InConflict
    } else if stored.iter().all(|sibling| doubts.is_stable(&sibling.dot)) {
        Progress::Ready
    } else {
        Progress::Unstable
    }
}

fn rewrite(identity: &dyn Reader, keys: &KeyRing, key: &[u8]) -> Option<Write> {
    let field = SecretField::of(key)?;
    let aad = (field.aad)(&KeyRef::from_bytes(key).ok()?);
    // A history entry counts if any sibling has it.
    let value = match identity.slot(key).iter().find_map(|sibling| sibling.value.as_ref()) {
        Some(value) if field.data_key(value).is_some() => {
            Some(Value::from((field.edit)(value, &mut |sealed| keys.reencrypt(&aad, sealed))?))
        }
        without_secret => without_secret.cloned(),
    };
    Some(Write { key: key.into(), value })
}

/// Returns true if the transaction only re-encrypts secrets.
pub(crate) fn is_reencryption(meta: &Meta) -> bool {
    matches!(meta.call.author.credential, Credential::Node(_))
        && &*meta.call.action == "ReencryptSecrets"
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_stored_secret_is_listed() {
        let schema = include_str!("../../../../proto/writ/v1/transaction.proto");
        let is_secret = |line: &&str| line.contains(" Sealed ") && line.ends_with(';');
        assert_eq!(
            schema.lines().filter(is_secret).count(),
            super::field::tags(|row| row.secret().is_some()).count()
        );
    }
}
