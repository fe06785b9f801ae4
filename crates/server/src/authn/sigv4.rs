//! Authenticates SigV4 signatures and API keys.
//!
//! A writer derives a signing key from the secret. A read replica derives it from a
//! [day key](day_keys), or requests it from a writer. If the replica may not hold that key, the
//! writer verifies each signature.
//!
//! **Invariants.** Only a serving member authenticates. An unknown key and an unusable key get the
//! same error. Each request revalidates a cached caller against this node's state. A refusal waits
//! until the state that it read is durable; an accepted caller's later read does that waiting. A
//! signing key is cached only after it verified a request. No secret is logged.

mod bearer;
pub mod day_keys;
pub(crate) mod key_limit;
mod replica;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use aws_api::{
    ApiError,
    sigv4::{AuthError, Scope, SignedRequest, SigningKey, day_number},
};
use identity::{Caller, SessionError, ValidCaller, usage::key_use::NoteKeyUse};
use model::{Credential, Timestamp};
use node::Node;
use quick_cache::{Weighter, sync::Cache};
use sha2::{Digest as _, Sha256};
use thiserror::Error;

use self::{bearer::ApiKeyCache, replica::ReplicaKeys};
use crate::{
    authn::rate_limits::RateLimits,
    cluster::Cluster,
    config::Role,
    engine::handle::{NoAnswer, Stopping},
    runtime::{clock, opaque::Opaque},
    usage::{
        key_uses::KeyUses,
        region::{REGION_BYTES_MAX, is_region},
    },
};

/// The most signing keys that a node caches. A session's key counts as several.
pub const SIGNING_KEYS_MAX: usize = 65_536;
/// A session counts as one more key for this many bytes of its token, which holds its policies.
const TOKEN_BYTES_PER_KEY: usize = 256;
/// The interval at which a signing key in use is reported to usage tracking.
const REPORT_EVERY_MS: u64 = 30 * 60_000;
/// How far the day of a signature may be ahead of the clock: SigV4's skew.
const AHEAD_MS: u64 = aws_api::sigv4::SKEW_SECS_MAX * 1000;
/// How far it may be behind: as long as a presigned request is good for.
const BEHIND_MS: u64 = aws_api::sigv4::PRESIGNED_SECS * 1000;

