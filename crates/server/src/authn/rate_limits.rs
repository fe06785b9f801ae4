//! The rate limits of one node, per client address, per caller and per account.
//!
//! **Invariants.** Only an authenticated request counts against a caller or an account, so a forged
//! one cannot use up their rates. All keys and sessions of a principal share one rate.

mod accounts;

use std::{hash::Hash, net::IpAddr, time::Instant};

use aws_api::ApiError;
use identity::{Caller, Principal, console::client_network};
use model::{AccountId, UniqueId};
use prometheus_client::metrics::counter::Counter;
use thiserror::Error;
use tonic::Status;

use self::accounts::AccountRates;
use crate::{
    config::RateLimitSettings,
    observability::metrics::{self, Metrics},
    runtime::token_buckets::TokenBuckets,
};

/// A refusal by a rate limit. The request had no effect.
#[derive(Clone, Copy, Debug, Error)]
#[error("Rate exceeded: `rate_limits.{limit}_per_s` is {per_second} at this node")]
pub struct Throttled {
    limit: &'static str,
    per_second: u32,
}

impl Throttled {
    /// Returns the error of the AWS Query API, which has status 400.
    pub(crate) fn for_query_api(self) -> ApiError {
        ApiError { message: self.to_string(), ..ApiError::throttling() }
    }
}

impl From<Throttled> for ApiError {
    fn from(throttled: Throttled) -> Self {
        Self { status: 429, ..throttled.for_query_api() }
    }
}

impl From<Throttled> for Status {
    fn from(throttled: Throttled) -> Self {
        Self::resource_exhausted(throttled.to_string())
    }
}

/// The root user has no unique id.
type PrincipalKey = (AccountId, Option<UniqueId>);

pub(crate) struct RateLimits {
    requests: Limit<IpAddr>,
    calls: Limit<PrincipalKey>,
    checks: Limit<PrincipalKey>,
    accounts: AccountRates,
}

impl RateLimits {
    pub(crate) fn new(settings: &RateLimitSettings, metrics: &Metrics) -> Self {
        let RateLimitSettings {
            caller_calls_per_s,
            account_calls_per_s,
            caller_checks_per_s,
            address_requests_per_s,
            burst_s,
        } = *settings;
        Self {
            requests: Limit::new("address_requests", address_requests_per_s, burst_s, metrics),
            calls: Limit::new("caller_calls", caller_calls_per_s, burst_s, metrics),
            checks: Limit::new("caller_checks", caller_checks_per_s, burst_s, metrics),
            accounts: AccountRates::new(
                Limit::new("account_calls", account_calls_per_s, burst_s, metrics),
                burst_s,
            ),
        }
    }

    /// Counts a request, before authentication. One IPv6 /64 network counts as one address.
    pub(crate) fn admit_address(&self, address: IpAddr) -> Result<(), Throttled> {
        self.requests.take(&client_network(address), 1)
    }

    pub(crate) fn admit_call(&self, caller: &Caller) -> Result<(), Throttled> {
        self.calls.take(&principal_key(caller), 1)?;
        self.accounts.admit_call(principal_key(caller), Instant::now())
    }

    /// Admits an unsigned call for a session. It counts only once it has succeeded.
    pub(crate) fn admit_sign_in(&self, account: AccountId) -> Result<(), Throttled> {
        self.accounts.admit_sign_in(account, Instant::now())
    }

    pub(crate) fn count_sign_in(&self, account: AccountId) {
        self.accounts.count_sign_in(account, Instant::now());
    }

    pub(crate) fn admit_checks(&self, caller: &Caller, count: usize) -> Result<(), Throttled> {
        self.accounts.note_use(caller.account, Instant::now());
        self.checks.take(&principal_key(caller), u32::try_from(count.max(1)).unwrap_or(u32::MAX))
    }
}

struct Limit<K> {
    name: &'static str,
    buckets: TokenBuckets<K>,
    refused: Counter,
}

impl<K: Clone + Eq + Hash> Limit<K> {
    fn new(name: &'static str, per_second: u32, burst_s: u16, metrics: &Metrics) -> Self {
        let refused = metrics.throttled.get_or_create_owned(&metrics::RateLimit { limit: name });
        Self { name, buckets: TokenBuckets::new(per_second, burst_s), refused }
    }

    fn take(&self, key: &K, count: u32) -> Result<(), Throttled> {
        self.admit_if(self.buckets.take(key, count, Instant::now()))
    }

    fn admit_if(&self, has_token: bool) -> Result<(), Throttled> {
        if has_token {
            return Ok(());
        }
        self.refused.inc();
        Err(Throttled { limit: self.name, per_second: self.buckets.per_second() })
    }
}

fn principal_key(caller: &Caller) -> PrincipalKey {
    match caller.principal {
        Principal::Root => (caller.account, None),
        Principal::User(id) | Principal::Role(id) => (caller.account, Some(id)),
    }
}
