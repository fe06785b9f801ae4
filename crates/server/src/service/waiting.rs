//! Bounds the calls that wait for other nodes, because each holds a connection meanwhile.
//!
//! **Invariants.** Such calls hold at most half of a listener's connections, and one account's hold
//! at most a quarter. A refused call has had no effect.

use std::sync::Arc;

use aws_api::ApiError;
use model::AccountId;
use prometheus_client::metrics::counter::Counter;
use rpc::shares::{Share, Shares};

use crate::observability::metrics::{self, Metrics};

pub(crate) struct WaitingCalls {
    all: Arc<Shares<()>>,
    accounts: Arc<Shares<AccountId>>,
    connections: usize,
    refused: Counter,
}

/// The place of one call, until it is dropped.
pub(super) type Place = (Share<AccountId>, Share<()>);

impl WaitingCalls {
    /// `connections` is a listener's cap.
    pub(super) fn new(connections: usize, metrics: &Metrics) -> Self {
        let label = metrics::RateLimit { limit: "waiting_calls" };
        let refused = metrics.throttled.get_or_create_owned(&label);
        let (all, accounts) = (Shares::new(connections / 2), Shares::new(connections / 4));
        Self { all, accounts, connections, refused }
    }

    /// Returns a place, or the Query API's error for throttling.
    pub(super) fn admit(&self, account: AccountId) -> Result<Place, ApiError> {
        let refuse = |holder: &str, limit: usize| {
            self.refused.inc();
            let message = format!("Rate exceeded: {limit} calls {holder} are waiting at this node");
            ApiError { message, ..ApiError::throttling() }
        };
        let own = self.accounts.take_for(account);
        let own = own.ok_or_else(|| refuse("of this account", self.connections / 4))?;
        Ok((
            own,
            self.all.take_for(()).ok_or_else(|| refuse("of all accounts", self.connections / 2))?,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_account_takes_all_places_and_a_dropped_place_is_free() {
        let calls = WaitingCalls::new(4096, &Metrics::default());
        let admit =
            |number: u64| calls.admit(AccountId::from_number(123_456_789_000 + number).unwrap());
        let fill = |number| Vec::from_iter((0..1024).map(|_| admit(number).unwrap()));
        let first = fill(1);
        assert!(admit(1).unwrap_err().message.contains("1024 calls of this account"));
        let _second = fill(2);
        assert!(admit(3).unwrap_err().message.contains("2048 calls of all accounts"));
        drop(first);
        assert!(admit(3).is_ok());
    }
}
