//! The messages between `writ dev`, its nodes and its subcommands.

use std::{collections::BTreeSet, io, path::Path, time::Duration};

use crdt::{Dot, NodeId, VersionVector};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Faults, socket};

/// The environment variable in which `writ dev` gives a node its [`Settings`], as JSON.
pub const VARIABLE: &str = "WRIT_DEV_SWITCH";
pub(super) const EXCHANGE_WITHIN: Duration = Duration::from_secs(10);
pub(super) const REACH_WITHIN: Duration = Duration::from_secs(60);

/// The settings with which a node of `writ dev` starts.
#[derive(Deserialize, Serialize)]
pub struct Settings {
    /// The faults that are in force before the node opens a stream.
    pub faults: Faults,
    /// If true, the kernel kills the node when its parent ends.
    pub dies_with_parent: bool,
}

/// An order from `writ dev` to a node.
#[derive(Deserialize, Serialize)]
pub enum Order {
    /// Every node gets it, because each controls only the links that it dials.
    Apply(Faults),
    /// Ends the lag of these transactions.
    Expedite(Vector),
    /// Also waits until they are visible.
    Reach(Vector),
    /// Lets an endless lag run out for the transactions so far.
    StartTiming,
    /// Waits until Raft has brought this account.
    AwaitAccount(u64),
    /// Waits until a static replica has ended the lease with which it joined.
    AwaitStatic,
    /// Returns the node's [`Vector`].
    Position,
    /// Returns a [`NodeState`].
    State,
    /// Returns the next durable records of the log.
    Log {
        /// The position of the first record.
        from_lsn: u64,
    },
    /// Returns the error code that an encoded AWS call would get, without making the call.
    Try(Vec<u8>),
}

/// The reply to [`Order::State`].
#[derive(Deserialize, Serialize)]
pub struct NodeState {
    /// The transactions that the node has applied.
    pub vector: Vector,
    /// The encoded control state.
    pub control: Vec<u8>,
    /// The transactions for which a client has waited, and those whose lag has run out.
    pub passed: Option<[Vector; 2]>,
}

/// An order to `writ dev`. A subcommand gets its result as text and as JSON. A node gets none.
#[derive(Deserialize, Serialize)]
pub enum ClusterOrder {
    /// A subcommand changes the cluster.
    Change(Change),
    /// A subcommand asks for the stale answers so far, of one account or all.
    Report(Option<String>),
    /// A node's wait needs these transactions at the nodes with these ids.
    Expedite(BTreeSet<u32>, Vector),
    /// A node's wait needs all transactions so far at every node.
    StartTiming,
    /// A subcommand names the calls that follow.
    Mark(String),
}

/// A change to a running cluster. A number is a node's place in the cluster.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub enum Change {
    /// Cuts a node off from the others.
    Cut(u32),
    /// Ends every cut.
    Heal,
    /// Stops the replication of transactions.
    Hold,
    /// Ends the hold.
    Release,
    /// Kills a node's process.
    Kill(u32),
    /// Suspends a node's process.
    Pause(u32),
    /// Starts a killed node, or resumes a paused one.
    Start(u32),
    /// Creates another account.
    NewAccount,
}

/// A version vector in an order or a reply.
#[derive(Clone, Deserialize, Serialize)]
pub struct Vector(Vec<(u32, u64)>);

impl From<&VersionVector> for Vector {
    fn from(vector: &VersionVector) -> Self {
        Self(vector.iter().map(|dot| (dot.actor.0, dot.counter)).collect())
    }
}

impl From<Vector> for VersionVector {
    fn from(Vector(dots): Vector) -> Self {
        dots.into_iter().map(|(node, seq)| Dot::new(NodeId(node), seq)).collect()
    }
}

/// Sends an order to the node in `node_dir`. Returns `None` if the node does not listen.
pub async fn ask<T: DeserializeOwned>(node_dir: &Path, order: &Order) -> io::Result<Option<T>> {
    let waits = matches!(order, Order::Reach(_) | Order::AwaitStatic);
    let wait = if waits { REACH_WITHIN } else { Duration::ZERO };
    socket::ask(node_dir, order, wait + EXCHANGE_WITHIN).await
}
