//! Runs the pure [`node::Node`]: the task that owns it, its data directory and its snapshots.
//!
//! **Invariants.** One task changes the node. Other tasks read it or send it inputs through
//! [`handle::Core`].

pub mod data_dir;
mod error;
pub(crate) mod feed;
pub(crate) mod gate;
pub mod handle;
pub(crate) mod huge_pages;
pub(crate) mod last_contact;
pub(crate) mod lineage;
pub(crate) mod positions;
pub mod scrub;
pub mod snapshots;
pub(crate) mod starts;
pub(crate) mod vitals;
pub(crate) mod watchdog;
