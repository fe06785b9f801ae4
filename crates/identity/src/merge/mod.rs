//! The results of concurrent writes: conflicts, name claims, exceeded limits and doubted
//! transactions. A transaction is *doubted* if its authorization raced with a change to its
//! author's permissions.
//!
//! **Invariants.** No merge widens access.

pub mod conflict;
mod copies;
pub(crate) mod creation;
pub(crate) mod doubt;
pub(crate) mod earlier_levels;
pub(crate) mod fact;
pub(crate) mod footprint;
pub(crate) mod marker;
pub(crate) mod missed;
pub(crate) mod name_claims;
pub(crate) mod names;
pub(crate) mod over_limit;
pub(crate) mod preconditions;
pub(crate) mod record;
pub(crate) mod reencrypted;
pub(crate) mod reliance;
pub(crate) mod revocations;
