//! The settings for a node's membership in its cluster.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{Config, JOIN_ADDRESSES_MAX, Role};

/// The shortest time before an eviction: a restart must not cost a node its membership.
pub const EVICT_AFTER_S_MIN: u64 = 10;

/// The longest lifetime of a node certificate: 90 days.
pub(crate) const CERTIFICATE_LIFETIME_S_MAX: u64 = 90 * 86_400;

/// Eviction and timing. For eviction, the Raft leader's settings apply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Cluster {
    /// Seconds without contact after which the leader removes a member; 0 means never.
    pub evict_after_s: u64,
    /// The longest expected round trip between two nodes.
    pub round_trip_ms_max: u64,
    /// As `evict_after_s`, for read replicas only.
    pub evict_replicas_after_s: u64,
    /// True if this read replica removes itself when it stops.
    pub leave_on_stop: bool,
    /// The lifetime of the node certificates that this writer issues, in seconds.
    pub certificate_lifetime_s: u64,
}

impl Default for Cluster {
    fn default() -> Self {
        Self {
            evict_after_s: 0,
            round_trip_ms_max: 600,
            evict_replicas_after_s: 0,
            leave_on_stop: false,
            certificate_lifetime_s: 7 * 86_400,
        }
    }
}

/// The settings with which nodes form a cluster by themselves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Bootstrap {
    /// The gRPC addresses of the writers.
    pub seeds: Vec<String>,
    /// The file with the secret that all nodes share.
    pub secret_file: Option<PathBuf>,
    /// The ids of the clusters beside which this node may found a new one.
    pub ignore_clusters: Vec<String>,
}

/// Returns the first rule that the `[cluster]` and `[bootstrap]` tables break.
pub(super) fn broken_rule(config: &Config) -> Option<&'static str> {
    let (cluster, Bootstrap { seeds, secret_file, .. }) = (&config.cluster, &config.bootstrap);
    let is_address = |seed: &String| {
        seed.trim().parse::<http::uri::Authority>().is_ok_and(|seed| seed.port_u16().is_some())
    };
    Some(if !(200..=1500).contains(&cluster.round_trip_ms_max) {
        "`cluster.round_trip_ms_max` is from 200 to 1500"
    } else if (1..EVICT_AFTER_S_MIN).contains(&cluster.evict_replicas_after_s) {
        "`cluster.evict_replicas_after_s` is 0 (never) or at least 10"
    } else if !(10..=CERTIFICATE_LIFETIME_S_MAX).contains(&cluster.certificate_lifetime_s) {
        "`cluster.certificate_lifetime_s` is from 10 to 7776000 (90 days)"
    } else if cluster.leave_on_stop && (config.node.role == Role::Writer || seeds.is_empty()) {
        "`cluster.leave_on_stop` is for read replicas with `bootstrap.seeds`"
    } else if config.checks.is_static
        && (config.node.role == Role::Writer || cluster.leave_on_stop || config.checks.lease_ms > 0)
    {
        "`checks.static` is for read replicas without `cluster.leave_on_stop` and `checks.lease_ms`"
    } else if seeds.is_empty() != secret_file.is_none() {
        "`bootstrap.seeds` and `bootstrap.secret_file` need each other"
    } else if !seeds.is_empty() && (config.init || !config.join.addresses.is_empty()) {
        "`bootstrap.seeds` replaces `init` and `join`: remove them"
    } else if seeds.len() > JOIN_ADDRESSES_MAX || !seeds.iter().all(is_address) {
        "`bootstrap.seeds` has at most 32 addresses, each as HOST:PORT"
    } else {
        return None;
    })
}
