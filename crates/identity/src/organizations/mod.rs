//! The organization, which holds all accounts of a cluster: service control policies (SCPs) and
//! central root access.

pub mod organization;
pub mod root_access;
pub mod scp;
