//! Passes STS calls from a read replica to a writer, because only writers hold the keys.
//!
//! **Invariants.** The writer authenticates the client, and takes no other call this way. The
//! replica asks one writer at a time, because an MFA code works once. It returns a session only
//! once it has the state that issued the session.

use std::{sync::Arc, time::Duration};

use aws_api::{ApiError, Service, protocol::form::Form};
use bytes::Bytes;
use crdt::NodeId;
use http::Response;
use http_body_util::Full;
use node::Node;
use rpc::{shares::Share, v1::sts_client::StsClient};
use tokio::time::timeout;
use wire::{transaction::encode_vector, v1};

use super::{AwsHttp, Received, TOKEN, UNSIGNED_BYTES_MAX, forward::ask, strict};
use crate::{
    api::edge::forwarded::{self, AwsHandler},
    audit::record::Forwarder,
    cluster::{
        Cluster,
        writer_client::{Writer, first_success},
    },
    service::{
        Error,
        dispatch::{Announced, REACH_WITHIN, Until},
    },
};

/// The STS actions that need no key.
const LOCAL_ACTIONS: [&str; 2] = ["GetCallerIdentity", "GetAccessKeyInfo"];
/// The time that a writer has to show that it runs.
const PROBE_WITHIN: Duration = Duration::from_secs(2);
/// Longer than a fetch of an identity provider's keys.
const ANSWER_WITHIN: Duration = Duration::from_secs(15);

pub(super) fn needs_writer(form: &Form) -> bool {
    matches!(form.service(), Ok(Service::Sts))
        && aws_api::action(Service::Sts, form).is_some_and(|name| !LOCAL_ACTIONS.contains(&name))
}

/// Runs at the replica.
pub(super) async fn forward(
    cluster: &Cluster,
    Received { parts, context, body, until, .. }: &Received<'_>,
) -> Result<Response<Full<Bytes>>, Error> {
    if body.len() > UNSIGNED_BYTES_MAX {
        let error = ApiError::invalid_input(format!(
            "The body is over the limit of {UNSIGNED_BYTES_MAX} bytes for STS at a read replica"
        ));
        return Err(ApiError { code: "RequestEntityTooLarge", status: 413, ..error }.into());
    }
    let core = &cluster.core;
    let seen =
        core.peek(|node| core.check_serving(node).map(|()| encode_vector(node.vector())))??;
    let request = Some(forwarded::encode(parts, context, body));
    let request = v1::ForwardStsRequest { request, seen: Some(seen) };
    let limit = if *until == Until::default() { ANSWER_WITHIN } else { strict::ANSWER_WITHIN };
    let response = ask_in_turn(cluster, &request, limit).await?;
    let token = response.headers().get(TOKEN).and_then(|token| token.to_str().ok());
    if let Some(token) = token.filter(|_| response.status().is_success()) {
        core.reached(token, REACH_WITHIN).await.map_err(Error::unavailable)?;
    }
    Ok(response)
}

/// Returns the first response that is no 5xx, or else the last 5xx. A repeat is safe: nobody gets
/// the session of a lost reply.
async fn ask_in_turn(
    cluster: &Cluster,
    request: &v1::ForwardStsRequest,
    limit: Duration,
) -> Result<Response<Full<Bytes>>, Error> {
    let connected = cluster.core.peek(Node::connected_writers)?;
    let mut writers: Vec<Writer> =
        cluster.writers.active_channels(cluster).into_iter().map(|(writer, _)| writer).collect();
    writers.retain(|(node, _)| connected.contains(node));
    let mut failed = None;
    let mut message = "this read replica needs a writer for the call, and none answers".to_owned();
    while let Some(writer) = first_live(cluster, &writers).await {
        writers.retain(|(node, _)| *node != writer);
        let call = |channel| async { StsClient::new(channel).forward(request.clone()).await };
        match ask(cluster, writer, limit, call).await {
            Ok(response) if response.status().is_server_error() => failed = Some(response),
            Ok(response) => return Ok(response),
            Err(failure) => message += &format!("; node {writer}: {failure}"),
        }
    }
    failed.ok_or_else(|| Error::unavailable(message))
}

/// Returns the first writer that answers a probe. Unlike the call, a probe may go to several.
async fn first_live(cluster: &Cluster, writers: &[Writer]) -> Option<NodeId> {
    let mut probes = Vec::new();
    for writer in writers {
        probes.push(async move {
            let probe = cluster.writers.ask_one(cluster, writer, |mut peer| async move {
                peer.latest(v1::LatestRequest {}).await
            });
            probe.await.map(|_| writer.0)
        });
    }
    timeout(PROBE_WITHIN, first_success(probes)).await.ok()?.ok()
}

/// Runs at the writer.
#[tonic::async_trait]
impl AwsHandler for AwsHttp {
    async fn serve_strict(
        &self,
        request: v1::ConsoleRequest,
        announced: Option<Arc<Announced>>,
    ) -> Result<v1::ConsoleResponse, Error> {
        self.sequence(request, announced).await
    }

    async fn serve_sts(
        &self,
        request: v1::ConsoleRequest,
        forwarder: Forwarder,
        share: Share<NodeId>,
    ) -> Result<v1::ConsoleResponse, Error> {
        let (parts, context, body) = forwarded::decode(request)?;
        let received = Received::forwarded(&parts, context, &body)?;
        if !needs_writer(&received.form) {
            return Err(Error::invalid("a replica may forward only the STS calls that need a key"));
        }
        let cluster = &self.dispatcher.guard.cluster;
        if strict::is_strict(parts.uri.path()) && strict::other_sequencer(cluster)?.is_some() {
            return Err(strict::not_the_sequencer());
        }
        Ok(self.run_forwarded(Received { forwarder: Some(forwarder), ..received }, share).await)
    }
}
