//! Records when access keys and services were last used, and caches credential reports.
//!
//! **Invariants.** Recording usage never blocks a request.

pub mod credential_reports;
pub mod key_uses;
pub mod queue;
pub mod region;
pub mod service_uses;
