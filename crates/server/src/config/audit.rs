//! The audit trail: the `[audit]` table of the configuration.
//!
//! **Must not know:** how records are kept.

use super::settings;

/// The shortest time between two digests, in seconds: their names tell seconds.
const EVERY_S_MIN: u64 = 1;

settings! {
    /// The schedule and retention of the audit files.
    #[derive(Copy)]
    pub struct AuditSettings {
        /// Record IAM and STS calls and cluster changes in the audit trail.
        pub enabled: bool = true,
        /// The longest time, in seconds, until an audit record appears in a log file.
        pub file_every_s: u64 = 300,
        /// The interval, in seconds, at which the node signs a digest of its audit files.
        pub digest_every_s: u64 = 3_600,
        /// Keep this many days of audit files. Days without files do not count.
        pub keep_days: u64 = 400,
        /// The size limit of all audit files, in bytes. Above it, the node deletes the oldest files
        /// of the largest account.
        pub bytes_max: u64 = 10 << 30,
    }
}

impl AuditSettings {
    /// Whether a node can run with them.
    pub fn are_possible(&self) -> bool {
        let every = [self.file_every_s, self.digest_every_s, self.keep_days];
        every.iter().all(|every| *every >= EVERY_S_MIN)
    }
}
