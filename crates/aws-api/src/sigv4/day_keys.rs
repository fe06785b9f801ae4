//! Day keys: the first step of SigV4's key derivation.
//!
//! A day key yields the signing key of every region and service for one UTC day. It reveals neither
//! the secret access key nor another day's key.

use std::ops::Range;

use model::{Secret, Timestamp};

use super::{SignedRequest, SigningKey, day, hmac};

const DAY_SECS: u64 = 86_400;

/// One credential's day keys for consecutive days.
#[derive(Clone, Debug)]
pub struct DayKeys {
    /// The first key's [`day_number`].
    pub first_day: u64,
    /// 32 bytes for each day.
    pub bytes: Secret<Vec<u8>>,
}

impl DayKeys {
    /// Derives the keys for `days`.
    pub fn derive(secret: &Secret<String>, days: Range<u64>) -> Self {
        let key = |number: u64| {
            let midnight = Timestamp::from_secs(number.saturating_mul(DAY_SECS));
            *day_key(secret, &day(midnight)).expose()
        };
        Self { first_day: days.start, bytes: Secret::new(days.flat_map(key).collect()) }
    }

    /// Returns the key that must have signed `request`, if its day is covered.
    pub fn signing_key(&self, request: &SignedRequest) -> Option<SigningKey> {
        Some(SigningKey::from_day_key(self.get(day_number(request.date()))?, request.scope()))
    }

    /// Returns the first of `days` that is not covered.
    pub fn first_missing(&self, mut days: Range<u64>) -> Option<u64> {
        days.find(|day| self.get(*day).is_none())
    }

    /// Returns the keys for `days` from both sets, up to the first day that neither covers.
    #[must_use]
    pub fn merged(&self, other: &Self, days: Range<u64>) -> Self {
        let first_day = days.start;
        let keys: Vec<&[u8]> =
            days.map_while(|day| Some(self.get(day).or(other.get(day))?.as_slice())).collect();
        Self { first_day, bytes: Secret::new(keys.concat()) }
    }

    fn get(&self, day: u64) -> Option<&[u8; 32]> {
        let index = usize::try_from(day.checked_sub(self.first_day)?).ok()?;
        self.bytes.expose().as_chunks().0.get(index)
    }
}

/// Returns the number of UTC days between 1970-01-01 and `time`.
pub fn day_number(time: Timestamp) -> u64 {
    time.secs() / DAY_SECS
}

pub(super) fn day_key(secret: &Secret<String>, day: &str) -> Secret<[u8; 32]> {
    let start = Secret::new([b"AWS4", secret.expose().as_bytes()].concat());
    hmac(start.expose(), day.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merging_moves_the_window_and_stops_at_a_gap() {
        let keys = |days| DayKeys::derive(&Secret::new("secret".to_owned()), days);
        let moved = keys(10..13).merged(&keys(13..14), 11..14);
        assert_eq!(moved.bytes, keys(11..14).bytes);
        assert_eq!(moved.first_missing(11..14), None);
        assert_eq!(moved.first_missing(10..14), Some(10));
        assert_eq!(moved.merged(&keys(15..16), 11..16).first_missing(11..16), Some(14));
    }
}
