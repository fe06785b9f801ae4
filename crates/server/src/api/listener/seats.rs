//! Counts a listener's connections by account, and keeps some spare ones for a full listener.
//!
//! Only a request shows the account of a connection. So a full listener still accepts a few
//! connections, each for one request, and refuses the request of an account that has half of all.

use std::sync::{Arc, Mutex, PoisonError};

use aws_api::ApiError;
use model::AccountId;
use rpc::shares::{Share, Shares};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(super) struct Seats {
    free: Arc<Semaphore>,
    regular: usize,
    spare: usize,
    accounts: Arc<Shares<AccountId>>,
}

/// The place of one connection.
#[derive(Debug)]
pub(super) struct Seat {
    _permit: OwnedSemaphorePermit,
    accounts: Arc<Shares<AccountId>>,
    /// The account of the last request, with its share unless it has half of the seats without it.
    account: Mutex<Option<(AccountId, Option<Share<AccountId>>)>>,
    pub(super) is_spare: bool,
}

impl Seats {
    pub(super) fn new(regular: usize) -> Self {
        let spare = regular / 16;
        let free = Arc::new(Semaphore::new(regular + spare));
        Self { free, regular, spare, accounts: Shares::new(regular.div_ceil(2)) }
    }

    pub(super) async fn next_permit(&self) -> OwnedSemaphorePermit {
        Arc::clone(&self.free).acquire_owned().await.expect("it is never closed")
    }

    pub(super) fn try_permit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.free).try_acquire_owned().ok()
    }

    /// Returns the seat of a connection that has just arrived.
    pub(super) fn seat(&self, permit: OwnedSemaphorePermit) -> Seat {
        let is_spare = self.free.available_permits() < self.spare;
        Seat {
            _permit: permit,
            accounts: self.accounts.clone(),
            account: Mutex::default(),
            is_spare,
        }
    }

    pub(super) async fn until_all_are_free(&self) {
        let all = u32::try_from(self.regular + self.spare).unwrap_or(u32::MAX);
        drop(self.free.acquire_many(all).await);
    }
}

impl Seat {
    pub(super) fn give_to(&self, account: AccountId) -> Result<(), ApiError> {
        let mut seated = self.account.lock().unwrap_or_else(PoisonError::into_inner);
        if seated.as_ref().is_some_and(|(known, share)| *known == account && share.is_some()) {
            return Ok(());
        }
        let (_, share) = seated.insert((account, self.accounts.take_for(account)));
        if share.is_none() && self.is_spare {
            return Err(ApiError::service_unavailable(
                "this node is at its limit of connections, and this account has half of them",
            ));
        }
        Ok(())
    }

    pub(super) fn account(&self) -> Option<AccountId> {
        Some(self.account.lock().unwrap_or_else(PoisonError::into_inner).as_ref()?.0)
    }
}
