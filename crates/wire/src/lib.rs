//! Writ's own network and disk formats.
//!
//! `v1` holds the messages that prost generates from `/proto/writ/v1`. [`transaction`] converts
//! transactions, [`snapshot`] the replicated state, and [`repair`] repair chunks. `secret` redacts
//! the messages that carry secrets.
//!
//! **Invariants.** A transaction is encoded once, at its origin. prost drops unknown fields, so
//! re-encoding would erase a newer node's restrictions. Decoders accept every released version.
//! Malformed input returns an error and never panics.
//!
//! **Must not know:** the meaning of values, callers, storage.

#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::string_slice))]

mod call;
mod profile;
pub mod repair;
mod secret;
pub mod snapshot;
pub mod transaction;

/// Version 1 of the messages.
#[expect(missing_docs, reason = "generated; see /proto/writ/v1")]
#[expect(clippy::large_enum_variant, reason = "generated; a message is short-lived")]
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/writ.v1.rs"));
}

pub use call::{Call, Calls};
pub use profile::{DEFAULT_LEASE_MS, default_profile};
pub use prost::Message;
