//! The log and the snapshots, on real files.

mod killed;
mod snapshot;
mod store;
