//! Caches verified API keys, so that a request costs one hash and one lookup.

use std::sync::Arc;

use identity::{Caller, Identity, ValidCaller, credentials::api_key::PresentedKey};
use model::{Timestamp, UniqueId};
use quick_cache::sync::Cache;

const KEYS_MAX: usize = 16_384;

/// The hashes of recently verified keys, by key id.
pub(super) struct ApiKeyCache(Cache<UniqueId, Arc<(PresentedKey, ValidCaller)>>);

impl Default for ApiKeyCache {
    fn default() -> Self {
        Self(Cache::new(KEYS_MAX))
    }
}

impl ApiKeyCache {
    /// Returns the key's user, if the key is valid in `identity`.
    pub(super) fn verify(&self, identity: &Identity, key: &str, now: Timestamp) -> Option<Caller> {
        let presented = PresentedKey::parse(key)?;
        if let Some((verified, valid)) = self.0.get(&presented.id()).as_deref()
            && *verified == presented
            && valid.is_current(identity, now)
        {
            return Some(valid.caller().clone());
        }
        let valid = presented.verify(identity, now)?;
        let caller = valid.caller().clone();
        self.0.insert(presented.id(), Arc::new((presented, valid)));
        Some(caller)
    }
}
