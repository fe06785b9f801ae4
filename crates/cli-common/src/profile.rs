//! The profile's terms that `writ profile set` and a node's settings share.

use std::{fmt, str::FromStr};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// The nodes that stop serving when they are cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Deadline {
    /// A read replica stops when it has no writer. Writers never stop.
    Replicas,
    /// Every node stops when it has no majority of the writers.
    All,
}

/// The time for which static replicas serve their last state: `off`, `unlimited` or a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct StaticFor(u64);

impl StaticFor {
    /// Reads [`wire::v1::Profile::static_ms`].
    pub fn from_ms(static_ms: u64) -> Self {
        Self(static_ms)
    }

    /// Returns the value of [`wire::v1::Profile::static_ms`].
    pub fn ms(self) -> u64 {
        self.0
    }
}

impl FromStr for StaticFor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "off" => Ok(Self(0)),
            "unlimited" => Ok(Self(u64::MAX)),
            _ => model::lifetime::parse_secs(text)
                .map(|secs| Self(secs.saturating_mul(1000)))
                .map_err(|fault| format!("{fault}; or `unlimited` or `off`")),
        }
    }
}

impl fmt::Display for StaticFor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("off"),
            u64::MAX => f.write_str("unlimited"),
            ms if ms % 3_600_000 == 0 => write!(f, "{}h", ms / 3_600_000),
            ms => write!(f, "{}s", ms.div_ceil(1000)),
        }
    }
}

impl TryFrom<String> for StaticFor {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<StaticFor> for String {
    fn from(limit: StaticFor) -> Self {
        limit.to_string()
    }
}
