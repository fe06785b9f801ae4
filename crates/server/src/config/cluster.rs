//! The settings for a node's membership in its cluster.

use serde::{Deserialize, Serialize};

/// The shortest time before an eviction: a restart must not cost a node its membership.
pub const EVICT_AFTER_S_MIN: u64 = 10;

/// Eviction and timing. For eviction, the Raft leader's settings apply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Seconds without contact after which the leader removes a member; 0 means never.
    pub evict_after_s: u64,
    /// The longest expected round trip between two nodes.
    pub round_trip_ms_max: u64,
}

impl Default for Cluster {
    fn default() -> Self {
        Self { evict_after_s: 0, round_trip_ms_max: 600 }
    }
}
