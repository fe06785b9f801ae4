//! The listeners, one module per protocol. A listener decodes a request, calls `service` or
//! `authz`, and encodes the reply. `edge` holds the steps that they share.

pub mod aws;
pub(crate) mod checks;
pub mod console;
pub(crate) mod edge;
pub(crate) mod gateways;
pub mod grpc;
pub(crate) mod http;
pub mod listener;
pub(crate) mod operations;
pub mod ops;
pub(crate) mod scim;
pub(crate) mod unfit;
