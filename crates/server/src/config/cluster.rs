//! The settings for a node's membership in its cluster.

use std::path::PathBuf;

use model::Secret;
use serde::Deserialize as _;

use super::{Config, JOIN_ADDRESSES_MAX, Role, settings};

/// The shortest time before an eviction: a restart must not cost a node its membership.
pub const EVICT_AFTER_S_MIN: u64 = 10;

/// The longest lifetime of a node certificate: 90 days.
pub(crate) const CERTIFICATE_LIFETIME_S_MAX: u64 = 90 * 86_400;

settings! {
    /// Eviction and timing. For eviction, the Raft leader's settings apply.
    pub struct Cluster {
        /// Permanently remove a member after this many seconds without contact: at least 10, or 0
        /// for never. The Raft leader's value applies.
        #[arg(long = "evict-after-s", env = "WRIT_EVICT_AFTER_S")]
        pub evict_after_s: u64 = 0,
        /// The longest expected round trip between two nodes, from 200 to 1500 milliseconds. Raft's
        /// timeouts scale with it. Give every node the same value.
        pub round_trip_ms_max: u64 = 600,
        /// Remove a read replica after this many seconds without contact: at least 10, or 0 for
        /// never. Set it on the writers.
        pub evict_replicas_after_s: u64 = 0,
        /// Make this read replica leave the cluster when it stops, and join as a new node when it
        /// starts. It needs seeds.
        pub leave_on_stop: bool as Switch = false,
        /// The lifetime of the node certificates that this writer issues, in seconds. A node renews
        /// its certificate after a third of it.
        pub certificate_lifetime_s: u64 = 7 * 86_400,
    }
}

settings! {
    /// The settings with which nodes form a cluster by themselves.
    pub struct Bootstrap {
        /// The gRPC addresses of all writers, the same on every node. An empty node joins their
        /// cluster. They found one when all of them are up and empty.
        #[arg(visible_alias = "seeds")]
        pub seeds: Vec<String> = Vec::new(),
        /// A file with a secret of at least 32 random characters, the same on every node.
        pub secret_file: Option<PathBuf> = None,
        /// The ids of the clusters beside which an empty node may found a new one, although they
        /// have a folder in its archive or their members call it.
        pub ignore_clusters: Vec<String> = Vec::new(),
    }
}

settings! {
    /// The settings with which a node joins a cluster at its first start.
    pub struct Join {
        /// The gRPC addresses of up to 32 members through which the node joins at its first start.
        #[arg(long = "join")]
        pub addresses: Vec<String> = Vec::new(),
        /// The single-use token from `writ token create`. Prefer the environment variable: other
        /// users of the machine can read flags.
        #[serde(skip_serializing, deserialize_with = "secret")]
        #[arg(hide_env_values = true)]
        pub token: Option<Secret<String>> = None,
        /// The SHA-256 of the cluster's CA certificate, in hex. Needed only if the join token lacks
        /// it.
        pub ca_fingerprint: Option<String> = None,
    }
}

fn secret<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<Secret<String>>, D::Error> {
    Ok(Option::<String>::deserialize(from)?.map(Secret::new))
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
