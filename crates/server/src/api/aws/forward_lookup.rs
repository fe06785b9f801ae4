//! Passes `LookupEvents` from a read replica to a writer, because only writers may search other
//! nodes' trails.
//!
//! **Invariants.** The writer takes the caller from the client's signature, never from the replica.

use std::{sync::Arc, time::Duration};

use aws_api::{ApiError, audit::trail::Call, sigv4::SignedRequest};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http::request::Parts;
use identity::RequestContext;
use rpc::v1::{audit_trail_client::AuditTrailClient, peer_client::PeerClient};
use tokio::time::timeout;
use wire::v1;

use super::{
    TARGET, text,
    trail::{self, Found},
};
use crate::{
    api::edge::{
        callers::Callers,
        forwarded::{self, ForwardedHandler},
        request::{as_signed, signable_headers},
    },
    audit::lookup::ANSWER_WITHIN,
    cluster::Cluster,
    runtime::random,
    service::Error,
};

/// The time that the writers have to show that they serve.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Runs at the replica. Returns `None` if no writer answers.
pub(super) async fn forward(
    cluster: &Cluster,
    parts: &Parts,
    context: &RequestContext,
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
    let request = forwarded::encode(parts, context, body);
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
pub(crate) struct ForwardedLookups(pub(crate) Arc<Callers>);

#[tonic::async_trait]
impl ForwardedHandler for ForwardedLookups {
    async fn serve_forwarded(
        &self,
        request: v1::ConsoleRequest,
    ) -> Result<v1::ConsoleResponse, Error> {
        let request_id = random::uuid();
        let found = async {
            let (parts, context, body) = forwarded::decode(request)?;
            let signed = signed_lookup(&parts, &body)?;
            let read = Call::of_cloudtrail(text(&parts, TARGET).unwrap_or_default(), &body);
            trail::answer(&self.0, &signed, context, read, &request_id).await
        };
        Ok(found.await.unwrap_or_else(|error| Found::json_error(&error)).into_message(request_id))
    }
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
