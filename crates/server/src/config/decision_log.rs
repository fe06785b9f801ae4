//! The decision log: the `[decision_log]` table of the configuration.

use std::path::PathBuf;

use super::settings;

/// Half of this holds the longest possible line.
const BYTES_MIN: u64 = 65_536;

settings! {
    /// The selection and storage of logged decisions.
    pub struct DecisionLogSettings {
        /// Append the decisions of checks to this file, as JSON lines. If unset, the log is off.
        pub file: Option<PathBuf> = None,
        /// Log only denied checks.
        pub denials_only: bool as Switch = false,
        /// Log a random one in this many decisions.
        pub sample_one_in: u64 = 1,
        /// The disk space for the decision log, in bytes. The file is rotated at half of it.
        pub bytes_max: u64 = 256 << 20,
    }
}

impl DecisionLogSettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        if self.sample_one_in == 0 {
            Some("`decision_log.sample_one_in` is at least 1")
        } else if self.bytes_max < BYTES_MIN {
            Some("`decision_log.bytes_max` is at least 65536")
        } else {
            None
        }
    }
}