/// The reason why a request is not authenticated.
#[derive(Debug, Error)]
pub enum Unauthenticated {
    /// No such key, or one that must not be used.
    #[error("the access key id or session token is not valid")]
    InvalidKey,
    /// The API key is malformed, unknown, revoked, inactive or expired.
    #[error("the API key is not valid")]
    InvalidApiKey,
    /// The session is over.
    #[error("the session has expired")]
    Expired,
    /// The signature, or its time.
    #[error(transparent)]
    Signature(#[from] AuthError),
    /// The region that it is scoped to.
    #[error("invalid `region`: at most {REGION_BYTES_MAX} letters, digits, `-`, `_` and `.`")]
    Region,
    /// No writer could be asked.
    #[error("no writer can be asked for the signing key: {0}")]
    NoWriter(String),
    /// This node does not know enough to tell, or is stopping.
    #[error(transparent)]
    NoAnswer(#[from] NoAnswer),
}

impl From<Stopping> for Unauthenticated {
    fn from(error: Stopping) -> Self {
        Self::NoAnswer(error.into())
    }
}

impl From<Unauthenticated> for ApiError {
    fn from(error: Unauthenticated) -> Self {
        match error {
            Unauthenticated::InvalidKey => Self::invalid_client_token_id(INVALID_TOKEN),
            Unauthenticated::InvalidApiKey => {
                Self::invalid_client_token_id("The API key is not valid.")
            }
            Unauthenticated::Expired => Self::expired_token(EXPIRED_TOKEN),
            Unauthenticated::Signature(error) => error.into(),
            Unauthenticated::Region => Self::invalid_input(Unauthenticated::Region.to_string()),
            unavailable @ (Unauthenticated::NoWriter(_) | Unauthenticated::NoAnswer(_)) => {
                Self::service_unavailable(unavailable.to_string())
            }
        }
    }
}

/// AWS's words.
const INVALID_TOKEN: &str = "The security token included in the request is invalid.";
const EXPIRED_TOKEN: &str = "The security token included in the request is expired";

/// A SHA-256 hash that identifies a cache entry.
type CacheKey = [u8; 32];

/// A signing key and the caller that it authenticates.
struct Signer {
    /// `None` if a writer verifies each signature.
    key: Option<SigningKey>,
    caller: ValidCaller,
    weight: u64,
    /// When the access key's use was last queued for recording.
    reported_ms: AtomicU64,
}

#[derive(Clone)]
struct SignerWeight;

impl Weighter<CacheKey, Arc<Signer>> for SignerWeight {
    fn weight(&self, _: &CacheKey, signer: &Arc<Signer>) -> u64 {
        signer.weight
    }
}

/// Identifies the callers of requests.
pub struct Authenticator {
    cluster: Arc<Cluster>,
    key_uses: Arc<KeyUses>,
    signers: Opaque<Cache<CacheKey, Arc<Signer>, SignerWeight>>,
    api_keys: Opaque<ApiKeyCache>,
    replica: Opaque<ReplicaKeys>,
    pub(crate) rate_limits: Arc<RateLimits>,
}

impl Authenticator {
    /// Returns an authenticator that reports the use of access keys to `key_uses`.
    pub fn new(cluster: Arc<Cluster>, key_uses: Arc<KeyUses>) -> Self {
        Self {
            replica: Opaque::new(ReplicaKeys::new(Arc::clone(&cluster))),
            signers: Opaque::new(Cache::with_weighter(
                SIGNING_KEYS_MAX,
                SIGNING_KEYS_MAX as u64,
                SignerWeight,
            )),
            api_keys: Opaque::new(ApiKeyCache::default()),
            rate_limits: RateLimits::new(&Default::default(), cluster.core.metrics()).into(),
            cluster,
            key_uses,
        }
    }

    /// Replaces the default rate limits.
    pub(crate) fn with_rate_limits(self, limits: RateLimits) -> Self {
        Self { rate_limits: limits.into(), ..self }
    }

    /// Verifies the signature and returns the caller.
    ///
    /// # Errors
    /// When the signature or the credential is not valid, or this node cannot decide.
    pub async fn authenticate(&self, signed: &SignedRequest) -> Result<Caller, Unauthenticated> {
        let refusal = match self.verify(signed).await {
            Ok(caller) => return Ok(caller),
            Err(refusal) => refusal,
        };
        Err(self.once_durable(refusal).await)
    }

    /// Returns the user of an API key. It needs no other node.
    ///
    /// # Errors
    /// When the key is not valid, or this node does not serve.
    pub async fn authenticate_bearer(&self, key: &str) -> Result<Caller, Unauthenticated> {
        let now = clock::wall();
        let verify = |node: &Node| self.api_keys.verify(node.identity(), key, now, &self.key_uses);
        if let Some(verified) = self.peek_serving(verify)? {
            return Ok(verified.valid.caller().clone());
        }
        Err(self.once_durable(Unauthenticated::InvalidApiKey).await)
    }

    /// Holds a refusal until the state that it read is durable.
    async fn once_durable(&self, refusal: Unauthenticated) -> Unauthenticated {
        if matches!(refusal, Unauthenticated::NoAnswer(_)) {
            return refusal;
        }
        Box::pin(self.cluster.core.read(|_| ())).await.map_or_else(Into::into, |_| refusal)
    }

    fn peek_serving<T>(&self, read: impl FnOnce(&Node) -> T) -> Result<T, NoAnswer> {
        let core = &self.cluster.core;
        core.peek(|node| core.check_serving(node).map(|()| read(node)))?
    }

    async fn verify(&self, signed: &SignedRequest) -> Result<Caller, Unauthenticated> {
        let (now, cache_key) = (clock::wall(), signer_cache_key(signed));
        let cached = self.signers.get(&cache_key);
        let reported_ms = cached.as_ref().map_or(0, |it| it.reported_ms.load(Ordering::Relaxed));
        // INVARIANT: an entry without a key proves nothing about this request.
        let cached = cached.filter(|signer| signer.key.is_some());
        let is_current = self.peek_serving(|node| {
            cached.as_ref().is_some_and(|signer| signer.caller.is_current(node.identity(), now))
        })?;
        let signer = match cached {
            Some(signer) if is_current => signer,
            Some(signer) if signer.caller.has_expired(now) => return Err(Unauthenticated::Expired),
            Some(stale) => {
                let signer =
                    self.signer(signed, stale.caller.caller().clone(), stale.key.clone())?;
                Arc::new(Signer { reported_ms: reported_ms.into(), ..signer })
            }
            None if !is_region(signed.scope().region) => return Err(Unauthenticated::Region),
            None => {
                let (caller, key) = match self.cluster.local.role {
                    Role::Writer => self.peek_serving(|node| from_secret(node, signed, now))??,
                    Role::Replica => Box::pin(self.replica.find(signed)).await?,
                };
                Arc::new(Signer {
                    reported_ms: reported_ms.into(),
                    ..self.signer(signed, caller, key)?
                })
            }
        };
        if let Some(key) = &signer.key {
            signed.verify(key, now)?;
        }
        // Cached signing keys outlive the key of their session token.
        if let Some(token) = signed.session_token()
            && self.cluster.core.peek(|node| node.keys().has_retired(token.expose()))?
        {
            return Err(Unauthenticated::InvalidKey);
        }
        self.report_use(&signer, signed.scope(), now);
        let caller = signer.caller.caller().clone();
        if !is_current {
            self.signers.insert(cache_key, signer);
        }
        Ok(caller)
    }

    /// Validates `caller` against the current state.
    fn signer(
        &self,
        signed: &SignedRequest,
        caller: Caller,
        key: Option<SigningKey>,
    ) -> Result<Signer, Unauthenticated> {
        let now = clock::wall();
        let caller = self.peek_serving(|node| ValidCaller::new(node.identity(), caller, now))?;
        let caller = caller.ok_or(Unauthenticated::InvalidKey)?;
        let weight = 1 + (session_token(signed).len() / TOKEN_BYTES_PER_KEY) as u64;
        Ok(Signer { key, caller, weight, reported_ms: AtomicU64::new(0) })
    }

    fn report_use(&self, signer: &Signer, Scope { service, region }: Scope<'_>, now: Timestamp) {
        let caller = signer.caller.caller();
        let Credential::AccessKey(key) = caller.credential else { return };
        report(&self.key_uses, &signer.reported_ms, now, || {
            let (service, region) = (service.to_owned(), region.to_owned());
            (caller.account, NoteKeyUse { key, service, region, api_key_user: None })
        });
    }
}

/// Queues the use of a key, unless the node has reported that key lately.
fn report(
    queue: &KeyUses,
    reported_ms: &AtomicU64,
    now: Timestamp,
    used: impl FnOnce() -> (model::AccountId, NoteKeyUse),
) {
    let is_due = reported_ms.load(Ordering::Relaxed).abs_diff(now.ms()) >= REPORT_EVERY_MS;
    if is_due && queue.offer(used()) {
        reported_ms.store(now.ms(), Ordering::Relaxed);
    }
}

/// Finds a request's caller and signing key at a writer. It does not verify the signature.
pub(crate) fn from_secret(
    node: &Node,
    signed: &SignedRequest,
    now: Timestamp,
) -> Result<(Caller, Option<SigningKey>), Unauthenticated> {
    let (identity, keys, key_id) = (node.identity(), node.keys(), signed.access_key_id());
    let (caller, secret) = match signed.session_token() {
        None => {
            identity::authenticate_key(identity, keys, key_id).ok_or(Unauthenticated::InvalidKey)?
        }
        Some(token) => identity::open_session(identity, keys, token.expose(), key_id, now)
            .map_err(refused_session)?,
    };
    Ok((caller, Some(signed.signing_key(&secret))))
}

fn refused_session(error: SessionError) -> Unauthenticated {
    match error {
        SessionError::Expired => Unauthenticated::Expired,
        SessionError::Invalid
        | SessionError::KeyGone
        | SessionError::PrincipalGone
        | SessionError::ApprovalGone => Unauthenticated::InvalidKey,
    }
}

fn session_token(signed: &SignedRequest) -> &str {
    signed.session_token().map_or("", |token| token.expose())
}

fn signer_cache_key(signed: &SignedRequest) -> CacheKey {
    let Scope { region, service } = signed.scope();
    let day = day_number(signed.date()).to_le_bytes();
    credential_hash(signed, &[&day, region.as_bytes(), service.as_bytes()])
}

/// Hashes `scope`, the access key id and the session token, each with its length.
fn credential_hash(signed: &SignedRequest, scope: &[&[u8]]) -> CacheKey {
    let token = signed.session_token().map(|token| token.expose().as_bytes());
    let mut hash = Sha256::new();
    for part in scope.iter().copied().chain([signed.access_key_id().as_bytes()]).chain(token) {
        hash.update(part.len().to_le_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

/// Whether a day, `YYYYMMDD`, is one that a request signed now may have.
pub fn is_near(day: &str, now: Timestamp) -> bool {
    let early = Timestamp::from_ms(now.ms().saturating_sub(BEHIND_MS));
    [early, now, now.plus_ms(AHEAD_MS)]
        .iter()
        .any(|at| at.to_basic().starts_with(day) && day.len() == 8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_is_no_formula() {
        for region in ["", "us-east-1", "home_1.rack", "1", &"r".repeat(REGION_BYTES_MAX)] {
            assert!(is_region(region), "{region}");
        }
        for none in ["=1+1", "-1", "+1", "@a", "a b", "a,b", "ä", &"r".repeat(REGION_BYTES_MAX + 1)]
        {
            assert!(!is_region(none), "{none}");
        }
    }

    #[test]
    fn a_signing_key_is_derived_for_the_day_only() {
        let at = |text| Timestamp::parse_iso8601(text).unwrap();
        let noon = at("2026-03-01T12:00:00Z");
        assert!(is_near("20260301", noon));
        for day in ["20260302", "20260228", "2026030", "", "202603011"] {
            assert!(!is_near(day, noon), "{day}");
        }
        assert!(is_near("20260302", at("2026-03-01T23:46:00Z")));
        assert!(!is_near("20260302", at("2026-03-01T23:44:00Z")));
        assert!(is_near("20260228", at("2026-03-01T00:14:00Z")));
        assert!(!is_near("20260228", at("2026-03-01T00:16:00Z")));
    }
}
