//! Signature verification at cut-off replicas: the `[signing_keys]` table, and its flags.

use clap::Args;
use serde::{Deserialize, Serialize};

const OFFLINE_HOURS_MAX: u64 = 168;

/// The limits on the day keys that replicas hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SigningKeySettings {
    /// At a writer: how far ahead it derives day keys. 0 turns day keys off.
    pub offline_hours: u64,
    /// At a replica: the most access keys that it holds day keys for.
    pub keys_max: usize,
}

impl Default for SigningKeySettings {
    fn default() -> Self {
        Self { offline_hours: 24, keys_max: 1_000_000 }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct SigningKeyFlags {
    /// At a writer: let a cut-off replica verify signatures for the profile's services for at least
    /// this many hours, up to 168. With 0, a replica requests each signing key on first use.
    #[arg(long, env = "WRIT_SIGNING_KEYS_OFFLINE_HOURS")]
    pub signing_keys_offline_hours: Option<u64>,
    /// At a replica: the most access keys to fetch day keys for. Each takes about 450 bytes.
    #[arg(long, env = "WRIT_SIGNING_KEYS_KEYS_MAX")]
    pub signing_keys_keys_max: Option<usize>,
}

impl SigningKeySettings {
    pub(super) fn overlay(&mut self, flags: &SigningKeyFlags) {
        self.offline_hours = flags.signing_keys_offline_hours.unwrap_or(self.offline_hours);
        self.keys_max = flags.signing_keys_keys_max.unwrap_or(self.keys_max);
    }

    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        let is_long = self.offline_hours > OFFLINE_HOURS_MAX;
        is_long.then_some("`signing_keys.offline_hours` is at most 168")
    }
}
