//! The life of a member: activation after it joins, draining, removal and fencing.

pub mod activation;
pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod claim;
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
    /// Another process is this node.
    #[error(
        "this data directory is a copy: another process runs as node {0}, or has run since the \
         copy was made; start with an empty directory, or restart a read replica that has seeds"
    )]
    Copy(u32),
    /// A write to the data directory failed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The writing thread panicked.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}
