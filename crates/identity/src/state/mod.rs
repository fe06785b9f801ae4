//! The replicated state, its fields and its indexes.
//!
//! **Invariants.** Indexes are derived from the state and never replicated. `field` lists every
//! field and says how it reads while it has conflicting values.

pub(crate) mod changes;
pub(crate) mod conflict;
pub(crate) mod entity;
pub(crate) mod field;
pub(crate) mod index;
pub(crate) mod names;
pub(crate) mod quota;
pub(crate) mod read;
pub(crate) mod small_set;
