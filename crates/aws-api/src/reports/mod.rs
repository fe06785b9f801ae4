//! Requests and replies for reports on credentials and their use.

pub(crate) mod credential_report;
pub(crate) mod key_use;
pub(crate) mod last_accessed;
pub(crate) mod organization_access;
