//! Signature verification at cut-off replicas: the `[signing_keys]` table.

use super::settings;

const OFFLINE_HOURS_MAX: u64 = 168;

settings! {
    /// The limits on the day keys that replicas hold.
    pub struct SigningKeySettings {
        /// At a writer: let a cut-off replica verify signatures for the profile's services for at
        /// least this many hours, up to 168. With 0, a replica requests each signing key on first
        /// use.
        pub offline_hours: u64 = 24,
        /// At a replica: the most access keys to fetch day keys for. Each takes about 450 bytes.
        pub keys_max: usize = 1_000_000,
    }
}

impl SigningKeySettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let is_long = self.offline_hours > OFFLINE_HOURS_MAX;
        is_long.then_some("`signing_keys.offline_hours` is at most 168")
    }
}
