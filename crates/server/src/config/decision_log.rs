//! The decision log: the `[decision_log]` table of the configuration, and its flags.

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

/// Half of this holds the longest possible line.
const BYTES_MIN: u64 = 65_536;

/// The selection and storage of logged decisions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DecisionLogSettings {
    /// The file to append to. `None` turns the log off.
    pub file: Option<PathBuf>,
    /// Whether to omit allowed checks.
    pub denials_only: bool,
    /// The log keeps one in this many decisions.
    pub sample_one_in: u64,
    /// The size limit of the file and its predecessor together.
    pub bytes_max: u64,
}

impl Default for DecisionLogSettings {
    fn default() -> Self {
        Self { file: None, denials_only: false, sample_one_in: 1, bytes_max: 256 << 20 }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct DecisionLogFlags {
    /// Append the decisions of checks to this file, as JSON lines. If unset, the log is off.
    #[arg(long, env = "WRIT_DECISION_LOG_FILE")]
    pub decision_log_file: Option<PathBuf>,
    /// Log only denied checks.
    #[arg(long, env = "WRIT_DECISION_LOG_DENIALS_ONLY")]
    pub decision_log_denials_only: bool,
    /// Log a random one in this many decisions.
    #[arg(long, env = "WRIT_DECISION_LOG_SAMPLE_ONE_IN")]
    pub decision_log_sample_one_in: Option<u64>,
    /// The disk space for the decision log, in bytes. The file is rotated at half of it.
    #[arg(long, env = "WRIT_DECISION_LOG_BYTES_MAX")]
    pub decision_log_bytes_max: Option<u64>,
}

impl DecisionLogSettings {
    pub(super) fn overlay(&mut self, flags: DecisionLogFlags) {
        self.file = flags.decision_log_file.or(self.file.take());
        self.denials_only |= flags.decision_log_denials_only;
        self.sample_one_in = flags.decision_log_sample_one_in.unwrap_or(self.sample_one_in);
        self.bytes_max = flags.decision_log_bytes_max.unwrap_or(self.bytes_max);
    }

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
