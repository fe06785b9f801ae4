//! Keeps a read replica supplied with the day keys of all access keys, so that it verifies
//! signatures while it is cut off.
//!
//! **Invariants.** The writer decides the days and scopes. Day keys stay in memory. A replica
//! fetches each day key once: when the access key appears, or when the granted days advance.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
    time::Duration,
};

use aws_api::sigv4::{DayKeys, EXPIRES_SECS_MAX, KeyScopes, SignedRequest, SigningKey, day_number};
use identity::credentials::key_feed;
use model::{Secret, Timestamp, UniqueId};
use node::Node;
use thiserror::Error;
use tokio::time::{Instant, sleep, timeout_at};
use wire::{transaction::encode_vector, v1};

use super::{
    AHEAD_MS, Authenticator,
    replica::{DERIVE_WITHIN, may_keep_keys},
};
use crate::{
    cluster::{Cluster, control::Rules},
    engine::handle::Stopping,
    runtime::shutdown::Stop,
};

/// The most access keys in one call.
pub(crate) const BATCH_MAX: usize = 256;
/// The interval at which a replica checks whether the granted days have advanced.
const POLL_EVERY: Duration = Duration::from_secs(600);
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// The pause after each call, which limits a replica's load on writers.
const PAUSE: Duration = Duration::from_millis(10);
const HOUR_MS: u64 = 3_600_000;

/// Returns the days that a writer grants at `now`. Past days serve presigned URLs. One extra hour
/// covers the polling interval, the transfer and the clients' clock skew.
pub(crate) fn granted_days(now: Timestamp, offline_hours: u64) -> Range<u64> {
    if offline_hours == 0 {
        return 0..0;
    }
    oldest_valid_day(now)..day_number(now.plus_ms((offline_hours + 1) * HOUR_MS)) + 1
}

/// Returns true if a presigned URL from `day`, written as `YYYYMMDD`, can still be valid.
pub(crate) fn is_recent(day: &str, now: Timestamp) -> bool {
    let midnight = Timestamp::parse_iso8601(&format!("{day}T000000Z"));
    midnight.is_some_and(|time| time <= now && day_number(time) >= oldest_valid_day(now))
}

fn oldest_valid_day(now: Timestamp) -> u64 {
    day_number(Timestamp::from_secs(now.secs().saturating_sub(EXPIRES_SECS_MAX)))
}

/// Returns the days on which a client may sign with a session.
pub(crate) fn session_days(claims: &v1::SessionClaims) -> Range<u64> {
    let day = |ms| day_number(Timestamp::from_ms(ms));
    day(claims.issued_ms.saturating_sub(AHEAD_MS))..day(claims.expires_ms + AHEAD_MS) + 1
}

/// Derives a credential's day keys for a replica.
pub(crate) fn derive(
    key_id: &str,
    secret: &Secret<String>,
    days: Range<u64>,
    scopes: &KeyScopes,
) -> v1::DayKeys {
    let DayKeys { first_day, bytes, scopes: _ } = DayKeys::derive(secret, days, scopes);
    v1::DayKeys { access_key_id: key_id.to_owned(), first_day, keys: bytes.expose().clone() }
}

pub(crate) fn encode_scopes(scopes: &KeyScopes) -> Vec<v1::SigningScope> {
    scopes.iter().cloned().map(|(region, service)| v1::SigningScope { region, service }).collect()
}

pub(super) fn decode_scopes(scopes: Vec<v1::SigningScope>) -> KeyScopes {
    scopes.into_iter().map(|scope| (scope.region, scope.service)).collect()
}

pub(super) fn from_message(message: v1::DayKeys, scopes: KeyScopes) -> DayKeys {
    DayKeys { scopes, first_day: message.first_day, bytes: Secret::new(message.keys) }
}

/// Day keys by access key id.
#[derive(Default)]
pub(super) struct DayKeyStore(RwLock<BTreeMap<UniqueId, DayKeys>>);

impl DayKeyStore {
    pub(super) fn signing_key(&self, signed: &SignedRequest) -> Option<SigningKey> {
        let id: UniqueId = signed.access_key_id().parse().ok()?;
        self.read().get(&id)?.signing_key(signed)
    }

