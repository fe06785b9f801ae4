//! Caches principals with their compiled policies, and parsed resource policies.
//!
//! **Invariants.** A returned profile describes the state that the caller passed in. The cache
//! holds no verdicts.

use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicU64, Ordering},
};

use identity::{Accounts, PolicySetInterner, Profile, ProfileCache, Reader};
use policy::{Document, DocumentKind, ParseError};
use prometheus_client::metrics::counter::Counter;
use quick_cache::{Weighter, sync::Cache};

use crate::{
    config::Checks,
    observability::metrics::{Metrics, Outcome},
    runtime::opaque::Opaque,
};

/// The expected size of an entry, from which the cache sizes its table.
const BYTES_EACH: u64 = 2048;
/// The memory of an entry in the cache's own tables.
const SLOT_BYTES: usize = 64;
/// The room of a growing cache for each entity and access key. A plain profile takes about 400.
const BYTES_PER_ID: u64 = 512;
/// The memory for resource policies.
const DOCUMENT_BYTES_MAX: u64 = 32 << 20;
/// An estimate of a parsed and compiled document's size, as a multiple of its text.
const DOCUMENT_GROWTH: u64 = 12;

/// The cache.
pub struct PolicyCache {
    /// Only an existing principal gets an entry, so a fast hash is safe for the names.
    profiles: Opaque<Cache<String, Arc<Profile>, Bytes, foldhash::fast::RandomState>>,
    documents: Opaque<Cache<String, Arc<Document>, Bytes>>,
    /// The current limit of a cache that grows with the state.
    growing_limit: Option<AtomicU64>,
    interner: Opaque<Mutex<PolicySetInterner>>,
    hits: Counter,
    metrics: Arc<Metrics>,
}

#[derive(Clone)]
struct Bytes;

impl Weighter<String, Arc<Profile>> for Bytes {
    fn weight(&self, name: &String, profile: &Arc<Profile>) -> u64 {
        (SLOT_BYTES + name.len() + profile.bytes()) as u64
    }
}

impl Weighter<String, Arc<Document>> for Bytes {
    fn weight(&self, text: &String, _: &Arc<Document>) -> u64 {
        text.len() as u64 * DOCUMENT_GROWTH
    }
}

impl PolicyCache {
    /// Returns a cache that holds up to `bytes_max` of profiles.
    pub fn new(bytes_max: u64, metrics: Arc<Metrics>) -> Self {
        let items = |bytes| usize::try_from(bytes / BYTES_EACH).unwrap_or(usize::MAX);
        Self {
            profiles: Opaque::new(Cache::with(
                items(bytes_max),
                bytes_max,
                Bytes,
                Default::default(),
                Default::default(),
            )),
            documents: Opaque::new(Cache::with_weighter(
                items(DOCUMENT_BYTES_MAX),
                DOCUMENT_BYTES_MAX,
                Bytes,
            )),
            growing_limit: None,
            interner: Opaque::new(Mutex::default()),
            hits: metrics.prepared.get_or_create_owned(&Outcome { result: "kept" }),
            metrics,
        }
    }

    /// Returns a node's cache. The default limit rises with the state, so that every principal's
    /// profile fits. Any other limit is fixed.
    pub(crate) fn configured(settings: &Checks, metrics: Arc<Metrics>) -> Self {
        let bytes_max = settings.prepared_bytes_max;
        let is_default = bytes_max == Checks::default().prepared_bytes_max;
        Self {
            growing_limit: is_default.then(|| bytes_max.into()),
            ..Self::new(bytes_max, metrics)
        }
    }

    fn make_room(&self, ids: usize) {
        let Some(limit) = &self.growing_limit else { return };
        let wanted = ids as u64 * BYTES_PER_ID;
        if limit.fetch_max(wanted, Ordering::Relaxed) < wanted {
            self.profiles.set_capacity(wanted);
        }
    }

    /// Returns the principal with this ARN or unique id, if it exists.
    pub fn profile(
        &self,
        identity: &dyn Reader,
        accounts: &Accounts,
        name: &str,
    ) -> Option<Arc<Profile>> {
        if let Some(cached) = self.profiles.get(name).filter(|one| one.is_current(identity)) {
            self.hits.inc();
            return Some(cached);
        }
        let interner = || self.interner.lock().unwrap_or_else(PoisonError::into_inner);
        let profile = Arc::new(Profile::new(identity, accounts, name, interner)?);
        let result = if profile.is_current(identity) {
            self.make_room(identity.id_count());
            self.profiles.insert(name.to_owned(), Arc::clone(&profile));
            "made"
        } else {
            "contested"
        };
        self.metrics.prepared.get_or_create(&Outcome { result }).inc();
        Some(profile)
    }

    /// Parses a resource policy.
    ///
    /// # Errors
    /// When the text is not a valid resource policy.
    pub fn resource_policy(&self, text: &str) -> Result<Arc<Document>, ParseError> {
        self.documents.get_or_insert_with(text, || {
            Document::parse(text, DocumentKind::Resource).map(Arc::new)
        })
    }
}

impl ProfileCache for PolicyCache {
    fn profile(
        &self,
        identity: &dyn Reader,
        accounts: &Accounts,
        name: &str,
    ) -> Option<Arc<Profile>> {
        Self::profile(self, identity, accounts, name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(prepared_bytes_max: u64, ids: &[usize]) -> u64 {
        let settings = Checks { prepared_bytes_max, ..Checks::default() };
        let cache = PolicyCache::configured(&settings, Arc::default());
        ids.iter().for_each(|ids| cache.make_room(*ids));
        cache.profiles.capacity()
    }

    #[test]
    fn only_the_default_limit_rises_with_the_state_and_it_never_falls() {
        let default = Checks::default().prepared_bytes_max;
        assert_eq!(limit(default, &[10_000]), default);
        assert_eq!(limit(default, &[2 << 20, 10]), 1 << 30);
        assert_eq!(limit(64 << 20, &[2 << 20]), 64 << 20);
    }
}
