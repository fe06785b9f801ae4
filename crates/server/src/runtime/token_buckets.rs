//! One token bucket per key, in a bounded cache.
//!
//! **Invariants.** No call sleeps or queues. A refused call takes no token. The cache evicts idle
//! keys before busy ones, and an evicted key starts again with a full bucket.

use std::{
    hash::Hash,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use quick_cache::sync::Cache;

const KEYS_MAX: usize = 65_536;
const SECOND_NS: u64 = 1_000_000_000;

pub(crate) struct TokenBuckets<K> {
    per_second: u32,
    burst_ns: u64,
    started: Instant,
    /// The time since `started` at which each bucket is full again.
    full_at_ns: Cache<K, Arc<AtomicU64>>,
}

impl<K: Clone + Eq + Hash> TokenBuckets<K> {
    /// A bucket holds `burst_s` seconds' worth of tokens. A rate of 0 admits every call.
    pub(crate) fn new(per_second: u32, burst_s: u16) -> Self {
        let burst_ns = u64::from(burst_s) * SECOND_NS;
        Self { per_second, burst_ns, started: Instant::now(), full_at_ns: Cache::new(KEYS_MAX) }
    }

    pub(crate) fn per_second(&self) -> u32 {
        self.per_second
    }

    /// Takes `count` tokens if the bucket has at least one. A batch that is larger than the bucket
    /// therefore passes, and leaves a debt.
    pub(crate) fn take(&self, key: &K, count: u32, now: Instant) -> bool {
        self.take_within(self.burst_ns, key, count, now)
    }

    /// Takes a token for a call that has already run, even if that leaves a debt.
    pub(crate) fn charge(&self, key: &K, now: Instant) {
        self.take_within(u64::MAX, key, 1, now);
    }

    fn take_within(&self, burst_ns: u64, key: &K, count: u32, now: Instant) -> bool {
        let Some(token_ns) = SECOND_NS.checked_div(self.per_second.into()) else { return true };
        let now_ns = u64::try_from((now - self.started).as_nanos()).unwrap_or(u64::MAX);
        let full_at_ns = self.full_at_ns.get(key).unwrap_or_else(|| {
            let bucket = Arc::<AtomicU64>::default();
            self.full_at_ns.insert(key.clone(), bucket.clone());
            bucket
        });
        let take = |full_at_ns: u64| {
            (full_at_ns.saturating_sub(now_ns) <= burst_ns.saturating_sub(token_ns))
                .then(|| full_at_ns.max(now_ns).saturating_add(token_ns * u64::from(count)))
        };
        full_at_ns.try_update(Relaxed, Relaxed, take).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_key_gets_a_burst_and_then_the_rate() {
        let buckets = TokenBuckets::new(10, 2);
        let admitted = [(1, 0), (2, 0), (1, 99), (1, 500), (1, 60_000)];
        assert_eq!(admitted.map(|(key, ms)| drain(&buckets, key, ms)), [20, 20, 0, 5, 20]);
    }

    #[test]
    fn an_oversized_batch_passes_and_leaves_a_debt() {
        let buckets = TokenBuckets::new(10, 2);
        assert!(buckets.take(&1, 50, buckets.started));
        assert_eq!([3000, 3100].map(|ms| drain(&buckets, 1, ms)), [0, 1]);
    }

    #[test]
    fn extreme_settings_admit_calls() {
        let admitted = [(0, 0), (1, 0), (u32::MAX, u16::MAX)]
            .map(|(rate, burst_s)| drain(&TokenBuckets::new(rate, burst_s), 1, 0));
        assert_eq!(admitted, [1000, 1, 1000]);
    }

    #[test]
    fn a_flood_of_keys_neither_grows_the_cache_nor_refills_a_busy_key() {
        let buckets = TokenBuckets::new(1, 1);
        assert_eq!(drain(&buckets, 0, 0), 1);
        for key in 1..2 * KEYS_MAX {
            assert_eq!([key, 0].map(|key| buckets.take(&key, 1, buckets.started)), [true, false]);
        }
        assert!(buckets.full_at_ns.len() <= KEYS_MAX);
    }

    /// Returns how many of 1,000 calls at one instant are admitted.
    fn drain(buckets: &TokenBuckets<usize>, key: usize, ms: u64) -> usize {
        let now = buckets.started + Duration::from_millis(ms);
        (0..1000).filter(|_| buckets.take(&key, 1, now)).count()
    }
}
