//! Requests that arrive over gRPC for another protocol: the HTTP requests that a read replica
//! forwards to a writer, and Envoy's checks. `commands/serve` gives the gRPC listener the handlers.

use std::sync::Arc;

use crdt::NodeId;
use gateways::proxy::{ProxiedRequest, Reply};
use http::{HeaderMap, request::Parts};
use identity::RequestContext;
use rpc::shares::Share;
use wire::v1;

use super::request::context;
use crate::{
    audit::record::Forwarder,
    authz::check::{Refusal, Requester},
    service::{Error, dispatch::Announced},
};

/// Serves an HTTP request that a read replica forwarded.
#[tonic::async_trait]
pub(crate) trait ForwardedHandler: Send + Sync {
    async fn serve_forwarded(
        &self,
        request: v1::ConsoleRequest,
    ) -> Result<v1::ConsoleResponse, Error>;
}

/// Serves the AWS calls that other nodes forward: writers' strict calls, and replicas' STS calls.
#[tonic::async_trait]
pub(crate) trait AwsHandler: Send + Sync {
    /// Runs at the sequencer. An error means that the call did not run.
    async fn serve_strict(
        &self,
        request: v1::ConsoleRequest,
        announced: Option<Arc<Announced>>,
    ) -> Result<v1::ConsoleResponse, Error>;

    /// Keeps `share` until the call ends. An error means that the call did not run.
    async fn serve_sts(
        &self,
        request: v1::ConsoleRequest,
        forwarder: Forwarder,
        share: Share<NodeId>,
    ) -> Result<v1::ConsoleResponse, Error>;
}

/// Decides the request of a reverse proxy's client.
#[tonic::async_trait]
pub(crate) trait ProxyHandler: Send + Sync {
    /// Returns the reply for the client. An error concerns the gateway or the node.
    async fn decide(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<Reply, Refusal>;
}

/// Encodes a request, so that another node can answer it.
pub fn encode(head: &Parts, context: &RequestContext, body: &[u8]) -> v1::ConsoleRequest {
    v1::ConsoleRequest {
        method: head.method.to_string(),
        target: head.uri.to_string(),
        headers: encode_headers(&head.headers),
        body: body.to_vec(),
        source_ip: context.source_ip.map(|ip| ip.to_string()).unwrap_or_default(),
        proxy_ip: context.proxy_ip.map(|ip| ip.to_string()).unwrap_or_default(),
        secure: context.secure_transport,
    }
}

/// Removes a replica's claims about its client, which must not satisfy a policy condition.
pub(crate) fn drop_client_claims(request: &mut v1::ConsoleRequest) {
    (request.source_ip, request.proxy_ip, request.secure) = Default::default();
}

/// Runs at the writer. The context has no region.
pub(crate) fn decode(
    request: v1::ConsoleRequest,
) -> Result<(Parts, RequestContext, Vec<u8>), Error> {
    let v1::ConsoleRequest { method, target, headers, body, source_ip, proxy_ip, secure } = request;
    let head = http::Request::builder().method(method.as_str()).uri(target);
    let head = headers.into_iter().fold(head, |it, one| it.header(one.name, one.value)).body(());
    let (head, ()) =
        head.map_err(|_| Error::invalid("the HTTP request is malformed"))?.into_parts();
    let context = context(source_ip.parse().ok(), secure, &head.headers);
    let context = RequestContext { proxy_ip: proxy_ip.parse().ok(), ..context };
    Ok((head, context, body))
}

pub(crate) fn encode_headers(headers: &HeaderMap) -> Vec<v1::ConsoleHeader> {
    let headers = headers.iter().map(|(name, value)| (name.to_string(), value.as_bytes().to_vec()));
    headers.map(|(name, value)| v1::ConsoleHeader { name, value }).collect()
}
