//! Communication between nodes: replication streams, the Raft control plane and membership.

pub(crate) mod archive;
pub(crate) mod backup;
pub mod bootstrap;
pub(crate) mod bucket;
pub(crate) mod certificates;
pub mod control;
pub mod discovery;
pub(crate) mod fleet;
pub(crate) mod freshness;
pub mod gc_barrier;
mod handle;
pub(crate) mod keys;
pub mod membership;
pub mod name_claims;
pub(crate) mod profile;
pub mod raft;
pub mod read_barrier;
pub(crate) mod rotation;
pub(crate) mod sightings;
pub mod streams;
pub mod writer_client;

pub use self::handle::{Cluster, member, raft_peers};
