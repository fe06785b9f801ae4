//! Process basics: clocks, randomness, panic detection, shutdown and task supervision.

pub mod clock;
pub mod core_dumps;
pub mod descriptors;
pub(crate) mod opaque;
pub mod panics;
pub mod random;
pub mod shutdown;
pub mod supervisor;
pub(crate) mod token_buckets;
