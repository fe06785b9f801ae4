//! The recorded uses of credentials and services, and the AWS actions that report them.

pub mod api_key_use;
pub mod credential_report;
pub mod key_use;
pub mod last_accessed;
pub mod organization_access;
pub mod service_access;
