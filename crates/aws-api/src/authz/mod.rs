//! Requests and replies of the policy simulator.

pub(crate) mod simulate;
