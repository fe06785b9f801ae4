//! Divides the process's file descriptors between the listeners and the rest of the node.
//!
//! **Invariants.** Clients can never exhaust the reserve, which the store, the audit trail and the
//! connections between nodes need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The smallest limit with which a node starts.
pub const LIMIT_MIN: u64 = 256;
/// The largest limit that the node asks for.
const LIMIT_WANTED: u64 = 65_536;
/// Connections per listener when descriptors are plentiful. This cap bounds memory.
const CONNECTIONS_MAX: u64 = 4096;
const ADDRESS_CONNECTIONS_MAX: usize = 1024;

/// The connection cap of each listener.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The AWS listener.
    pub aws: usize,
    /// The gRPC listener.
    pub grpc: usize,
    /// The operations listener.
    pub ops: usize,
}

/// Raises the soft limit on open files towards the hard limit, and returns the limit in force.
pub fn raise_limit() -> u64 {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = current.unwrap_or(u64::MAX);
    let wanted = maximum.unwrap_or(u64::MAX).min(LIMIT_WANTED).max(current);
    let raised = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    if raised.is_ok() { wanted } else { current }
}

/// Returns the descriptors that a node inside an application may use: a quarter of the limit.
pub(crate) fn share_of_limit() -> u64 {
    (getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX) / 4).max(LIMIT_MIN)
}

/// Returns the connection cap of the smaller listener for clients, under the limit in force.
pub(crate) fn client_connections() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    Budget::of(limit.max(LIMIT_MIN)).map_or(0, |budget| budget.aws.min(budget.grpc))
}

impl Budget {
    /// Reserves a quarter of `limit`, at least 128, and divides the rest.
    /// Returns `None` below [`LIMIT_MIN`].
    pub fn of(limit: u64) -> Option<Self> {
        let rest = limit.saturating_sub((limit / 4).max(LIMIT_MIN / 2));
        let sixteenths =
            |count: u64| usize::try_from((rest / 16 * count).min(CONNECTIONS_MAX)).ok();
        (limit >= LIMIT_MIN).then_some(Self {
            aws: sixteenths(9)?,
            grpc: sixteenths(6)?,
            ops: sixteenths(1)?,
        })
    }
}

/// Returns the share of a listener's connections that one client address may hold.
pub fn per_address(connections_max: usize) -> usize {
    (connections_max / 2).min(ADDRESS_CONNECTIONS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listeners_leave_a_reserve_at_every_limit() {
        assert_eq!(Budget::of(255), None);
        assert_eq!(Budget::of(256), Some(Budget { aws: 72, grpc: 48, ops: 8 }));
        assert_eq!(Budget::of(1024), Some(Budget { aws: 432, grpc: 288, ops: 48 }));
        assert_eq!(Budget::of(u64::MAX), Some(Budget { aws: 4096, grpc: 4096, ops: 4096 }));
    }
}
