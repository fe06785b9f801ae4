//! Records when access keys and services were last used, caches credential reports, and logs
//! the decisions of checks.
//!
//! **Invariants.** Recording usage never blocks a request.

pub mod credential_reports;
pub mod decision_log;
pub mod key_uses;
pub mod queue;
pub mod region;
pub mod service_uses;
