//! The replication protocol as a pure state machine. It chooses the transactions to send to each
//! peer, tracks each node's progress, and checks that nodes with equal version vectors have equal
//! states.
//!
//! A node subscribes at each writer to every origin except those it reaches directly.
//! In a full mesh, a transaction therefore travels to each node once. When a link fails, the other
//! writers relay that origin's transactions. Read replicas relay nothing.
//!
//! **Invariants.**
//! - A transaction is delivered ([`Effect::Apply`]) once, after all of its dependencies.
//! - Only durable transactions are sent, or reported as durable or visible.
//! - Each buffer that peers can fill is bounded: early and partial transactions, windows and waits.
//! - A wait returns `propagated` only if every node in its scope has reported that progress itself.
//!
//! **Must not know:** the meaning of transactions, frame encoding, sockets, clocks. The caller
//! passes the time as `now_ms`.
//!
//! Start reading at [`Replication`].

#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::string_slice))]

mod age;
mod agreement;
mod bootstrap;
mod cut_off;
mod early;
mod fleet;
mod fork;
mod frame;
mod freshness;
mod gap;
mod heartbeat;
mod incarnation;
mod kept;
mod lagging;
mod lapse;
mod lease;
mod log;
mod quiet;
mod receive;
mod relay;
mod repair;
mod replication;
mod roster;
mod scope;
mod sender;
mod settled;
mod slices;
mod stability;
mod stream;
mod stream_index;
mod transfers;
mod trust;
mod wait;
mod window;

pub use age::Obstacle;
pub use agreement::DigestState;
pub use bootstrap::{FETCH_BYTES, FETCHES_AHEAD_MAX, FETCHES_MAX};
pub use crdt::NodeId;
pub use early::{EARLY_BYTES_MAX, EARLY_ITEMS_MAX};
pub use fleet::FleetNews;
pub use frame::{
    AskKept, Compare, Digest, Fetch, Frame, Heartbeat, Hello, Item, Kept, Part, Piece, Prefix,
    Progress, Slice, Snapshot, Subscribe,
};
pub use freshness::{Echoes, Proof, Witnesses};
pub use heartbeat::{
    HEARTBEAT_ALONG_MS, HEARTBEAT_AWAITED_MS, HEARTBEAT_COALESCE_MS, HEARTBEAT_IDLE_MS,
};
pub use incarnation::{Incarnation, Incarnations};
pub use kept::{KEPT_BYTES_MAX, KEPT_PIECE_BYTES_MAX, Taken};
pub use lease::{Lease, Leases, Renewals};
pub use log::{RECENT_BYTES_MAX, RECENT_ITEMS_MAX};
pub use repair::Mended;
pub use replication::{Effect, PeerStatus, ReplayError, Replication};
pub use roster::{Member, MemberState, Role, Roster};
pub use scope::{SCOPE_NODES_MAX, Scope};
pub use sender::{
    BATCH_BYTES_MAX, BATCH_ITEMS_MAX, READ_BYTES_MAX, WINDOW_BATCHES_MAX, WINDOW_BYTES_MAX,
};
pub use stability::Stability;
pub use stream::SILENCE_MS_MAX;
pub use wait::{NodeWait, Outcome, Stage, WAITS_MAX, WaitRequest};

use crdt::{Dot, VersionVector};

/// Raises `vector` to cover all that `other` covers.
fn join(vector: &mut VersionVector, other: &VersionVector) {
    for (node, seq) in &other.dots {
        crdt::advance(vector, Dot::new(*node, *seq));
    }
}
