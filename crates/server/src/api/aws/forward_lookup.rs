//! Passes `LookupEvents` from a read replica to a writer, because only writers may search other
//! nodes' trails.
//!
//! **Invariants.** The writer takes the caller from the client's signature, never from the replica.

use std::time::Duration;

use aws_api::{ApiError, audit::trail::Call, sigv4::SignedRequest};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::request::Parts;
use identity::RequestContext;
use rpc::v1::{audit_trail_client::AuditTrailClient, peer_client::PeerClient};
use tokio::time::timeout;
use wire::v1;

use super::{
    TARGET, as_signed, signable_headers, text,
    trail::{Found, Reader},
    user_agent,
};
use crate::{
    api::listener::Client, audit::lookup::ANSWER_WITHIN, authn::sigv4::Authenticator,
    cluster::Cluster, runtime::random,
};

/// The time that the writers have to show that they serve.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Runs at the replica. Returns `None` if no writer answers.
pub(super) async fn forward(
    cluster: &Cluster,
    client: &Client,
    parts: &Parts,
    body: &[u8],
) -> Option<Found> {
    let mut probes = FuturesUnordered::new();
    for (_, channel) in cluster.writers.active_channels(cluster) {
        probes.push(async move {
            let mut peer = PeerClient::new(channel.clone());
            let serves = timeout(PROBE_WITHIN, peer.members(v1::MembersRequest {})).await;
            matches!(serves, Ok(Ok(_))).then_some(channel)
        });
    }
    let headers = signable_headers(parts).into_iter();
    let request = v1::ConsoleRequest {
        method: parts.method.to_string(),
        target: parts.uri.to_string(),
        headers: headers.map(|(name, value)| v1::ConsoleHeader { name, value }).collect(),
        body: body.to_vec(),
        source_ip: client.address.ip().to_string(),
        secure: client.secure,
    };
    let first_answer = async {
        loop {
            let Some(channel) = probes.next().await? else { continue };
            let mut writer =
                AuditTrailClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
            if let Ok(reply) = writer.forward_lookup(request.clone()).await {
                return Found::from_message(reply.into_inner());
            }
        }
    };
    timeout(PROBE_WITHIN + 2 * ANSWER_WITHIN, first_answer).await.ok()?
}

/// Runs at the writer.
pub(crate) async fn serve(
    reader: &Reader<'_>,
    authenticator: &Authenticator,
    request: v1::ConsoleRequest,
) -> v1::ConsoleResponse {
    let v1::ConsoleRequest { method, target, headers, body, source_ip, secure } = request;
    let mut head = http::Request::builder().method(method.as_str()).uri(target);
    for header in headers {
        head = head.header(header.name, header.value);
    }
    let request_id = random::uuid();
    let found = async {
        let malformed = |_| ApiError::invalid_input("The HTTP request is malformed");
        let (parts, ()) = head.body(()).map_err(malformed)?.into_parts();
        let signed = signed_lookup(&parts, &body)?;
        let caller = authenticator.authenticate(&signed).await?;
        authenticator.rate_limits.admit_call(&caller)?;
        let context = RequestContext {
            source_ip: source_ip.parse().ok(),
            secure_transport: secure,
            region: signed.scope().region.to_owned(),
            user_agent: user_agent(&parts),
        };
        let call = Call::of_cloudtrail(text(&parts, TARGET).unwrap_or_default(), &body);
        reader.answer(&caller, &context, call, &request_id).await
    };
    found.await.unwrap_or_else(|error| Found::json_error(&error)).into_message(request_id)
}

pub(super) fn is_lookup(parts: &Parts) -> bool {
    parts.method == http::Method::POST
        && text(parts, TARGET).is_some_and(|target| target.ends_with(".LookupEvents"))
}

fn signed_lookup(parts: &Parts, body: &[u8]) -> Result<SignedRequest, ApiError> {
    let headers = signable_headers(parts);
    let request = aws_api::sigv4::HttpRequest { body, ..as_signed(parts, &headers) };
    let signed = SignedRequest::parse(&request, &["cloudtrail"])?;
    // Otherwise a replica could turn another signed CloudTrail call into a lookup.
    if !is_lookup(parts) || !signed.signed_headers().any(|name| name == TARGET) {
        return Err(ApiError::invalid_input("X-Amz-Target must be signed and name LookupEvents"));
    }
    Ok(signed)
}
