//! The operations behind every protocol. Each runs through `call`, so no listener can skip
//! authorization or the audit trail.
//!
//! **Must not know:** HTTP, gRPC statuses, pages.

pub(crate) mod access;
pub(crate) mod access_requests;
pub(crate) mod admin;
pub(crate) mod analysis;
pub(crate) mod analyzer;
pub(crate) mod api_keys;
pub(crate) mod call;
pub(crate) mod catalog;
pub(crate) mod changes;
pub(crate) mod compliance;
pub(crate) mod conflicts;
pub(crate) mod directory;
pub mod dispatch;
pub(crate) mod downloads;
pub(crate) mod error;
pub(crate) mod grants;
pub(crate) mod history;
pub(crate) mod iam;
pub(crate) mod instances;
pub(crate) mod offboarding;
pub(crate) mod operations;
pub(crate) mod overview;
pub(crate) mod reads;
pub(crate) mod replies;
pub mod sign_in;
pub(crate) mod status;
pub(crate) mod trail;
pub(crate) mod transfer;
pub(crate) mod undelete;
mod waiting;
pub(crate) mod waits;

pub(crate) use self::{call::Call, error::Error};
