//! The merge rule of feature level 4 for repeated values.

pub(crate) mod restated;