    fn read(&self) -> RwLockReadGuard<'_, BTreeMap<UniqueId, DayKeys>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, BTreeMap<UniqueId, DayKeys>> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Fetches the day keys of up to `keys_max` access keys, until shutdown. Only replicas run it.
pub async fn prefetch(authenticator: Arc<Authenticator>, keys_max: usize, mut stop: Stop) {
    let (cluster, store) = (&*authenticator.cluster, &authenticator.replica.day_keys);
    let mut rules = cluster.control.watch();
    let epoch_of = |rules: &Rules| rules.0.profile().map(|profile| profile.epoch);
    loop {
        let current = cluster.rules();
        let epoch = epoch_of(&current);
        let mut fetcher = Fetcher {
            cluster,
            store,
            keys_max,
            profile_epoch: current.0.shared_epoch(),
            days: 0..0,
            scopes: KeyScopes::default(),
            position: None,
            has_skipped: false,
        };
        tokio::select! {
            () = stop.stopped() => return,
            () = fetcher.run() => return,
            true = async { rules.wait_for(|rules| epoch_of(rules) != epoch).await.is_ok() } => {}
        }
        // The new profile may forbid the keys that this replica holds.
        store.write().clear();
        authenticator.replica.forget_sessions();
        authenticator.signers.clear();
    }
}

#[derive(Debug, Error)]
enum FetchError {
    #[error("no writer answered: {0}")]
    NoWriter(String),
    #[error("the granted days or scopes changed during the transfer")]
    DaysChanged,
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

struct Fetcher<'a> {
    cluster: &'a Cluster,
    store: &'a DayKeyStore,
    keys_max: usize,
    profile_epoch: u64,
    /// The days that a writer last granted.
    days: Range<u64>,
    /// The scopes of all keys in the store.
    scopes: KeyScopes,
    /// The position in the key feed that the store reflects. `None` requires a full scan.
    position: Option<u64>,
    /// Whether an access key did not fit since the last full scan began.
    has_skipped: bool,
}

impl Fetcher<'_> {
    async fn run(&mut self) {
        loop {
            if let Err(error) = self.follow().await {
                tracing::debug!(%error, "cannot fetch day keys");
                sleep(RETRY_AFTER).await;
            }
        }
    }

    /// Requests the granted days, then follows the key feed for one polling interval.
    async fn follow(&mut self) -> Result<(), FetchError> {
        let core = &self.cluster.core;
        core.until(node::Node::serves).await?;
        let (days, scopes, _) = self.ask_writers(Vec::new(), 0).await?;
        if scopes != self.scopes {
            self.store.write().clear();
            (self.scopes, self.position) = (scopes, None);
        }
        let has_new_room = self.has_skipped && self.store.read().len() < self.keys_max;
        if days != self.days || has_new_room {
            (self.days, self.position) = (days, None);
        }
        let deadline = Instant::now() + POLL_EVERY;
        while Instant::now() < deadline {
            self.catch_up().await?;
            let has_moved =
                |node: &Node| Some(key_feed::position(node.identity())) != self.position;
            timeout_at(deadline, core.until(has_moved)).await.unwrap_or(Ok(()))?;
        }
        Ok(())
    }

    async fn catch_up(&mut self) -> Result<(), FetchError> {
        let core = &self.cluster.core;
        let (position, changed) = core.peek(|node| {
            let changed = self.position.and_then(|at| key_feed::changed_after(node.identity(), at));
            (key_feed::position(node.identity()), changed)
        })?;
        match changed {
            _ if self.days.is_empty() => self.store.write().clear(),
            Some(ids) => self.update(&Vec::from_iter(BTreeSet::from_iter(ids))).await?,
            None => self.scan().await?,
        }
        self.position = Some(position);
        let metrics = core.metrics();
        metrics.offline_keys.set(self.store.read().len() as u64);
        let until_secs = self.days.end.saturating_mul(86_400);
        metrics.offline_keys_expiry.set(until_secs);
        Ok(())
    }

    /// Updates the stored keys first, so that deleted keys make room, and then all others.
    async fn scan(&mut self) -> Result<(), FetchError> {
        self.has_skipped = false;
        let stored: Vec<UniqueId> = self.store.read().keys().copied().collect();
        self.update(&stored).await?;
        let mut after = None;
        loop {
            let page =
                |node: &Node| key_feed::list(node.identity(), after).take(BATCH_MAX).collect();
            let ids: Vec<UniqueId> = self.cluster.core.peek(page)?;
            self.update(&ids).await?;
            if ids.len() < BATCH_MAX || self.has_skipped {
                return Ok(());
            }
            after = ids.last().copied();
        }
    }

