//! How often somebody may try, at this node, what can be guessed: the code of an MFA device, the
//! old password of who sets a new one.
//!
//! **Invariants.** A try counts before it is looked at, so that tries at once do not slip through.
//! After `FREE` that failed in a row the next waits for longer and longer. What is kept of an
//! account is bounded by `WATCHED_MAX`, and forgotten when the node stops. No account takes room
//! from others, and nothing is let go of to make some: else who has many users could have the tries
//! of one forgotten.
//!
//! Each node counts for itself: who can reach all nodes has the tries of all.
//!
//! **Must not know:** which tries are right.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use model::{AccountId, UniqueId, limits::USERS_PER_ACCOUNT_MAX};

/// Tries in a row that need not wait.
const FREE: u32 = 5;
/// How long the first that waits does; each after it twice as long.
const FIRST_WAIT: Duration = Duration::from_secs(30);
/// The longest wait.
const LONGEST_WAIT: Duration = Duration::from_secs(15 * 60);
/// When tries that failed are forgotten, if none followed: else who waits had free ones again.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(24 * 60 * 60);
/// How many are watched of an account at most: both guesses of as many users as AWS allows it.
const WATCHED_MAX: usize = 2 * USERS_PER_ACCOUNT_MAX;

/// What is guessed. Each counts alone: who knows one must not get more tries of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guess {
    /// A code of an MFA device.
    Code,
    /// A password.
    Password,
}

/// Whose tries are counted: an account and a user or the root user in it, and of what.
pub type Who = (AccountId, UniqueId, Guess);

/// The tries of an account, of whom there are any.
type Account = BTreeMap<(UniqueId, Guess), Failed>;

/// The tries of all.
#[derive(Debug, Default)]
pub struct Throttle(Mutex<BTreeMap<AccountId, Account>>);

#[derive(Clone, Copy, Debug)]
struct Failed {
    tries: u32,
    last: Instant,
}

impl Failed {
    /// When the next may be.
    fn until(self) -> Instant {
        let Some(doublings) = self.tries.checked_sub(FREE) else { return self.last };
        let wait = FIRST_WAIT.saturating_mul(2_u32.saturating_pow(doublings));
        self.last + wait.min(LONGEST_WAIT)
    }
}

impl Throttle {
    /// Counts a try, which has failed unless [`Throttle::succeeded`] is called.
    ///
    /// # Errors
    /// How long to wait, if it is too early.
    pub fn begin(&self, (account, id, guess): Who, now: Instant) -> Result<(), Duration> {
        let mut all = self.all();
        let account = all.entry(account).or_default();
        account.retain(|_, failed| now < failed.last + FORGOTTEN_AFTER);
        let tries = match account.get(&(id, guess)) {
            Some(failed) => {
                let wait = failed.until().saturating_duration_since(now);
                if !wait.is_zero() {
                    return Err(wait);
                }
                failed.tries
            }
            None if account.len() >= WATCHED_MAX => return Err(FIRST_WAIT),
            None => 0,
        };
        account.insert((id, guess), Failed { tries: tries + 1, last: now });
        Ok(())
    }

    /// Nothing was tried: that does not count.
    pub fn was_none(&self, who: Who) {
        self.leave(who, |tries| tries - 1);
    }

    /// A try was right.
    pub fn succeeded(&self, who: Who) {
        self.leave(who, |_| 0);
    }

    /// Changes how many tries somebody has had, and forgets who has had none.
    fn leave(&self, (account, id, guess): Who, left: impl FnOnce(u32) -> u32) {
        let mut all = self.all();
        let Some(tries) = all.get_mut(&account) else { return };
        if let Some(failed) = tries.get_mut(&(id, guess)) {
            failed.tries = left(failed.tries);
            if failed.tries == 0 {
                tries.remove(&(id, guess));
            }
        }
        if tries.is_empty() {
            all.remove(&account);
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<AccountId, Account>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use model::{Entropy, UniqueIdKind};

    use super::*;

    fn who(number: u64) -> Who {
        let account = AccountId::from_number(number).unwrap();
        (account, UniqueId::root(account), Guess::Code)
    }

    #[test]
    fn tries_that_fail_wait_for_longer_and_longer() {
        let (attempts, start) = (Throttle::default(), Instant::now());
        let at = |secs: u64| start + Duration::from_secs(secs);
        for _ in 0..FREE {
            assert_eq!(attempts.begin(who(1), start), Ok(()));
        }
        let mut now = 0;
        for wait in [30, 60, 120, 240, 480] {
            let refused = attempts.begin(who(1), at(now));
            assert_eq!(refused, Err(Duration::from_secs(wait)), "{now}");
            assert!(attempts.begin(who(1), at(now + wait - 1)).is_err());
            now += wait;
            assert_eq!(attempts.begin(who(1), at(now)), Ok(()));
        }
        for _ in 0..2 {
            assert_eq!(attempts.begin(who(1), at(now)), Err(LONGEST_WAIT));
            now += LONGEST_WAIT.as_secs();
            assert_eq!(attempts.begin(who(1), at(now)), Ok(()), "it never waits for less again");
        }
        assert_eq!(attempts.begin(who(1), at(now)), Err(LONGEST_WAIT));
        attempts.was_none(who(1));
        assert_eq!(attempts.begin(who(1), at(now)), Err(LONGEST_WAIT));
        let (account, id, _) = who(1);
        for other in [who(2), (account, id, Guess::Password)] {
            assert_eq!(attempts.begin(other, at(now)), Ok(()), "each counts alone");
        }
        attempts.succeeded(who(1));
        assert_eq!(attempts.begin(who(1), at(now)), Ok(()));
    }

    #[test]
    fn what_was_no_try_does_not_count() {
        let (attempts, start) = (Throttle::default(), Instant::now());
        for _ in 0..3 * FREE {
            assert_eq!(attempts.begin(who(1), start), Ok(()));
            attempts.was_none(who(1));
        }
        assert!(attempts.all().is_empty(), "nor does it take up room");
    }

    #[test]
    fn an_account_is_watched_within_a_bound_and_takes_nothing_from_others() {
        let (attempts, start) = (Throttle::default(), Instant::now());
        let (account, _, guess) = who(1);
        let entropy = Entropy::new([1; 32]);
        let user = |number: usize| {
            let id = UniqueId::generate(UniqueIdKind::User, &entropy, &number.to_string());
            (account, id, guess)
        };
        for number in 0..WATCHED_MAX {
            assert_eq!(attempts.begin(user(number), start), Ok(()));
        }
        assert_eq!(attempts.begin(user(WATCHED_MAX), start), Err(FIRST_WAIT));
        assert_eq!(attempts.begin(user(0), start), Ok(()));
        assert_eq!(attempts.begin(who(2), start), Ok(()), "of another account");
        attempts.succeeded(user(1));
        assert_eq!(attempts.begin(user(WATCHED_MAX), start), Ok(()));
        let later = start + FORGOTTEN_AFTER;
        assert_eq!(attempts.begin(user(1), later), Ok(()));
    }
}
