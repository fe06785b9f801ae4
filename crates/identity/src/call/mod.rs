//! A call's authority and result: its writes, its reply, and the facts that its caller relied on.
//!
//! **Invariants.** A call only returns writes. It changes no state.

pub(crate) mod actions;
pub(crate) mod decisions;
pub(crate) mod outcome;
pub(crate) mod preconditions;
pub(crate) mod query;
pub(crate) mod reliance;
pub(crate) mod rules;
pub(crate) mod writes;
