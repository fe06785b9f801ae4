//! The commands that run nodes or open a data directory: `writ server`, `writ backup` and
//! `writ recover`. Only this folder wires the others together.

pub mod backup;
pub mod dev_support;
pub mod health;
pub mod history;
pub mod recover;
pub mod reload;
pub mod route;
pub mod secret;
pub mod serve;
