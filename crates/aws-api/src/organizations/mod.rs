//! Requests and replies of AWS Organizations and of central root access.

pub(crate) mod organization;
pub(crate) mod root_access;
