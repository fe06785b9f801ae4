//! The options that several commands share.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use serde_json::Value;

/// Options of every command that calls a node.
#[derive(Clone, Debug, Default, Args)]
pub struct Common {
    /// Call the node at this gRPC address (`host:port`) instead of those in the context file.
    /// `writ dev` prints it after `grpc`.
    #[arg(long)]
    pub endpoint: Option<String>,
}

/// Options of the commands that change the cluster.
#[derive(Clone, Debug, Default, Args)]
pub struct Admin {
    /// Connection options.
    #[command(flatten)]
    pub common: Common,
    /// Authenticate with the node certificate in this data directory. Use it on a writer's
    /// machine when no access key works.
    #[arg(long, value_name = "DATA_DIR", requires = "endpoint")]
    pub as_node: Option<PathBuf>,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
}

impl Format {
    /// Returns a command's result for standard output. `json` must return an object.
    pub fn render(self, text: impl Into<String>, json: impl FnOnce() -> Value) -> String {
        match self {
            Self::Table => text.into(),
            Self::Json => format!("{:#}\n", json()),
        }
    }
}
