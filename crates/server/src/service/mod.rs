//! Executes IAM and STS calls for every protocol, so that no listener can skip authorization or the
//! audit trail.

pub(crate) mod directory;
pub mod dispatch;
pub mod sign_in;
