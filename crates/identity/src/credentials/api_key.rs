//! API keys: bearer credentials for Writ's own APIs.
//!
//! An API key is a service-specific credential for [`SERVICE`] or [`OPERATIONS_SERVICE`]. Its text
//! is `writ_KEYID_USERID_SECRET`, so a node finds its record without a search.
//!
//! **Invariants.** Only a SHA-256 hash is stored. The secret has 260 random bits, so a slow hash
//! would add nothing. A key that is inactive, expired or in conflict does not authenticate.

use model::{AccountId, Credential, Entropy, Key, KeyRef, Secret, Timestamp, UniqueId};
use policy::ContextValue;
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

use super::{
    access_key::Status,
    service_credential::{SERVICE_KEY, credential},
};
use crate::{
    Caller, Principal, Reader, ValidCaller,
    authz::{authorize::Extra, ways_in::WayIn},
    state::{
        entity::Entity,
        field::{self, SERVICE_CREDENTIAL},
    },
};

/// The `ServiceName` of API keys in the IAM API.
pub const SERVICE: &str = "writ.amazonaws.com";
/// The `ServiceName` of API keys that can also call Writ's operations, such as `CreateGrant`.
/// Each rule for [`SERVICE`] covers it too.
pub const OPERATIONS_SERVICE: &str = "writ-operations.amazonaws.com";
/// The prefix that distinguishes their ids from those of other service-specific credentials.
pub const ID_PREFIX: &str = crate::state::index::ends::API_KEY_PREFIX;

pub(crate) const REVOKE: &str = "iam:DeleteServiceSpecificCredential";
const PREFIX: &str = "writ_";
const SECRET_CHARS: usize = 52;

/// A well-formed API key that has not been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PresentedKey {
    id: UniqueId,
    user: UniqueId,
    /// Compares in constant time.
    hash: Secret<[u8; 32]>,
}

impl PresentedKey {
    /// Returns `None` if `text` does not have the form of an API key.
    pub fn parse(text: &str) -> Option<Self> {
        let (id, rest) = text.strip_prefix(PREFIX)?.split_once('_')?;
        let (user, secret) = rest.split_once('_')?;
        let (id, user) = (id.parse().ok()?, user.parse().ok()?);
        (secret.len() == SECRET_CHARS).then(|| Self { id, user, hash: hash(text) })
    }

    /// Returns the key's id, which is not secret.
    pub fn id(&self) -> UniqueId {
        self.id
    }

    /// Returns the account of the user that the key names. The key may still be invalid.
    pub fn account(&self, identity: &dyn Reader) -> Option<AccountId> {
        identity.index().account_of(self.user)
    }

    /// Returns the key's user, if the secret is correct and the key is usable.
    pub fn verify(&self, identity: &dyn Reader, now: Timestamp) -> Option<ValidCaller> {
        let account = self.account(identity)?;
        let record = active(identity, Entity { account, id: self.user }, self.id)?;
        let credential = Credential::ApiKey { key: self.id, version: version(&record)? };
        let stored: [u8; 32] = record.secret_sha256.try_into().ok()?;
        if Secret::new(stored) != self.hash {
            return None;
        }
        let principal = Principal::User(self.user);
        ValidCaller::new(identity, Caller { account, principal, credential, session: None }, now)
    }
}

/// Returns true if the caller's credential is an active API key that was created for operations.
pub fn is_for_operations(identity: &dyn Reader, caller: &Caller) -> bool {
    WayIn::of(identity, caller) == WayIn::OperationsKey
}

/// Returns true if a value of the slot `key` is the record of an API key for operations.
pub(crate) fn is_operations_record(key: &[u8], value: Option<&[u8]>) -> bool {
    let record = value.filter(|_| Key::tag_of(key) == Some(SERVICE_CREDENTIAL.tag()));
    let record = record.and_then(|bytes| v1::ServiceCredential::decode(bytes).ok());
    record.is_some_and(|record| record.service == OPERATIONS_SERVICE)
}

/// Returns the service that policies, quotas and listings see for a `ServiceName`.
pub(super) fn general_service(name: &str) -> &str {
    if name == OPERATIONS_SERVICE { SERVICE } else { name }
}

pub(super) fn generate(entropy: &Entropy, user: UniqueId, id: &str) -> Secret<String> {
    let secret = Secret::new(entropy.text("api-key", UniqueId::BASE32, SECRET_CHARS));
    Secret::new(format!("{PREFIX}{id}_{user}_{}", secret.expose()))
}

pub(super) fn hash(text: &str) -> Secret<[u8; 32]> {
    Secret::new(Sha256::digest(text).into())
}

/// Returns the record of the caller's API key, if it is active and has not been reset.
pub(crate) fn of_caller(identity: &dyn Reader, caller: &Caller) -> Option<v1::ServiceCredential> {
    let Credential::ApiKey { key, version: used } = caller.credential else { return None };
    active(identity, caller.entity()?, key).filter(|record| version(record) == Some(used))
}

/// Returns the id and creation time of each active, unexpired API key of a user.
pub(crate) fn usable(
    identity: &dyn Reader,
    user: Entity,
    now: Timestamp,
) -> Vec<(UniqueId, Timestamp)> {
    let keys = identity.read_all(&SERVICE_CREDENTIAL, user).into_iter().filter_map(|(id, _)| {
        let id = id.parse().ok()?;
        let record = active(identity, user, id)?;
        let is_valid = record.expires_ms == 0 || now.ms() < record.expires_ms;
        is_valid.then_some((id, Timestamp::from_ms(record.created_ms)))
    });
    keys.collect()
}

/// Returns the id of the API key whose record or status is in the slot `key`.
pub(crate) fn id_in_slot(key: &[u8]) -> Option<UniqueId> {
    if !field::of(key).may_hold_api_key() {
        return None;
    }
    let id = KeyRef::from_bytes(key).ok()?.qualifier;
    id.parse().ok().filter(|_| id.starts_with(ID_PREFIX))
}

/// Returns the condition key of a call about an API key.
pub(crate) fn service_key() -> Extra {
    vec![(SERVICE_KEY.to_owned(), ContextValue::Known(vec![SERVICE.to_owned()]))]
}

fn active(identity: &dyn Reader, user: Entity, id: UniqueId) -> Option<v1::ServiceCredential> {
    let credential = credential(user, id.as_str());
    let record = credential.shown(identity).ok()?;
    let is_key = general_service(&record.service) == SERVICE;
    (is_key && credential.status(identity) == Status::Active).then_some(record)
}

fn version(record: &v1::ServiceCredential) -> Option<u64> {
    record.secret_sha256.first_chunk().copied().map(u64::from_le_bytes)
}
