//! Reports on credentials and their use: the credential report, last-used times and last-accessed
//! services.

pub mod access_review;
pub mod compliance;
pub mod user_identity;
