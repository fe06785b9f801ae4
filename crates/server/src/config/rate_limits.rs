//! Rate limits: the `[rate_limits]` table.

use super::settings;

settings! {
    /// The sustained rates that one node accepts. A rate of 0 turns its limit off.
    pub struct RateLimitSettings {
        /// API calls per second that this node accepts from one user or role. 0 is no limit.
        pub caller_calls_per_s: u32 = 50_000,
        /// API calls per second that this node accepts from one account, if another account has
        /// used the node in the last minute. 0 is no limit.
        pub account_calls_per_s: u32 = 1_000,
        /// Authorization checks per second that one user or role may request. 0 is no limit.
        pub caller_checks_per_s: u32 = 5_000_000,
        /// Requests per second from one client address, authenticated or not. 0 is no limit.
        pub address_requests_per_s: u32 = 200_000,
        /// The seconds' worth of each rate that an idle client may use at once.
        pub burst_s: u16 = 5,
    }
}
