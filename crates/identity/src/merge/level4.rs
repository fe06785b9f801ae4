//! The rules for revocations that [`super::revocations`] replaces from feature level 5.
//!
//! A node writes by them while its cluster is at level 4, and merges such transactions by them at
//! every level.
//!
//! **Invariants.** These files never change their results.

pub(super) mod locked_out;
mod repeat;
pub(crate) mod restated;
