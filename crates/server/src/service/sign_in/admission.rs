//! Limits the work that unauthenticated sign-in attempts can cause at this node.
//!
//! **Invariants.** The limits depend only on the client's address, never on the name that it typed.

use std::{net::IpAddr, sync::Arc, time::Instant};

use aws_api::ApiError;
use identity::{Password, RequestContext};
use model::UniqueId;
use rpc::shares::Shares;
use tokio::sync::Semaphore;

use super::Error;
use crate::runtime::token_buckets::TokenBuckets;

/// An address may make 200 attempts at once, and then two per second.
const ATTEMPTS_PER_S: u32 = 2;
const BURST_S: u16 = 100;
/// Passwords that wait for the hashing thread, in all and per address.
const QUEUED_MAX: usize = 64;
const QUEUED_PER_ADDRESS_MAX: usize = 16;

pub(super) struct Admission {
    attempts: TokenBuckets<IpAddr>,
    queued: Semaphore,
    queued_by_address: Arc<Shares>,
    /// Separate from the dispatcher's, so that guesses cannot delay a password reset.
    hashing: Arc<Semaphore>,
}

impl Default for Admission {
    fn default() -> Self {
        Self {
            attempts: TokenBuckets::new(ATTEMPTS_PER_S, BURST_S),
            queued: Semaphore::new(QUEUED_MAX),
            queued_by_address: Shares::new(QUEUED_PER_ADDRESS_MAX),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }
}

impl Admission {
    /// Counts an attempt against its address's rate.
    pub(super) fn admit(&self, request: &RequestContext) -> Result<(), Error> {
        self.attempts.take(&address(request), 1, Instant::now()).then_some(()).ok_or_else(throttled)
    }

    pub(super) async fn hash(
        &self,
        request: &RequestContext,
        mut password: Password,
        owner: UniqueId,
    ) -> Result<Password, Error> {
        let _share = self.queued_by_address.take(address(request)).ok_or_else(throttled)?;
        let _place = self.queued.try_acquire().map_err(|_| throttled())?;
        let turn = Arc::clone(&self.hashing).acquire_owned().await.map_err(Error::unavailable)?;
        let hashed = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            password.hash_ahead(owner);
            password
        });
        hashed.await.map_err(Error::unavailable)
    }
}

fn address(request: &RequestContext) -> IpAddr {
    request.sender().map_or(IpAddr::from([0; 4]), identity::console::client_network)
}

fn throttled() -> Error {
    let error = Error::unavailable("There are too many sign-in attempts. Try again in a minute.");
    ApiError { code: "Throttling", status: 429, ..error.api }.into()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn each_address_gets_a_burst_and_then_a_steady_rate() {
        let (admission, now) = (Admission::default(), Instant::now());
        let admit = |host, at| admission.attempts.take(&IpAddr::from([127, 0, 0, host]), 1, at);
        assert!((0..200).all(|_| admit(1, now)));
        assert_eq!([admit(1, now), admit(2, now)], [false, true]);
        assert_eq!([1, 1].map(|host| admit(host, now + Duration::from_millis(500))), [true, false]);
    }
}
