//! Authorization checks: the `[checks]` table of the configuration.

use super::settings;

settings! {
    /// The policy cache, and the limits on stale answers.
    pub struct Checks {
        /// The size of the cache of compiled policies, in bytes. The default grows with the number
        /// of users and roles.
        pub prepared_bytes_max: u64 = 256 << 20,
        /// Refuse checks and report not ready unless the node has caught up with half of the
        /// writers within this many milliseconds: at least 100, or 0 for no bound.
        pub max_staleness_ms: u64 = 0,
        /// A serving lease for this read replica that is shorter than the profile's, from 500
        /// milliseconds, or 0 for the profile's. A writer has no lease of its own.
        pub lease_ms: u64 = 0,
        /// Make this read replica serve its last state without any writer, also after a restart,
        /// for as long as the profile permits. Waits never report it as fenced.
        #[key = "static"]
        pub is_static: bool as Toggle = false,
    }
}

impl Checks {
    pub(crate) fn freshness_limits(&self) -> node::FreshnessLimits {
        node::FreshnessLimits { max_staleness_ms: self.max_staleness_ms, lease_ms: self.lease_ms }
    }
}
