//! Rate limits: the `[rate_limits]` table, and its flags.

use clap::Args;
use serde::{Deserialize, Serialize};

/// The sustained rates that one node accepts. A rate of 0 turns its limit off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RateLimitSettings {
    /// API calls per second of one principal.
    pub caller_calls_per_s: u32,
    /// API calls per second of one account, while another account uses the node.
    pub account_calls_per_s: u32,
    /// Authorization checks per second that one principal requests.
    pub caller_checks_per_s: u32,
    /// Requests per second from one client address.
    pub address_requests_per_s: u32,
    /// The seconds' worth of each rate that an idle client may use at once.
    pub burst_s: u16,
}

impl Default for RateLimitSettings {
    fn default() -> Self {
        Self {
            caller_calls_per_s: 50_000,
            account_calls_per_s: 1_000,
            caller_checks_per_s: 5_000_000,
            address_requests_per_s: 200_000,
            burst_s: 5,
        }
    }
}

/// The same as flags and environment variables.
#[derive(Clone, Debug, Default, Args)]
pub struct RateLimitFlags {
    /// API calls per second that this node accepts from one user or role. 0 is no limit.
    #[arg(long, env = "WRIT_RATE_LIMITS_CALLER_CALLS_PER_S")]
    pub rate_limits_caller_calls_per_s: Option<u32>,
    /// API calls per second that this node accepts from one account, if another account has used
    /// the node in the last minute. 0 is no limit.
    #[arg(long, env = "WRIT_RATE_LIMITS_ACCOUNT_CALLS_PER_S")]
    pub rate_limits_account_calls_per_s: Option<u32>,
    /// Authorization checks per second that one user or role may request. 0 is no limit.
    #[arg(long, env = "WRIT_RATE_LIMITS_CALLER_CHECKS_PER_S")]
    pub rate_limits_caller_checks_per_s: Option<u32>,
    /// Requests per second from one client address, authenticated or not. 0 is no limit.
    #[arg(long, env = "WRIT_RATE_LIMITS_ADDRESS_REQUESTS_PER_S")]
    pub rate_limits_address_requests_per_s: Option<u32>,
    /// The seconds' worth of each rate that an idle client may use at once.
    #[arg(long, env = "WRIT_RATE_LIMITS_BURST_S")]
    pub rate_limits_burst_s: Option<u16>,
}

impl RateLimitSettings {
    pub(super) fn overlay(&mut self, flags: &RateLimitFlags) {
        for (rate, flag) in [
            (&mut self.caller_calls_per_s, flags.rate_limits_caller_calls_per_s),
            (&mut self.account_calls_per_s, flags.rate_limits_account_calls_per_s),
            (&mut self.caller_checks_per_s, flags.rate_limits_caller_checks_per_s),
            (&mut self.address_requests_per_s, flags.rate_limits_address_requests_per_s),
        ] {
            *rate = flag.unwrap_or(*rate);
        }
        self.burst_s = flags.rate_limits_burst_s.unwrap_or(self.burst_s);
    }
}
