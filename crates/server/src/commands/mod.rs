//! The commands that run nodes or open a data directory: `writ server`, `writ dev` and `writ
//! recover`. Only this folder wires the others together.

pub mod dev;
pub mod health;
pub mod recover;
pub mod secret;
pub mod serve;
