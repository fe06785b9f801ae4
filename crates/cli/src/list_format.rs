//! The output format of the commands whose released `-o json` prints a bare array.
//!
//! **Invariants.** The set of these commands is closed. A new command takes `Format`.

use clap::ValueEnum;

/// The output format of a released list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ListFormat {
    /// Human-readable text.
    Table,
    /// A JSON array.
    Json,
    /// A JSON object, as other commands print with `json`.
    JsonObject,
}
