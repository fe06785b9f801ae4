//! The errors that the engine's modules share.

use node::TokenError;
use thiserror::Error;
use wire::snapshot::DecodeError;

/// The node does not answer any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this node is stopping")]
pub struct Stopping;

/// Why no snapshot was taken, or none can be started from.
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// The store says so.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// A whole snapshot that is of no use.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The log does not go on from it.
    #[error(transparent)]
    Replay(#[from] node::ReplayError),
    /// The state changed faster than it was copied.
    #[error("too much changed while the state was copied")]
    Overrun,
    /// The state that was copied is not the one that its digest tells of.
    #[error("the state in memory is damaged")]
    Memory,
    /// The periodic check found the new file damaged.
    #[error("the new snapshot was damaged and set aside")]
    SetAside,
    /// A bug.
    #[error("the copy failed: {0}")]
    Task(#[from] tokio::task::JoinError),
    /// The node is stopping.
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

/// Why a client is told nothing from this node's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NoAnswer {
    /// Its state may lack what waits have vouched for, or be wrong ([`node::Node::serves`]).
    #[error("this node is not serving: it is joining, under repair, outdated or removed")]
    NotServing,
    /// The process may be a copy of one that serves as this node.
    #[error("this node has rebooted or moved, and waits for the writers to record that")]
    Unrecorded,
    /// The cluster's upgrade has not reached the floor.
    #[error(transparent)]
    BelowFloor(#[from] node::BelowFloor),
    /// The node is past its staleness bound, or has no serving lease.
    #[error(transparent)]
    Stale(#[from] node::Stale),
    /// The node's disk or task makes no progress.
    #[error(transparent)]
    Stalled(#[from] super::vitals::Stall),
    /// The node does not answer any more.
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

/// Why a state that a token asks for is not there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotReached {
    /// The token is none.
    #[error(transparent)]
    Token(#[from] TokenError),
    /// The node has not got there in time.
    #[error("this node is {lag} transactions behind the requested state after {waited_ms} ms")]
    Behind {
        /// Transactions missing.
        lag: u64,
        /// How long it was waited for.
        waited_ms: u64,
    },
    /// The node does not answer any more.
    #[error(transparent)]
    Stopping(#[from] Stopping),
}
