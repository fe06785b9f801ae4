//! A node as a pure state machine that turns inputs into effects, and the control plane's rules.
//!
//! **Invariants.** This crate uses no clock, IO or randomness: they arrive in an [`Input`]. The
//! effects of one input keep their order. Only durable data leaves the node: the server holds a
//! reply until its log sequence number (lsn) is on disk, and frames carry only durable data.
//!
//! **Must not know:** sockets, disks, Raft, AWS's wire format.
//!
//! Start reading at [`Node::handle`].

#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::string_slice))]

mod checkpoint;
pub mod control;
mod control_input;
mod durable;
mod duties;
pub mod feed;
mod floor;
mod frame;
mod freshness;
mod history;
mod incarnation;
mod input;
mod joining;
mod kept;
mod names;
mod node;
mod peers;
mod position;
mod repair;
mod roster;
mod scope;
mod snapshot;
mod standing;
mod start;
mod status;
pub mod token;
mod unshared;

pub use control::{ControlState, NodeState, Role, RosterEntry};
pub use duties::Duties;
pub use floor::BelowFloor;
pub use frame::Received;
pub use freshness::{FreshnessLimits, Stale};
#[doc(hidden)]
pub use history::History;
pub use incarnation::{Claim, INCARNATION_LEVEL};
pub use input::{Answer, Effect, Execute, Fence, Input, Refusal, WriterAddress};
pub use joining::Joining;
pub use node::Node;
pub use replication::Incarnation;
pub use replication::{
    DigestState, NodeWait, Obstacle, Outcome as WaitOutcome, Piece, Scope, Snapshot, Stage,
};
pub use scope::{ScopeError, parse_scope};
pub use snapshot::Frozen;
pub use start::{Loaded, ReplayError};
pub use status::NodeStatus;
pub use token::{TokenError, Tokens};
