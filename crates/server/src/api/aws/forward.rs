//! Passes an AWS call to one writer, and runs it there. `strict` and `sts` choose the writer.

use std::time::Duration;

use bytes::Bytes;
use crdt::NodeId;
use http::{Response, request::Parts};
use http_body_util::{BodyExt as _, Full};
use identity::RequestContext;
use thiserror::Error as ThisError;
use tonic::{Code, Status, transport::Channel};
use tracing::Instrument as _;
use wire::v1;

use super::{AwsHttp, Received, check_head, read_form};
use crate::{
    api::edge::{forwarded, observation::Observation},
    cluster::Cluster,
    runtime::random,
    service::{Error, dispatch::Until},
};

/// Why a writer's reply is missing.
#[derive(Debug, ThisError)]
pub(super) enum NoReply {
    #[error("{0}")]
    NotRun(String),
    #[error("{0}")]
    MayHaveRun(String),
}

/// Runs at the node that the client called. It gives up once its stream to the writer ends.
pub(super) async fn ask<F>(
    cluster: &Cluster,
    writer: NodeId,
    limit: Duration,
    call: impl FnOnce(Channel) -> F,
) -> Result<Response<Full<Bytes>>, NoReply>
where
    F: Future<Output = Result<tonic::Response<v1::ConsoleResponse>, Status>>,
{
    let is_connected = move |node: &node::Node| node.connected_writers().contains(&writer);
    let mut channels = cluster.writers.active_channels(cluster).into_iter();
    let channel = channels.find(|((node, _), _)| *node == writer);
    let Some((_, channel)) = channel.filter(|_| cluster.core.peek(is_connected) == Ok(true)) else {
        return Err(NoReply::NotRun("this node has no connection to it".to_owned()));
    };
    let lost = |why: &str| NoReply::MayHaveRun(why.to_owned());
    let reply = tokio::select! {
        biased;
        reply = call(channel) => reply,
        _ = cluster.core.unless_closing(cluster.core.until(|node| !is_connected(node))) => {
            return Err(lost("the connection ended"));
        }
        () = tokio::time::sleep(limit) => return Err(lost("it does not answer")),
    };
    let refusals = [Code::FailedPrecondition, Code::PermissionDenied, Code::Unauthenticated];
    let v1::ConsoleResponse { status, headers, body } = match reply {
        Ok(reply) => reply.into_inner(),
        Err(status) if refusals.contains(&status.code()) => {
            return Err(NoReply::NotRun(status.message().to_owned()));
        }
        Err(status) => return Err(lost(status.message())),
    };
    let head = Response::builder().status(u16::try_from(status).unwrap_or_default());
    let head = headers.into_iter().fold(head, |head, one| head.header(one.name, one.value));
    head.body(Full::from(body)).map_err(|_| lost("its reply is malformed"))
}

impl<'a> Received<'a> {
    /// Reads a request that another node passed on.
    pub(super) fn forwarded(
        parts: &'a Parts,
        context: RequestContext,
        body: &'a [u8],
    ) -> Result<Self, Error> {
        let (until, signer) = check_head(parts, None)?;
        let form = read_form(parts, body).map_err(|(_, error)| error)?;
        Ok(Self {
            parts,
            context,
            body,
            until,
            signer,
            form,
            forwarder: None,
            announced: None,
            client: None,
        })
    }
}

impl AwsHttp {
    /// Runs a call without the waits of its prefix, at a copy of a node that has no peers.
    pub(crate) async fn run_without_waits(
        &self,
        request: v1::ConsoleRequest,
    ) -> Result<v1::ConsoleResponse, Error> {
        let (parts, context, body) = forwarded::decode(request)?;
        let received = Received::forwarded(&parts, context, &body)?;
        Ok(self.run_forwarded(Received { until: Until::default(), ..received }, ()).await)
    }

    /// Runs at the writer. It keeps `held` until the call ends.
    pub(super) async fn run_forwarded(
        &self,
        received: Received<'_>,
        held: impl Send + 'static,
    ) -> v1::ConsoleResponse {
        let (parts, request_id) = (received.parts, random::uuid());
        let observation = Observation::aws(&request_id, &parts.headers);
        let answer = self.run(received, &request_id, held).instrument(observation.span()).await;
        let (head, body) = self.respond(answer, request_id, observation).into_parts();
        let Ok(body) = body.collect().await;
        v1::ConsoleResponse {
            status: head.status.as_u16().into(),
            headers: forwarded::encode_headers(&head.headers),
            body: body.to_bytes().into(),
        }
    }
}
