//! Leaving a load balancer's rotation: the `[health]` table of the configuration.

use super::settings;

settings! {
    /// The times that decide when a node leaves rotation.
    #[derive(Copy)]
    #[non_exhaustive]
    pub struct HealthSettings {
        /// Report not ready and refuse calls while the disk or the node's main task has made no
        /// progress for this many milliseconds: from 2000 to 600000, or 0 for never.
        pub stall_ms: u64 = 10_000,
        /// After SIGTERM, report not ready but keep serving for this many milliseconds, at
        /// most 600000. Set it to the time that your load balancer needs to notice.
        pub drain_ms: u64 = 0,
    }
}

impl HealthSettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        if !matches!(self.stall_ms, 0 | 2_000..=600_000) {
            Some("`health.stall_ms` is 0 (never) or from 2000 to 600000")
        } else if self.drain_ms > 600_000 {
            Some("`health.drain_ms` is at most 600000")
        } else {
            None
        }
    }
}
