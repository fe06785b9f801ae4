//! Bounds the long replies that a node builds, and those that their clients have not read yet.
//!
//! **Invariants.** A short reply is never refused. An account that holds nothing gets a reply of
//! any length, while the node has room. Only a read is refused, so a refusal has no effect.
//!
//! **Must not know:** the protocols.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::{Duration, Instant},
};

use aws_api::ApiError;
use bytes::Bytes;
use model::AccountId;
use prometheus_client::metrics::counter::Counter;
use rpc::shares::{Share, Shares};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::observability::metrics::{self, Metrics};

/// A reply of up to this length is short. The limit on connections bounds those.
pub(crate) const SHORT_BYTES_MAX: usize = 32 << 10;
const ACCOUNT_BYTES_MAX: usize = 32 << 20;
const ALL_BYTES_MAX: usize = 4 * ACCOUNT_BYTES_MAX;
/// After a long reply, the account's further calls of that name take turns for this long.
const LONG_FOR: Duration = Duration::from_secs(10);
/// The calls of one account that may wait for a turn, at each [`Layer`].
const QUEUED_MAX: usize = 64;

pub(crate) struct Replies {
    all: Arc<Shares<()>>,
    accounts: Arc<Shares<AccountId>>,
    queued: Arc<Shares<(AccountId, Layer)>>,
    turns: Mutex<BTreeMap<(AccountId, Layer), Turns>>,
    refused: Counter,
}

/// An operation can run an AWS call, so each layer has turns of its own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Layer {
    Operation,
    Aws,
}

struct Turns {
    /// The names of the reads that had a long reply, with its time.
    long: BTreeMap<&'static str, Instant>,
    free: Arc<Semaphore>,
}

/// The room for one unsent reply, until it is dropped.
pub(crate) struct Room(#[expect(dead_code, reason = "only dropped")] (Share<AccountId>, Share<()>));

/// A read by an account.
#[derive(Clone, Copy)]
pub(crate) struct Read(pub(crate) AccountId, pub(crate) Layer, pub(crate) &'static str);

impl Replies {
    pub(super) fn new(metrics: &Metrics) -> Self {
        let label = metrics::RateLimit { limit: "long_replies" };
        Self {
            all: Shares::new(ALL_BYTES_MAX),
            accounts: Shares::new(ACCOUNT_BYTES_MAX),
            queued: Shares::new(QUEUED_MAX),
            turns: Mutex::default(),
            refused: metrics.throttled.get_or_create_owned(&label),
        }
    }

    /// Waits until a read may build its reply. One account builds long replies on at most half of
    /// the cores, so checks go on. The error is the Query API's for throttling.
    pub(crate) async fn turn(&self, read: Read) -> Result<Option<OwnedSemaphorePermit>, ApiError> {
        let Read(account, layer, name) = read;
        let is_long = |it: &&Turns| it.long.get(name).is_some_and(|at| at.elapsed() < LONG_FOR);
        let free = self.turns().get(&(account, layer)).filter(is_long).map(|it| it.free.clone());
        let Some(free) = free else { return Ok(None) };
        let _queued = self.queued.take_for((account, layer)).ok_or_else(|| {
            self.refuse(&format!("{QUEUED_MAX} long reads of this account wait for their turn"))
        })?;
        let turn = free.acquire_owned().await.ok();
        // A reply without room would be built in vain.
        self.room(account, ACCOUNT_BYTES_MAX / 8).map(|_| turn)
    }

    /// Records the length of a read's reply, before its turn ends.
    pub(crate) fn built(&self, Read(account, layer, name): Read, bytes: usize) {
        if bytes <= SHORT_BYTES_MAX {
            return;
        }
        let mut all = self.turns();
        all.retain(|_, it| it.long.values().any(|at| at.elapsed() < LONG_FOR));
        let turns = all.entry((account, layer)).or_insert_with(|| {
            let cores = thread::available_parallelism().map_or(1, usize::from);
            Turns { long: BTreeMap::new(), free: Arc::new(Semaphore::new((cores / 2).max(1))) }
        });
        turns.long.insert(name, Instant::now());
    }

    /// Takes the room for an unsent reply. The error is the Query API's for throttling.
    pub(crate) fn room(&self, account: AccountId, bytes: usize) -> Result<Room, ApiError> {
        let (mut own, mut all) = (self.accounts.none_for(account), self.all.none_for(()));
        let counted = if bytes > SHORT_BYTES_MAX { bytes.min(ACCOUNT_BYTES_MAX) } else { 0 };
        let (holder, limit) = if !own.grow(counted) {
            ("this account", ACCOUNT_BYTES_MAX >> 20)
        } else if !all.grow(counted) {
            ("all accounts", ALL_BYTES_MAX >> 20)
        } else {
            return Ok(Room((own, all)));
        };
        Err(self.refuse(&format!("the unread replies of {holder} fill their {limit} MiB")))
    }

    fn refuse(&self, why: &str) -> ApiError {
        self.refused.inc();
        ApiError { message: format!("Rate exceeded: {why} at this node"), ..ApiError::throttling() }
    }

    fn turns(&self) -> MutexGuard<'_, BTreeMap<(AccountId, Layer), Turns>> {
        self.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the same bytes, which keep `held` until the last of them has been sent.
pub(crate) fn keeping(bytes: Bytes, held: impl Send + 'static) -> Bytes {
    struct Keeping<T>(Bytes, T);
    impl<T> AsRef<[u8]> for Keeping<T> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Bytes::from_owner(Keeping(bytes, held))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn account(number: u64) -> AccountId {
        AccountId::from_number(123_456_789_000 + number).unwrap()
    }

    #[test]
    fn an_account_fills_only_its_share_and_sent_bytes_free_it() {
        let replies = Replies::new(&Metrics::default());
        let huge = |number| replies.room(account(number), 10 * ALL_BYTES_MAX);
        let refusal = |number| huge(number).err().unwrap().message;
        let unsent = keeping(Bytes::from_static(b"reply"), huge(1).unwrap()).slice(4..);
        assert!(refusal(1).contains("this account"));
        let _others = [2, 3, 4].map(|number| huge(number).unwrap());
        assert!(refusal(5).contains("all accounts"));
        assert!(replies.room(account(1), SHORT_BYTES_MAX).is_ok());
        drop(unsent);
        assert!(huge(5).is_ok());
    }

    #[test]
    fn only_a_read_that_was_long_takes_turns() {
        let replies = Replies::new(&Metrics::default());
        let read = |number, name| Read(account(number), Layer::Aws, name);
        let turn = |read| replies.turn(read).now_or_never().map(Result::unwrap);
        replies.built(read(1, "ListRoles"), SHORT_BYTES_MAX + 1);
        replies.built(read(1, "GetRole"), SHORT_BYTES_MAX);
        let taken: Vec<_> = std::iter::from_fn(|| turn(read(1, "ListRoles"))?).collect();
        assert!(!taken.is_empty() && turn(read(1, "ListRoles")).is_none());
        assert!(turn(read(1, "GetRole")).is_some() && turn(read(2, "ListRoles")).is_some());
    }
}
