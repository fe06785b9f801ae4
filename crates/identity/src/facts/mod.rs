//! The facts that a transaction declares, and the footprint from which a command's facts come.
//!
//! **Invariants.** A stored fact never changes its text or its meaning.
//!
//! **Must not know:** the commands that declare a fact, or the merge's use of it.

pub(crate) mod fact;
pub(crate) mod footprint;
pub(crate) mod keys;
pub(crate) mod marker;
pub(crate) mod record;
