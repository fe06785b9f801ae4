//! How calls are recorded: the `[audit]` table of the configuration, and its flags.
//!
//! **Must not know:** how records are kept.

use clap::Args;
use serde::{Deserialize, Serialize};

/// The shortest time between two digests, in seconds: their names tell seconds.
const EVERY_S_MIN: u64 = 1;

/// How calls to IAM and STS are recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AuditSettings {
    /// Whether they are.
    pub enabled: bool,
    /// Records wait so many seconds, at most, until they are in a file.
    pub file_every_s: u64,
    /// A digest vouches for the files of so many seconds.
    pub digest_every_s: u64,
    /// Files are kept of the last so many days on which there are any,
    pub keep_days: u64,
    /// and removed once all take up more than this, the oldest of the account that has most first.
    pub bytes_max: u64,
}

impl Default for AuditSettings {
    fn default() -> Self {
        Self {
            enabled: true,
            file_every_s: 300,
            digest_every_s: 3_600,
            keep_days: 400,
            bytes_max: 10 << 30,
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct AuditFlags {
    /// Record IAM and STS calls and cluster changes in the audit trail.
    #[arg(long, env = "WRIT_AUDIT_ENABLED")]
    pub audit_enabled: Option<bool>,
    /// The longest time, in seconds, until an audit record appears in a log file.
    #[arg(long, env = "WRIT_AUDIT_FILE_EVERY_S")]
    pub audit_file_every_s: Option<u64>,
    /// The interval, in seconds, at which the node signs a digest of its audit files.
    #[arg(long, env = "WRIT_AUDIT_DIGEST_EVERY_S")]
    pub audit_digest_every_s: Option<u64>,
    /// Keep this many days of audit files. Days without files do not count.
    #[arg(long, env = "WRIT_AUDIT_KEEP_DAYS")]
    pub audit_keep_days: Option<u64>,
    /// The size limit of all audit files, in bytes. Above it, the node deletes the oldest files of
    /// the largest account.
    #[arg(long, env = "WRIT_AUDIT_BYTES_MAX")]
    pub audit_bytes_max: Option<u64>,
}

impl AuditSettings {
    /// Lets flags win.
    pub fn overlay(&mut self, flags: &AuditFlags) {
        let AuditFlags {
            audit_enabled,
            audit_file_every_s,
            audit_digest_every_s,
            audit_keep_days,
            audit_bytes_max,
        } = flags;
        self.enabled = audit_enabled.unwrap_or(self.enabled);
        self.file_every_s = audit_file_every_s.unwrap_or(self.file_every_s);
        self.digest_every_s = audit_digest_every_s.unwrap_or(self.digest_every_s);
        self.keep_days = audit_keep_days.unwrap_or(self.keep_days);
        self.bytes_max = audit_bytes_max.unwrap_or(self.bytes_max);
    }

    /// Whether a node can run with them.
    pub fn are_possible(&self) -> bool {
        let every = [self.file_every_s, self.digest_every_s, self.keep_days];
        every.iter().all(|every| *every >= EVERY_S_MIN)
    }
}
