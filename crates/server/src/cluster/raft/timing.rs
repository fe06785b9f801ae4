//! Raft's timeouts, derived from the longest round trip between nodes.

use std::time::Duration;

/// Raft's clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timing {
    /// The interval between a leader's heartbeats.
    pub heartbeat_ms: u64,
    /// How long a follower waits for its leader at least.
    pub election_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self { heartbeat_ms: 300, election_ms: 1200 }
    }
}

impl Timing {
    /// Returns the timing for round trips of up to `round_trip_ms`. The default suits 600 ms.
    pub fn for_round_trip(round_trip_ms: u64) -> Self {
        Self { heartbeat_ms: round_trip_ms / 2, election_ms: 2 * round_trip_ms }
    }

    /// Returns the end of the range from which a voter draws each election timeout.
    pub(super) fn election_max_ms(self) -> u64 {
        self.election_ms * 4 / 3
    }

    /// Returns four round trips: one each for TCP, TLS and the request, and one to spare.
    pub fn call_timeout(self) -> Duration {
        Duration::from_millis(2 * self.election_ms)
    }
}
