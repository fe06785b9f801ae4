//! What Raft carries, and what it is told about the machine that applies it.
//!
//! **Invariants.** A command prints only its length, because the first one holds keys.
//!
//! **Must not know:** what a command says.

use std::fmt;

use openraft::{impls::leader_id_adv, type_config::alias};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A node's id as openraft wants it.
pub(crate) type RaftId = u64;
pub(crate) type Raft<M> = openraft::Raft<TypeConfig, super::machine::Machine<M>>;
pub(crate) type RaftMetrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type Membership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type Snapshot = alias::SnapshotOf<TypeConfig, Vec<u8>>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

openraft::declare_raft_types!(
    /// openraft's types, as Writ uses them.
    pub(crate) TypeConfig:
        D = Command,
        R = Reply,
        NodeId = RaftId,
        Node = RaftNode,
);

/// Returns the id of the entry that `leader` wrote at `index` in `term`.
pub(crate) fn log_id(term: u64, leader: RaftId, index: u64) -> LogId {
    LogId::new(leader_id_adv::LeaderId { term, node_id: leader }, index)
}

/// An encoded `ControlCommand`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command(pub(crate) Vec<u8>);

/// An encoded `ControlReply`; empty for what is no command.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reply(pub(crate) Vec<u8>);

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Command({} bytes)", self.0.len())
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Reply({} bytes)", self.0.len())
    }
}

/// A member as Raft's configuration keeps it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RaftNode {
    /// `host:port` of its gRPC listener when it was added.
    pub(crate) address: String,
}

/// A state that is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a control plane's state that does not decode")]
pub struct Malformed;

/// A node that Raft's configuration should have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub node: u32,
    /// `host:port` of its gRPC listener.
    pub address: String,
}

/// How a node takes part in Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftRole {
    /// Votes, if there is room among the voters.
    Voter,
    /// A read replica. It only proposes commands.
    Learner,
}

/// The control plane's rules: a deterministic machine that commands are applied to.
pub trait ControlMachine: Clone + Send + Sync + 'static {
    /// Applies an encoded `ControlCommand` and answers with an encoded `ControlReply`. Equal
    /// states and commands must give equal states and replies, on every node and version.
    fn apply(&mut self, command: &[u8]) -> Vec<u8>;
    /// The whole state.
    fn snapshot(&self) -> Vec<u8>;
    /// Takes a state that [`ControlMachine::snapshot`] gave.
    ///
    /// # Errors
    /// When it is none; the machine is then as it was.
    fn restore(&mut self, state: &[u8]) -> Result<(), Malformed>;
    /// The writers that Raft's configuration should have. Empty before the cluster is initialized.
    fn members(&self) -> Vec<Member>;

    /// Returns the address of one of [`Self::members`]. Each Raft request looks it up.
    fn address(&self, node: u32) -> Option<String> {
        self.members().into_iter().find(|member| member.node == node).map(|member| member.address)
    }

    /// Whether `node` is a read replica. Raft's configuration in the data of an earlier release
    /// lists the replicas, until a leader has taken them out.
    fn is_replica(&self, node: u32) -> bool;
}
