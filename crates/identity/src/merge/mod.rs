//! The results of concurrent writes: conflicts, name claims, exceeded limits and doubted
//! transactions. A transaction is *doubted* if its authorization raced with a change to its
//! author's permissions.
//!
//! **Invariants.** No merge widens access.

pub(crate) mod answers;
pub(crate) mod copies;
pub(crate) mod creation;
pub(crate) mod doubt;
pub(crate) mod inbox;
pub(crate) mod missed;
pub(crate) mod name_claims;
pub(crate) mod over_limit;
pub(crate) mod reencrypted;
pub(crate) mod revocations;
pub(crate) mod seal;
pub(crate) mod tracing;
pub(crate) mod view;
