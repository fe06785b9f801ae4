//! `Sequencer`: the calls through `/~strict/` that other writers pass to this one.
//!
//! **Invariants.** Only a writer may state a client's address. Every error status means that the
//! call did not run.

use std::sync::Arc;

use crdt::NodeId;
use rpc::v1::{sequencer_client::SequencerClient, sequencer_server::Sequencer};
use tokio::time::timeout;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, peer::member};
use crate::{
    api::edge::forwarded::AwsHandler, cluster::read_barrier, service::dispatch::Announced,
};

pub(super) struct SequencerCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) aws: Arc<dyn AwsHandler>,
}

impl SequencerCalls {
    fn writer<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let caller = member(&self.guard, request)?;
        if caller.role != node::Role::Writer {
            return Err(Status::permission_denied("only writers may forward a strict call"));
        }
        Ok(caller.node)
    }

    async fn serve(
        &self,
        request: v1::ConsoleRequest,
        announced: Option<Arc<Announced>>,
    ) -> Result<v1::ConsoleResponse, Status> {
        let served = self.aws.serve_strict(request, announced).await;
        served.map_err(|error| Status::failed_precondition(error.api.message))
    }

    /// Keeps a writer's report, and returns its ticket.
    fn keep(&self, writer: NodeId, report: v1::ReportRequest) -> Result<v1::Ticket, Status> {
        let cluster = &self.guard.cluster;
        let is_known = |it: &v1::Ticket| cluster.rules().0.node(NodeId(it.node)).is_some();
        let Some((ticket, latest)) = report.ticket.filter(is_known).zip(report.latest) else {
            return Err(Status::failed_precondition("the report has no ticket of a member"));
        };
        cluster.read_barrier.reports.add(writer, ticket, latest);
        Ok(ticket)
    }
}

#[tonic::async_trait]
impl Sequencer for SequencerCalls {
    async fn forward(&self, request: Request<v1::ConsoleRequest>) -> Reply<v1::ConsoleResponse> {
        counted(&self.guard, "ForwardStrict", async {
            self.writer(&request)?;
            self.serve(request.into_inner(), None).await
        })
        .await
    }

    async fn forward_announced(
        &self,
        request: Request<v1::AnnouncedCall>,
    ) -> Reply<v1::AnnouncedReply> {
        counted(&self.guard, "ForwardStrict", async {
            let writer = self.writer(&request)?;
            let v1::AnnouncedCall { request, report } = request.into_inner();
            let announced = Announced::new(self.keep(writer, report.unwrap_or_default())?);
            let response = self.serve(request.unwrap_or_default(), Some(announced.clone())).await?;
            Ok(v1::AnnouncedReply { response: Some(response), needs_wait: announced.needs_wait() })
        })
        .await
    }

    async fn announce(&self, request: Request<v1::AnnounceRequest>) -> Reply<v1::AnnounceReply> {
        counted(&self.guard, "AnnounceStrict", async {
            self.writer(&request)?;
            let (cluster, v1::AnnounceRequest { ticket, sequencer }) =
                (&self.guard.cluster, request.into_inner());
            let latest = cluster.core.peek(read_barrier::latest).ok().and_then(Result::ok);
            let mut channels = cluster.writers.active_channels(cluster).into_iter();
            let channel = channels.find(|((node, _), _)| node.0 == sequencer);
            let Some((_, channel)) = channel.filter(|_| latest.is_some()) else {
                return Err(Status::unavailable("this writer cannot report to that sequencer"));
            };
            let report = v1::ReportRequest { ticket, latest };
            let sent = async move { SequencerClient::new(channel).report(report).await };
            tokio::spawn(timeout(cluster.control.call_timeout(), sent));
            Ok(v1::AnnounceReply {})
        })
        .await
    }

    async fn report(&self, request: Request<v1::ReportRequest>) -> Reply<v1::ReportReply> {
        counted(&self.guard, "ReportStrict", async {
            self.keep(self.writer(&request)?, request.into_inner())?;
            Ok(v1::ReportReply {})
        })
        .await
    }
}
