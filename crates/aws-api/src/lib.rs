//! The AWS Query protocol without the network: verifies SigV4, parses a form into a command, and
//! renders the reply. The folders for actions have the same names as in the `identity` crate.
//!
//! **Invariants.** Every function depends on its arguments only: it does no IO, reads no clock and
//! draws no random bytes. Bad input gets AWS's error code and text, never a panic. Secrets and
//! signatures appear in no error and no `Debug` output.
//!
//! **Must not know:** tokio, sockets, HTTP libraries, replication, storage.
#![deny(clippy::indexing_slicing, clippy::string_slice)]

pub mod analyzer;
pub mod audit;
mod authz;
mod call;
#[cfg(test)]
mod compatibility;
mod credentials;
pub mod error;
mod iam;
mod organizations;
pub mod protocol;
mod refusal;
mod reports;
mod service;
pub mod sigv4;
mod sts;
mod unsupported;

pub use call::{Call, Federated, action, parse, render, render_json};
pub use credentials::instance::InstanceProof;
pub use error::{ApiError, Fault};
pub use refusal::error_of;
pub use service::Service;
pub use sts::federation::is_unsigned;
