//! The fields that hold an encrypted secret, and the text to which the encryption binds each.
//!
//! **Invariants.** A text never changes: with another one, the stored secrets would not decrypt.

use model::{AccountId, KeyRef, UniqueId};
use wire::{Message, v1};

use crate::state::{entity::Entity, field};

type Change<'a> = &'a mut dyn FnMut(&mut v1::Sealed) -> Option<()>;

/// A field whose values hold an encrypted secret.
pub(crate) struct SecretField {
    /// Changes the secret in an encoded value. Returns `None` if it has none or the change fails.
    pub(crate) edit: fn(&[u8], Change<'_>) -> Option<Vec<u8>>,
    pub(crate) aad: fn(&KeyRef<'_>) -> String,
}

macro_rules! secret_field {
    ($field:ident.$member:ident, $aad:expr) => {
        pub(crate) const $field: SecretField = SecretField {
            edit: |value, change| {
                edit(&field::$field, value, |message| change(message.$member.as_mut()?))
            },
            aad: $aad,
        };
    };
}

secret_field!(ACCESS_KEY.secret, |key| access_key_aad(key.account, key.id));
secret_field!(LOGIN_PROFILE.hash, |key| password_aad(key.account, key.id));
secret_field!(USED_PASSWORD.hash, |key| password_aad(key.account, key.id));
secret_field!(MFA_SEED.seed, |key| seed_aad(entity(key)));
secret_field!(SERVICE_CREDENTIAL.secret, |key| { service_secret_aad(entity(key), key.qualifier) });
secret_field!(SERVER_CERTIFICATE.private_key, |key| server_key_aad(entity(key)));
secret_field!(SAML_PRIVATE_KEY.private_key, |key| {
    saml_key_aad(key.account, key.id, key.qualifier)
});
secret_field!(TOKEN_KEY.private_key, |key| { token_key_aad(key.account, key.qualifier) });

impl SecretField {
    pub(crate) fn of(key: &[u8]) -> Option<&'static Self> {
        field::of(key).secret()
    }

    pub(crate) fn data_key(&self, value: &[u8]) -> Option<u32> {
        let mut id = None;
        (self.edit)(value, &mut |sealed| {
            id = Some(sealed.data_key);
            None
        });
        id
    }
}

fn edit<M: Message + Default>(
    _: &field::Field<M>,
    value: &[u8],
    change: impl FnOnce(&mut M) -> Option<()>,
) -> Option<Vec<u8>> {
    let mut message = M::decode(value).ok()?;
    // Encoding would drop members that this release does not know.
    let is_complete = message.encoded_len() == value.len();
    change(&mut message)?;
    is_complete.then(|| message.encode_to_vec())
}

fn entity(key: &KeyRef<'_>) -> Entity {
    Entity { account: key.account, id: key.id }
}

/// What an access key's secret is bound to.
pub(crate) fn access_key_aad(account: AccountId, key: UniqueId) -> String {
    format!("{account}|{key}|secret_access_key")
}

pub(crate) fn service_secret_aad(owner: Entity, id: &str) -> String {
    format!("{}|{}|{id}|service_secret", owner.account, owner.id)
}

pub(crate) fn server_key_aad(Entity { account, id }: Entity) -> String {
    format!("{account}|{id}|server_certificate_private_key")
}

pub(crate) fn seed_aad(device: Entity) -> String {
    format!("{}|{}|mfa_seed", device.account, device.id)
}

/// What a password's hash is bound to.
pub(crate) fn password_aad(account: AccountId, owner: UniqueId) -> String {
    format!("{account}|{owner}|password")
}

pub(crate) fn saml_key_aad(account: AccountId, provider: UniqueId, id: &str) -> String {
    format!("{account}|{provider}|{id}|saml_private_key")
}

pub(crate) fn token_key_aad(account: AccountId, id: &str) -> String {
    format!("{account}|{id}|token_key")
}
