//! Caches verified API keys, so that a request costs one hash and one lookup.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use identity::{
    Identity, ValidCaller, credentials::api_key::PresentedKey, usage::key_use::NoteKeyUse,
};
use model::{Timestamp, UniqueId};
use quick_cache::sync::Cache;

use crate::usage::key_uses::KeyUses;

const KEYS_MAX: usize = 16_384;

/// The hashes of recently verified keys, by key id.
pub(super) struct ApiKeyCache(Cache<UniqueId, Arc<Verified>>);

pub(super) struct Verified {
    key: PresentedKey,
    pub(super) valid: ValidCaller,
    /// The time of the last reported use.
    reported_ms: AtomicU64,
}

impl Default for ApiKeyCache {
    fn default() -> Self {
        Self(Cache::new(KEYS_MAX))
    }
}

impl ApiKeyCache {
    /// Returns the key's user, if the key is valid in `identity`, and reports the use.
    pub(super) fn verify(
        &self,
        identity: &Identity,
        key: &str,
        now: Timestamp,
        uses: &KeyUses,
    ) -> Option<Arc<Verified>> {
        let key = PresentedKey::parse(key)?;
        let verified = match self.0.get(&key.id()) {
            Some(cached) if cached.key == key && cached.valid.is_current(identity, now) => cached,
            stale => {
                let valid = key.verify(identity, now)?;
                let reported_ms = stale.map_or(0, |it| it.reported_ms.load(Ordering::Relaxed));
                let fresh = Arc::new(Verified { key, valid, reported_ms: reported_ms.into() });
                self.0.insert(fresh.key.id(), Arc::clone(&fresh));
                fresh
            }
        };
        let caller = verified.valid.caller();
        super::report(uses, &verified.reported_ms, now, || {
            let (key, api_key_user) = (verified.key.id(), Some(caller.unique_id()));
            let (service, region) = ("writ".to_owned(), String::new());
            (caller.account, NoteKeyUse { key, service, region, api_key_user })
        });
        Some(verified)
    }
}
