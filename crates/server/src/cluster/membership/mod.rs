//! The life of a member: activation after it joins, draining, removal and fencing.

pub mod activation;
pub mod drain;
pub mod fence;
pub mod peer_reported;
pub mod removal;
