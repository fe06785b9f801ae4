//! The life of a member: activation after it joins, draining, removal and fencing.

pub mod activation;
pub mod drain;
pub mod fence;
pub mod peer_reported;
pub mod removal;

use crate::engine::data_dir::DataDirError;

/// The node could not save a change of its membership in its data directory.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// The write failed.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The writing thread panicked.
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}
