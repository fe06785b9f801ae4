//! Confirms a doubted creation, so that its entity or credential counts.
//!
//! **Invariants.** A confirmation never undoes a deletion, and never chooses between two values.
//! Policies, tags, boundaries and credentials of a confirmed entity stay in conflict, because each
//! needs its own permission.

use model::Key;

use crate::{
    Identity,
    state::{
        Writes,
        field::{
            ACCESS_KEY, ACCESS_KEY_STATUS, CREDENTIAL_STATUS, DESCRIPTION, HEAD,
            INSTANCE_REGISTRATION, MAX_SESSION_DURATION, NAME, PATH, SERVICE_CREDENTIAL,
        },
    },
};

/// Pairs the field that makes something exist with each field that is confirmed together with it.
const PARTS: [(u16, u16); 7] = [
    (HEAD.tag(), NAME.tag()),
    (HEAD.tag(), PATH.tag()),
    (HEAD.tag(), DESCRIPTION.tag()),
    (HEAD.tag(), MAX_SESSION_DURATION.tag()),
    (HEAD.tag(), INSTANCE_REGISTRATION.tag()),
    (ACCESS_KEY.tag(), ACCESS_KEY_STATUS.tag()),
    (SERVICE_CREDENTIAL.tag(), CREDENTIAL_STATUS.tag()),
];

/// Returns true if a slot may be empty only because every write to it is doubted.
pub(crate) fn is_doubted(identity: &Identity, key: &[u8]) -> bool {
    identity.slot(key).iter().any(|side| side.value.is_none())
        && identity.state().get(key).iter().all(|side| side.value.is_some())
}

/// Writes the doubted value of a slot again, and those of its parts.
pub(crate) fn confirm(identity: &Identity, writes: &mut Writes, key: &Key) {
    let parts = PARTS.into_iter().filter(|(whole, _)| *whole == key.field.tag);
    for tag in parts.map(|(_, part)| part).chain([key.field.tag]) {
        let key = Key::new(key.account, key.id, tag, &key.field.qualifier);
        let bytes = key.to_bytes();
        let mut values = identity.slot(&bytes).iter().filter_map(|side| side.value.as_ref());
        if let Some(first) = values.next()
            && values.all(|value| value == first)
            && is_doubted(identity, &bytes)
        {
            writes.put_bytes(&key, Some(first.clone()));
        }
    }
}
