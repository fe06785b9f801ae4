//! The parts of `server` that exist for `writ dev`, or that only the crate `dev-cluster` imports.
//!
//! A node of `writ dev` takes [`orders`] on a local [`socket`]. `writ dev run` evaluates calls at
//! copies of a node, which a [`Copier`] makes. The endpoints of both read a request as a node does.
//!
//! **Must not know:** the processes, the directory and the reports of a development cluster.

pub mod orders;
pub mod socket;
pub(super) mod switch;

use std::sync::Arc;

use tokio::net::TcpListener;

pub use super::{
    health::ask as ask_readiness,
    history::parse_account,
    serve::copy::{Copier, Failure, NodeCopy},
};
use crate::{
    api::listener::{Handler, Limits, Transport, serve_port},
    observability::metrics::Count,
    runtime::shutdown::Stop,
};
pub use crate::{
    api::{
        aws::{REQUEST_ID, read_form, strict::is_strict},
        edge::{
            forwarded::encode as encode_request,
            request::{as_signed, body_error, request_context, signable_headers},
        },
        http::{is_decision, refusal},
    },
    engine::gate::Faults,
    service::call::detached,
};

/// Serves plain HTTP with a node's default limits, until shutdown.
pub async fn serve_http(port: Arc<TcpListener>, handler: Arc<impl Handler>, stop: Stop) {
    let (plain, limits) = (Transport::default(), Limits::default());
    serve_port(plain, port, handler, limits, Count::default(), stop).await;
}
