//! The gRPC services and clients of `/proto`, TLS between nodes, and caller authentication.
//!
//! This crate generates only the services; the messages are in `wire`. [`tls`] configures
//! connections and [`client`] opens them. [`peer`] reads a node's identity from its certificate.
//! [`sigv4`] signs and verifies client calls. [`shares`] and [`bodies`] limit the resources that
//! clients can use, on this and the node's other listeners. [`json`] has the messages' JSON form,
//! and [`limits`] the limits of their lists.
//!
//! **Invariants.** There is no plaintext port. A server is verified against the cluster's CA before
//! a byte is sent to it. Every message and every buffered body is bounded.
//!
//! **Must not know:** the meaning of calls, authorization, cluster membership.

pub mod arrivals;
pub mod bodies;
pub mod client;
pub mod codec;
pub mod json;
pub mod limits;
pub mod node_tls;
mod own_certificate;
pub mod peer;
pub mod shares;
pub mod sigv4;
pub mod tls;

/// Version 1 of the services.
#[expect(
    clippy::allow_attributes,
    clippy::allow_attributes_without_reason,
    clippy::too_many_lines,
    reason = "generated; see /proto/writ/v1"
)]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/writ.v1.rs"));
}

/// The encoded `FileDescriptorSet` of [`v1`], for server reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The most checks in one batch.
pub const CHECKS_MAX: usize = 1000;

/// The most entities in one `ImportEntities` call.
pub const IMPORT_ENTITIES_MAX: usize = 128;

/// The longest message that is accepted, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 4 << 20;
