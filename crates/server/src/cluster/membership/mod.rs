//! The life of a member: activation after it joins, draining, removal and fencing.

pub mod activation;
pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod departure;
pub mod drain;
pub mod fence;
pub mod lease;
pub(crate) mod location;
pub mod peer_reported;
pub mod removal;
pub mod replacement;
pub(crate) mod unshared;

use crate::engine::data_dir::DataDirError;

/// The reason that a membership task ends the process.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// This node was removed.
    #[error("this node was removed")]
    Removed,
    /// A write to the data directory failed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The writing thread panicked.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}
