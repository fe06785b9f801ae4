//! Passes a call through `/~strict/` to the sequencer, and serves it there.
//!
//! **Invariants.** The sequencer takes the caller from the client's signature. A write that may
//! have run never gets a 5xx, because SDKs would repeat it.

use std::{sync::Arc, time::Duration};

use aws_api::{ApiError, Call, Fault, Service};
use crdt::NodeId;
use rpc::v1::sequencer_client::SequencerClient;
use tokio::time::timeout;
use wire::v1;

use super::{
    AwsHttp, Received, Served, TOKEN_HEADER, fenced_header,
    forward::{NoReply, ask},
};
use crate::{
    api::edge::forwarded,
    cluster::{Cluster, read_barrier},
    config::Role,
    service::{
        Error,
        dispatch::{Announced, Answer, finish_wait},
    },
};

/// The action under which the forwarding node counts the call.
const FORWARD: &str = "ForwardStrict";
/// Longer than all waits of one call at the sequencer together.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(50);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Returns true if the path has the prefix `/~strict/`.
pub fn is_strict(path: &str) -> bool {
    path.split('/').any(|part| part == "~strict")
}

/// Returns the sequencer, unless this node runs the call itself. A read replica does, because no
/// writer trusts it to state the client's address. It refuses writes as usual.
pub(super) fn other_sequencer(cluster: &Cluster) -> Result<Option<NodeId>, ApiError> {
    let first = |node: &node::Node| node.other_writers().iter().map(|entry| entry.node).min();
    let first = cluster.core.peek(first).map_err(Error::from)?;
    Ok(first.filter(|first| cluster.local.role == Role::Writer && first.0 < cluster.local.node))
}

impl AwsHttp {
    /// Runs at the node that the client called. Returns the sequencer's response.
    pub(super) async fn forward_strict(
        &self,
        sequencer: NodeId,
        Received { parts, context, body, form, .. }: &Received<'_>,
        request_id: &str,
    ) -> Result<Served, ApiError> {
        let cluster = &self.dispatcher.guard.cluster;
        let (request, report) =
            (forwarded::encode(parts, context, body), announce(cluster, sequencer));
        let mut needs_wait = false;
        let call = |channel| async {
            let mut client =
                SequencerClient::new(channel).max_decoding_message_size(RESPONSE_BYTES_MAX);
            if report.is_none() {
                return client.forward(request).await;
            }
            let call = v1::AnnouncedCall { request: Some(request), report };
            let reply = client.forward_announced(call).await?;
            needs_wait = reply.get_ref().needs_wait;
            Ok(reply.map(|reply| reply.response.unwrap_or_default()))
        };
        let service = form.service().unwrap_or(Service::Iam);
        let is_write = || matches!(aws_api::parse(service, form), Ok(Call::Command(_)));
        let response = ask(cluster, sequencer, ANSWER_WITHIN, call).await;
        let mut response = response.map_err(|why| no_reply(why, sequencer, is_write()))?;
        if needs_wait && response.status().is_success() {
            let token = response.headers().get(&TOKEN_HEADER).and_then(|it| it.to_str().ok());
            let token = token.unwrap_or_default().to_owned();
            match finish_wait(cluster, &token, is_write()).await {
                Ok(fenced) => {
                    if let Some((name, ids)) = fenced_header(&fenced)
                        && let Ok(ids) = ids.try_into()
                    {
                        response.headers_mut().insert(name, ids);
                    }
                }
                Err(error) => {
                    let answer = self.refuse(parts, (service, error), request_id).await;
                    return Ok(Served::Here(Answer { token, action: FORWARD, ..answer }));
                }
            }
        }
        Ok(Served::Elsewhere(FORWARD, response))
    }

    /// Runs at the sequencer.
    pub(super) async fn sequence(
        &self,
        request: v1::ConsoleRequest,
        announced: Option<Arc<Announced>>,
    ) -> Result<v1::ConsoleResponse, Error> {
        let (parts, context, body) = forwarded::decode(request)?;
        let guard = &self.dispatcher.guard;
        guard.check_writer()?;
        if !is_strict(parts.uri.path()) || other_sequencer(&guard.cluster)?.is_some() {
            return Err(not_the_sequencer());
        }
        let received = Received::forwarded(&parts, context, &body)?;
        Ok(self.run_forwarded(Received { announced, ..received }, ()).await)
    }
}

/// Makes the third writers report to the sequencer, and returns this node's own report. Returns
/// `None` if a report may not arrive, or if this node may not hear every writer's progress.
fn announce(cluster: &Cluster, sequencer: NodeId) -> Option<v1::ReportRequest> {
    let ticket = Some(cluster.read_barrier.reports.draw(cluster.local.node));
    let latest = cluster.core.peek(|node| {
        let hears_all = node.other_writers().iter().all(|it| node.is_connected(it.node));
        read_barrier::latest(node).ok().filter(|_| hears_all)
    });
    let latest = Some(latest.ok()??);
    let (channels, limit) =
        (cluster.writers.active_channels(cluster), cluster.control.call_timeout());
    for (_, channel) in channels.into_iter().filter(|((node, _), _)| *node != sequencer) {
        let request = v1::AnnounceRequest { ticket, sequencer: sequencer.0 };
        // Without the report, the sequencer asks that writer itself.
        tokio::spawn(timeout(limit, async move {
            SequencerClient::new(channel).announce(request).await
        }));
    }
    Some(v1::ReportRequest { ticket, latest })
}

fn no_reply(failure: NoReply, sequencer: NodeId, is_write: bool) -> ApiError {
    let node = format!("node {sequencer}, which runs the calls through /~strict/");
    match failure {
        NoReply::MayHaveRun(why) if is_write => ApiError {
            code: "OutcomeUnknown",
            status: 409,
            fault: Fault::Sender,
            message: format!("The change may have been made: there is no reply from {node}: {why}"),
            encoded_message: None,
        },
        NoReply::NotRun(_) | NoReply::MayHaveRun(_) => {
            ApiError::service_unavailable(format!("cannot ask {node}: {failure}"))
        }
    }
}

pub(super) fn not_the_sequencer() -> Error {
    Error::precondition("it is not the sequencer of this call")
}