    /// Drops the deleted keys among `ids`, and fetches the missing days of the others.
    async fn update(&mut self, ids: &[UniqueId]) -> Result<(), FetchError> {
        for batch in ids.chunks(BATCH_MAX) {
            let (existing, deleted): (Vec<UniqueId>, Vec<UniqueId>) =
                self.cluster.core.peek(|node| {
                    batch.iter().partition(|id| key_feed::contains(node.identity(), **id))
                })?;
            for id in deleted {
                self.store.write().remove(&id);
            }
            let (wanted, first_day) = self.missing(existing);
            if wanted.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            let (days, scopes, keys) = self.ask_writers(wanted, first_day).await?;
            if days != self.days || scopes != self.scopes {
                return Err(FetchError::DaysChanged);
            }
            self.insert(keys);
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Returns the keys that lack a day and fit in the store, and the earliest day that one lacks.
    fn missing(&mut self, ids: Vec<UniqueId>) -> (Vec<String>, u64) {
        let store = self.store.read();
        let mut room = self.keys_max.saturating_sub(store.len());
        let (mut wanted, mut first_day) = (Vec::new(), self.days.end);
        for id in ids {
            let missing = match store.get(&id) {
                Some(keys) => keys.first_missing(self.days.clone()),
                None if room > 0 => {
                    room -= 1;
                    Some(self.days.start)
                }
                None => {
                    if !std::mem::replace(&mut self.has_skipped, true) {
                        tracing::warn!(
                            keys_max = self.keys_max,
                            "access keys beyond `signing_keys.keys_max` need a reachable writer"
                        );
                    }
                    None
                }
            };
            if let Some(day) = missing {
                wanted.push(id.to_string());
                first_day = first_day.min(day);
            }
        }
        (wanted, first_day)
    }

    fn insert(&self, messages: Vec<v1::DayKeys>) {
        let mut store = self.store.write();
        for message in messages {
            let Ok(id) = message.access_key_id.parse() else { continue };
            let new = from_message(message, Arc::clone(&self.scopes));
            store
                .entry(id)
                .and_modify(|old| *old = new.merged(old, self.days.clone()))
                .or_insert(new);
        }
    }

    async fn ask_writers(
        &self,
        access_key_ids: Vec<String>,
        first_day: u64,
    ) -> Result<(Range<u64>, KeyScopes, Vec<v1::DayKeys>), FetchError> {
        let seen = Some(self.cluster.core.peek(|node| encode_vector(node.vector()))?);
        let profile_epoch = self.profile_epoch;
        let message = &v1::DeriveDayKeysRequest { access_key_ids, first_day, seen, profile_epoch };
        let reply = self.cluster.writers.ask(self.cluster, |mut writer| async move {
            let mut request = tonic::Request::new(message.clone());
            request.set_timeout(DERIVE_WITHIN.max(self.cluster.control.call_timeout()));
            writer.derive_day_keys(request).await
        });
        let reply = reply.await?.map_err(FetchError::NoWriter)?;
        self.cluster.note_s3_keys(reply.s3_keys_shared);
        let is_granted = !reply.scopes.is_empty() && may_keep_keys(self.cluster);
        let v1::Days { start, end } = reply.granted.filter(|_| is_granted).unwrap_or_default();
        Ok((start..end, decode_scopes(reply.scopes), reply.keys))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn granted_days_cover_presigned_urls_and_the_offline_time() {
        let at = |hour: u64| Timestamp::from_ms((100 * 24 + hour) * HOUR_MS);
        assert_eq!(granted_days(at(22), 24), 93..102);
        assert_eq!(granted_days(at(23), 24), 93..103);
        assert_eq!(granted_days(at(12), 1), 93..101);
        assert!(granted_days(at(12), 0).is_empty());
    }

    #[test]
    fn a_day_is_recent_for_a_week() {
        let now = Timestamp::parse_iso8601("2026-03-08T12:00:00Z").unwrap();
        assert!(is_recent("20260301", now) && is_recent("20260308", now));
        for day in ["20260228", "20260309", "2026030", ""] {
            assert!(!is_recent(day, now), "{day}");
        }
    }
}
