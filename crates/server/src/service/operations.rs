//! Writ's own operations. Each has one row in [`table::OPERATIONS`], from which the gRPC methods,
//! the routes under `/v1/`, `proto/openapi.json` and the reference page follow.
//!
//! **Invariants.** A listener calls [`Row::admit`] before it runs a row. No row that returns a
//! credential or a backup accepts an API key, so a leaked key cannot outlive its revocation.
//!
//! **Must not know:** HTTP, gRPC.

#[cfg(test)]
mod reference;
#[cfg(test)]
mod schemas;
mod table;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use identity::{Caller, credentials::api_key};
use model::Credential;
use wire::{Message, v1};

pub(crate) use self::table::OPERATIONS;
use super::{
    Call, Error,
    call::Guard,
    dispatch::Dispatcher,
    replies::{Layer, Read},
};
use crate::crypto::{kek::Keks, server_certificate::ServerCertificate};

/// The description of one operation.
pub(crate) struct Row {
    /// The gRPC service, without its package.
    pub(crate) service: &'static str,
    /// The gRPC method. It is also the metrics' `op`, and the end of the HTTP route.
    pub(crate) name: &'static str,
    pub(crate) effect: Effect,
    pub(crate) accepts: Accepts,
    pub(crate) serve: Serve,
    #[cfg(test)]
    description: reference::Description,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Read,
    Change,
}

/// The bearer credentials that an operation accepts. Each also accepts a SigV4 signature.
#[derive(Clone, Copy, PartialEq, Eq)]
#[expect(clippy::enum_variant_names, reason = "the table names the variants without their type")]
pub(crate) enum Accepts {
    AnyKey,
    /// Only an API key that was created for operations.
    OperationsKey,
    NoKey,
}

/// The way in which the listeners serve an operation.
#[derive(Clone, Copy)]
pub(crate) enum Serve {
    /// Both listeners call the function.
    Unary(Function),
    /// The HTTP listener calls the function. A gRPC handler streams the same reply in parts.
    Parts(Function),
    /// Each listener has a handler of its own. The limit on checks applies, not that on calls.
    Check,
    /// Each listener that serves the stream has a handler of its own.
    Stream,
}

/// Takes an encoded request and returns the encoded reply, so that the listeners compile once.
pub(crate) type Function =
    for<'a> fn(Call, &'a [u8], &'a Resources) -> BoxFuture<'a, Result<Vec<u8>, Error>>;

/// The parts of the node that only some operations need.
#[derive(Clone)]
pub(crate) struct Resources {
    pub(crate) dispatcher: Arc<Dispatcher>,
    /// `None` at a read replica.
    pub(crate) keks: Option<Arc<Keks>>,
    /// The certificate of the HTTP listener.
    pub(crate) tls: Option<Arc<ServerCertificate>>,
    pub(crate) controls: v1::NodeControls,
    pub(crate) process: Arc<super::status::Process>,
    /// The origin for links to the console.
    pub(crate) console_origin: String,
    pub(crate) sign_in_limits: identity::console::Limits,
}

impl Row {
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        OPERATIONS.iter().find(|row| row.name == name)
    }

    /// Whether `writ status` and `writ doctor` need this operation from every member.
    pub(crate) fn is_diagnosis(&self) -> bool {
        self.service == "Cluster" && self.effect == Effect::Read || self.name == "DescribeReplica"
    }

    /// Runs the row's function. A read that had a long reply first waits for its turn.
    pub(crate) async fn run(
        &self,
        function: Function,
        (call, request): (Call, &[u8]),
        resources: &Resources,
    ) -> Result<Vec<u8>, Error> {
        let account = call.requester.account().filter(|_| self.effect == Effect::Read);
        let Some(account) = account else { return function(call, request, resources).await };
        let (replies, read) =
            (&resources.dispatcher.replies, Read(account, Layer::Operation, self.name));
        let _turn = replies.turn(read).await.map_err(Error::throttled)?;
        function(call, request, resources).await.inspect(|reply| replies.built(read, reply.len()))
    }

    /// Refuses an API key that this operation does not accept.
    pub(crate) fn admit(&self, guard: &Guard, caller: &Caller) -> Result<(), Error> {
        if !matches!(caller.credential, Credential::ApiKey { .. }) {
            return Ok(());
        }
        let is_for_operations =
            |node: &node::Node| api_key::is_for_operations(node.identity(), caller);
        match self.accepts {
            Accepts::AnyKey => Ok(()),
            Accepts::OperationsKey if guard.cluster.core.peek(is_for_operations)? => Ok(()),
            Accepts::OperationsKey => Err(Error::unauthenticated(
                "this method does not accept an API key for checks: create one with \
                 `writ api-key create --operations`",
            )),
            Accepts::NoKey => Err(Error::unauthenticated(
                "this method does not accept an API key: sign the call with SigV4",
            )),
        }
    }
}

fn decode<M: Message + Default>(message: &str, bytes: &[u8]) -> Result<M, Error> {
    rpc::limits::check(message, bytes).map_err(Error::invalid)?;
    M::decode(bytes).map_err(Error::invalid)
}
