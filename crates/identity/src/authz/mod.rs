//! Authorization: collects a principal's policies and has the `policy` crate evaluate them, for
//! Writ's own API, for checks and for simulations.

pub(crate) mod access;
pub mod authorization_message;
pub(crate) mod authorize;
pub(crate) mod authorizer;
pub(crate) mod check;
pub(crate) mod compiled;
pub(crate) mod effective;
pub(crate) mod node_keys;
pub(crate) mod principal;
pub(crate) mod privileged;
pub(crate) mod profile;
pub(crate) mod profile_cache;
pub mod question;
mod session_keys;
pub mod simulate;
pub(crate) mod summary;
pub mod ways_in;
