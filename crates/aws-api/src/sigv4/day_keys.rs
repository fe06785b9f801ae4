//! Day keys: the signing keys that a read replica holds in advance.
//!
//! Each signs for one UTC day, one region and one service. It reveals neither the secret access key
//! nor another key.

use std::{ops::Range, sync::Arc};

use model::{Secret, Timestamp};

use super::{Scope, SignedRequest, SigningKey, day, hmac};

const DAY_SECS: u64 = 86_400;

/// The regions and services, in pairs, to which keys are limited.
pub type KeyScopes = Arc<[(String, String)]>;

/// One credential's day keys for consecutive days.
#[derive(Clone, Debug)]
pub struct DayKeys {
    /// The first key's [`day_number`].
    pub first_day: u64,
    /// The limit on the keys.
    pub scopes: KeyScopes,
    /// 32 bytes for each day and scope.
    pub bytes: Secret<Vec<u8>>,
}

impl DayKeys {
    /// Derives the keys for `days`.
    pub fn derive(secret: &Secret<String>, days: Range<u64>, scopes: &KeyScopes) -> Self {
        let mut bytes = Vec::with_capacity(days.clone().count() * scopes.len() * 32);
        for number in days.clone() {
            let key = day_key(secret, &day(Timestamp::from_secs(number.saturating_mul(DAY_SECS))));
            for (region, service) in scopes.iter() {
                bytes.extend(
                    SigningKey::from_day_key(key.expose(), Scope { region, service })
                        .bytes()
                        .expose(),
                );
            }
        }
        Self { first_day: days.start, scopes: Arc::clone(scopes), bytes: Secret::new(bytes) }
    }

    /// Returns the key that must have signed `request`, if its day and scope are covered.
    pub fn signing_key(&self, request: &SignedRequest) -> Option<SigningKey> {
        let (keys, scope) = (self.get(day_number(request.date()))?, request.scope());
        let index = self
            .scopes
            .iter()
            .position(|(region, service)| region == scope.region && service == scope.service)?;
        Some(SigningKey::from_bytes(Secret::new(*keys.get(index)?)))
    }

    /// Returns the first of `days` that is not covered.
    pub fn first_missing(&self, mut days: Range<u64>) -> Option<u64> {
        days.find(|day| self.get(*day).is_none())
    }

    /// Returns the keys for `days` from both sets, up to the first day that neither covers. Both
    /// must have the same scopes.
    #[must_use]
    pub fn merged(&self, other: &Self, days: Range<u64>) -> Self {
        let first_day = days.start;
        let keys: Vec<&[u8]> =
            days.map_while(|day| Some(self.get(day).or(other.get(day))?.as_flattened())).collect();
        Self { first_day, scopes: Arc::clone(&self.scopes), bytes: Secret::new(keys.concat()) }
    }

    fn get(&self, day: u64) -> Option<&[[u8; 32]]> {
        let index = usize::try_from(day.checked_sub(self.first_day)?).ok()?;
        self.bytes.expose().as_chunks().0.chunks_exact(self.scopes.len().max(1)).nth(index)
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
        let scope = |service: &str| ("eu".to_owned(), service.to_owned());
        check_merging(&[scope("s3")].into());
        check_merging(&[scope("s3"), scope("sqs")].into());
    }

    fn check_merging(scopes: &KeyScopes) {
        let keys = |days| DayKeys::derive(&Secret::new("secret".to_owned()), days, scopes);
        let moved = keys(10..13).merged(&keys(13..14), 11..14);
        assert_eq!(moved.bytes, keys(11..14).bytes);
        assert_eq!(moved.first_missing(11..14), None);
        assert_eq!(moved.first_missing(10..14), Some(10));
        assert_eq!(moved.merged(&keys(15..16), 11..16).first_missing(11..16), Some(14));
    }
}
