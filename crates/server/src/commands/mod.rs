//! The commands that run nodes or open a data directory: `writ server`, `writ dev` and `writ
//! recover`. Only this folder wires the others together.

pub mod dev;
pub mod recover;
pub mod serve;
