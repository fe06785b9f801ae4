//! The change feed: the `[changes]` table of the configuration, and its flags.

use clap::Args;
use serde::{Deserialize, Serialize};

/// The limits of the change feed at one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeSettings {
    /// The age at which the journal drops a change.
    pub keep_s: u64,
    /// The size limit of the journal.
    pub bytes_max: u64,
    /// The most open streams and long polls. One account may have half of them.
    pub consumers_max: usize,
}

impl Default for ChangeSettings {
    fn default() -> Self {
        Self { keep_s: 86_400, bytes_max: 32 << 20, consumers_max: 2048 }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct ChangeFlags {
    /// Keep changes for this many seconds, so that a consumer of the change feed can resume.
    #[arg(long, env = "WRIT_CHANGES_KEEP_S")]
    pub changes_keep_s: Option<u64>,
    /// The size of the change feed's journal, in bytes. The node keeps it in memory and on disk.
    #[arg(long, env = "WRIT_CHANGES_BYTES_MAX")]
    pub changes_bytes_max: Option<u64>,
    /// The most open streams and long polls of the change feed. One account may have half of them.
    #[arg(long, env = "WRIT_CHANGES_CONSUMERS_MAX")]
    pub changes_consumers_max: Option<usize>,
}

impl ChangeSettings {
    pub(super) fn overlay(&mut self, flags: &ChangeFlags) {
        self.keep_s = flags.changes_keep_s.unwrap_or(self.keep_s);
        self.bytes_max = flags.changes_bytes_max.unwrap_or(self.bytes_max);
        self.consumers_max = flags.changes_consumers_max.unwrap_or(self.consumers_max);
    }

    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        if self.keep_s == 0 || self.consumers_max == 0 {
            Some("`changes.keep_s` and `changes.consumers_max` are at least 1")
        } else if self.bytes_max < 4096 {
            Some("`changes.bytes_max` is at least 4096")
        } else {
            None
        }
    }
}
