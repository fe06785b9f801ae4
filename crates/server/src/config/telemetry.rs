//! Logs and traces: the `[log]` and `[otlp]` tables of the configuration.

use serde::{Deserialize, Serialize};

use super::settings;

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Human,
    /// One JSON object per line.
    Json,
}

settings! {
    /// The format and the filter of the log.
    pub struct Log {
        /// The format of log lines, `human` or `json`.
        pub format: LogFormat = LogFormat::Human,
        /// The log filter: a level such as `warn`, or directives such as `info,server=debug`.
        #[arg(long = "log", env = "WRIT_LOG")]
        pub filter: String =
            "info,openraft=error,openraft::replication=off,openraft::raft::api=off".to_owned(),
    }
}

settings! {
    /// The collector of traces. This setting overrides `OTEL_EXPORTER_OTLP_ENDPOINT`.
    pub struct Otlp {
        /// The URL of an OTLP/gRPC collector for traces.
        pub endpoint: Option<String> = None,
    }
}
