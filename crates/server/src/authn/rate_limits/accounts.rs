//! The call rate of each account.
//!
//! **Invariants.** An account that has the node to itself has no limit. One busy principal cannot
//! lock out the administrator that would revoke it.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use model::AccountId;

use super::{Limit, PrincipalKey, Throttled};
use crate::runtime::token_buckets::TokenBuckets;

/// An account counts as a user of the node for this long after a request.
const ACTIVE_FOR: Duration = Duration::from_secs(60);
/// The reserve is this fraction of an account's rate, and a principal gets this fraction of that.
const RESERVE_DIVISOR: u32 = 10;

/// The last requests of the two most recent accounts, the later one first.
type Recent = [Option<(AccountId, Instant)>; 2];

pub(super) struct AccountRates {
    calls: Limit<AccountId>,
    /// The calls that pass although their account is over its rate.
    reserve: TokenBuckets<AccountId>,
    reserve_shares: TokenBuckets<PrincipalKey>,
    /// Unsigned calls have no principal with a share of the reserve, so they have their own rate.
    sign_ins: TokenBuckets<AccountId>,
    recent: Mutex<Recent>,
}

impl AccountRates {
    pub(super) fn new(calls: Limit<AccountId>, burst_s: u16) -> Self {
        let per_second = calls.buckets.per_second();
        let reserve = per_second.div_ceil(RESERVE_DIVISOR);
        Self {
            calls,
            reserve: TokenBuckets::new(reserve, burst_s),
            reserve_shares: TokenBuckets::new(reserve.div_ceil(RESERVE_DIVISOR), burst_s),
            sign_ins: TokenBuckets::new(per_second, burst_s),
            recent: Mutex::default(),
        }
    }

    pub(super) fn admit_call(&self, caller: PrincipalKey, now: Instant) -> Result<(), Throttled> {
        let (account, _) = caller;
        self.note_use(account, now);
        self.calls.admit_if(
            self.is_alone(account, now)
                || self.calls.buckets.take(&account, 1, now)
                || self.reserve_shares.take(&caller, 1, now) && self.reserve.take(&account, 1, now),
        )
    }

    pub(super) fn admit_sign_in(&self, account: AccountId, now: Instant) -> Result<(), Throttled> {
        self.calls.admit_if(self.is_alone(account, now) || self.sign_ins.take(&account, 0, now))
    }

    pub(super) fn count_sign_in(&self, account: AccountId, now: Instant) {
        self.note_use(account, now);
        if !self.is_alone(account, now) {
            self.sign_ins.charge(&account, now);
        }
    }

    pub(super) fn note_use(&self, account: AccountId, now: Instant) {
        let [last, other] = &mut *self.recent();
        *other = last.replace((account, now)).filter(|(one, _)| *one != account).or(*other);
    }

    fn is_alone(&self, account: AccountId, now: Instant) -> bool {
        self.recent().iter().flatten().all(|(one, at)| *one == account || *at + ACTIVE_FOR <= now)
    }

    fn recent(&self) -> MutexGuard<'_, Recent> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_has_a_limit_only_while_another_uses_the_node() {
        let (rates, now) = (rates(100), Instant::now());
        assert_eq!(drain(&rates, (account(1), None), now), 1000);
        assert_eq!([2, 1].map(|number| drain(&rates, (account(number), None), now)), [101, 101]);
        assert_eq!(drain(&rates, (account(1), None), now + ACTIVE_FOR / 2), 101);
        assert_eq!(drain(&rates, (account(1), None), now + ACTIVE_FOR), 1000);
    }

    #[test]
    fn a_rate_of_zero_is_no_limit() {
        let (rates, now) = (rates(0), Instant::now());
        assert_eq!([1, 2].map(|number| drain(&rates, (account(number), None), now)), [1000, 1000]);
    }

    #[test]
    fn other_principals_of_a_busy_account_share_a_bounded_reserve() {
        let (rates, now) = (rates(100), Instant::now());
        rates.note_use(account(2), now);
        let user = |letter| Some(format!("AIDA{letter}{}", "A".repeat(16)).parse().unwrap());
        let admitted = ('A'..='K').map(|letter| drain(&rates, (account(1), user(letter)), now));
        assert_eq!(admitted.collect::<Vec<_>>(), [101, 1, 1, 1, 1, 1, 1, 1, 1, 1, 0]);
    }

    #[test]
    fn only_successful_sign_ins_count_and_concurrent_ones_leave_a_debt() {
        let (rates, now) = (rates(100), Instant::now());
        rates.note_use(account(2), now);
        assert!((0..1000).all(|_| rates.admit_sign_in(account(1), now).is_ok()));
        (0..250).for_each(|_| rates.count_sign_in(account(1), now));
        let admits =
            |secs| rates.admit_sign_in(account(1), now + Duration::from_secs(secs)).is_ok();
        assert_eq!([0, 1, 2].map(admits), [false, false, true]);
    }

    fn rates(per_second: u32) -> AccountRates {
        let buckets = TokenBuckets::new(per_second, 1);
        AccountRates::new(Limit { name: "account_calls", buckets, refused: Default::default() }, 1)
    }

    fn account(number: u64) -> AccountId {
        AccountId::from_number(number).unwrap()
    }

    /// Returns how many of 1,000 calls at one instant are admitted.
    fn drain(rates: &AccountRates, caller: PrincipalKey, now: Instant) -> usize {
        (0..1000).filter(|_| rates.admit_call(caller, now).is_ok()).count()
    }
}
