//! The gRPC services that clients and joining nodes call.
//!
//! **Invariants.** Every call has a verified signature, an API key or a member's certificate.
//! `Join`, `Discover` and `Renew` take a token or a proof instead. A client's call goes to
//! `service` or `authz`, which authorize it.
//!
//! **Must not know:** how calls are signed.

mod audit_trail;
mod authorization;
mod backup;
mod certificates;
mod changes;
mod compliance;
mod credentials;
pub(crate) mod discovery;
mod downloads;
mod events;
mod ext_authz;
mod forwarded;
mod health;
mod in_time;
mod join;
mod listener;
pub(crate) mod membership;
mod operations;
mod peer;
mod plans;
pub(crate) mod router;
mod sequencer;
mod streams;
mod sts;
mod unfit;
mod unread;

use std::sync::Arc;

use identity::{Caller, RequestContext};
use node::NodeState;
use rpc::{peer::fingerprint, sigv4::AuthenticatedBy};
use tonic::{Code, Request, Response, Status};
use tracing::Instrument as _;

pub use self::{
    authorization::Authorizations,
    join::Joins,
    listener::{ADDRESS_CONNECTIONS_MAX, CONNECTIONS_MAX, incoming, of_somebody},
    peer::Peers,
};
use super::edge::observation::Observation;
pub use crate::service::call::Guard;
use crate::{
    authz::check::Requester,
    service::{Call, Error, error::Kind},
};

type Reply<T> = Result<Response<T>, Status>;

/// Serves a call that `operations` does not take, such as a stream.
async fn serve<M, T, F>(
    guard: &Arc<Guard>,
    op: &'static str,
    request: Request<M>,
    operation: impl FnOnce(Call, M) -> F,
) -> Reply<T>
where
    F: Future<Output = Result<T, Error>>,
{
    counted(guard, op, async {
        let call = Call::new(guard, requester(guard, &request)?);
        Ok(operation(call, request.into_inner()).await?)
    })
    .await
}

/// Runs a call inside its span, and counts it.
async fn counted<T>(
    guard: &Guard,
    op: &'static str,
    call: impl Future<Output = Result<T, Status>>,
) -> Reply<T> {
    let observation = Observation::grpc(op);
    let result = call.instrument(observation.span()).await;
    let code = code_name(result.as_ref().map_or_else(Status::code, |_| Code::Ok));
    observation.finish(guard.cluster.core.metrics(), code);
    result.map(Response::new)
}

/// Returns the sender of a client's call. It refuses the certificates of other nodes.
fn requester<T>(guard: &Guard, request: &Request<T>) -> Result<Requester, Status> {
    if let Some(AuthenticatedBy((caller, region))) =
        request.extensions().get::<AuthenticatedBy<(Caller, String)>>()
    {
        // `writ dev run` does not see gRPC's calls, so it cannot tell when one polls.
        guard.cluster.core.gate().get().inspect(|gate| gate.start_timing());
        let client = request.extensions().get::<rpc::peer::Client>();
        let peer = || request.remote_addr().map(|address| address.ip().to_canonical());
        let proxy_ip = client.filter(|client| client.is_proxy).map(|client| client.address);
        let address = client.map(|client| client.address).or_else(peer);
        let context = RequestContext {
            source_ip: address.filter(|_| proxy_ip.is_none()),
            proxy_ip,
            secure_transport: client.is_none_or(|client| client.secure),
            region: region.clone(),
            ..RequestContext::default()
        };
        return Ok(Requester::Caller(Box::new(caller.clone()), context));
    }
    let fingerprint =
        fingerprint(request).ok_or_else(|| Status::unauthenticated("sign the call with SigV4"))?;
    let member = guard.cluster.member(&fingerprint).map_err(status)?;
    // A stolen replica must not be worth a cluster: only a writer's certificate stands for an
    // operator.
    let own = member.filter(|entry| {
        entry.node.0 == guard.cluster.local.node
            && entry.role == node::Role::Writer
            && entry.state != NodeState::Removed
    });
    own.map(|_| Requester::Own).ok_or_else(|| {
        Status::permission_denied("this call takes this writer's own certificate only")
    })
}

/// The refusal of a field over its limit.
fn too_long(field: &str, bytes_max: usize) -> String {
    format!("`{field}` is over its limit of {bytes_max} bytes")
}

/// Encodes any cause that `service` can classify.
fn status(cause: impl Into<Error>) -> Status {
    cause.into().into()
}

impl From<Error> for Status {
    fn from(Error { kind, api }: Error) -> Self {
        let code = match kind {
            Kind::Invalid => Code::InvalidArgument,
            Kind::Unauthenticated => Code::Unauthenticated,
            Kind::Denied => Code::PermissionDenied,
            Kind::NotFound => Code::NotFound,
            Kind::AlreadyExists => Code::AlreadyExists,
            Kind::Precondition => Code::FailedPrecondition,
            Kind::OutOfRange => Code::OutOfRange,
            Kind::Throttled => Code::ResourceExhausted,
            Kind::Unavailable => Code::Unavailable,
            Kind::Internal => Code::Internal,
        };
        Self::new(code, api.message)
    }
}

fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "ok",
        Code::Cancelled => "cancelled",
        Code::Unknown => "unknown",
        Code::InvalidArgument => "invalid_argument",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::NotFound => "not_found",
        Code::AlreadyExists => "already_exists",
        Code::PermissionDenied => "permission_denied",
        Code::ResourceExhausted => "resource_exhausted",
        Code::FailedPrecondition => "failed_precondition",
        Code::Aborted => "aborted",
        Code::OutOfRange => "out_of_range",
        Code::Unimplemented => "unimplemented",
        Code::Internal => "internal",
        Code::Unavailable => "unavailable",
        Code::DataLoss => "data_loss",
        Code::Unauthenticated => "unauthenticated",
    }
}
