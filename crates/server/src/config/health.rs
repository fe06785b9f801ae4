//! Leaving a load balancer's rotation: the `[health]` table of the configuration, and its flags.

use clap::Args;
use serde::{Deserialize, Serialize};

/// The times that decide when a node leaves rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct HealthSettings {
    /// The time without progress after which the node counts as stalled; 0 means never.
    pub stall_ms: u64,
    /// The time for which the node still serves after SIGTERM.
    pub drain_ms: u64,
}

impl Default for HealthSettings {
    fn default() -> Self {
        Self { stall_ms: 10_000, drain_ms: 0 }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
#[non_exhaustive]
pub struct HealthFlags {
    /// Report not ready and refuse calls while the disk or the node's main task has made no
    /// progress for this many milliseconds: from 2000 to 600000, or 0 for never.
    #[arg(long, env = "WRIT_HEALTH_STALL_MS")]
    pub health_stall_ms: Option<u64>,
    /// After SIGTERM, report not ready but keep serving for this many milliseconds, at most 600000.
    /// Set it to the time that your load balancer needs to notice.
    #[arg(long, env = "WRIT_HEALTH_DRAIN_MS")]
    pub health_drain_ms: Option<u64>,
}

impl HealthSettings {
    pub(super) fn overlay(&mut self, flags: &HealthFlags) {
        self.stall_ms = flags.health_stall_ms.unwrap_or(self.stall_ms);
        self.drain_ms = flags.health_drain_ms.unwrap_or(self.drain_ms);
    }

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
