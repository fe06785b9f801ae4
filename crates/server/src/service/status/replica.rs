//! `DescribeReplica`: a read replica's status and report, through a writer.
//!
//! **Invariants.** The reply names the replica that the writer has verified, not the one that the
//! replica claims to be.

use crdt::NodeId;
use node::Role;
use rpc::v1::membership_client::MembershipClient;
use tokio::time::timeout;
use wire::v1::{
    self, DescribeReplicaReply, DescribeReplicaRequest, GetNodeReportRequest, GetStatusReply,
};

use super::{GET_STATUS, Process, authorize, node_and_process, view};
use crate::{
    crypto::server_certificate::ServerCertificate,
    service::{Error, call::Call},
};

const REPLY_BYTES_MAX: usize = 1 << 20;

pub(crate) async fn describe(
    call: Call,
    node: u32,
    tls: Option<&ServerCertificate>,
    process: &Process,
) -> Result<DescribeReplicaReply, Error> {
    authorize(&call, &GET_STATUS).await?;
    let cluster = call.guard.cluster.clone();
    let rules = cluster.rules();
    let is_it = |it: &&node::RosterEntry| it.node == NodeId(node) && it.role == Role::Replica;
    let Some(entry) = rules.0.present().find(is_it) else {
        return Err(Error::not_found(format!("this node knows no read replica {node}")));
    };
    if node == cluster.local.node {
        let report = node_and_process(call, GetNodeReportRequest::default(), tls, process).await?;
        return Ok(DescribeReplicaReply {
            status: Some(own_view(view(&cluster)?)),
            report: Some(report),
        });
    }
    let ask = async {
        let client = MembershipClient::new(cluster.connect(entry).await?);
        let mut client = client.max_decoding_message_size(REPLY_BYTES_MAX);
        let reply = client.describe_replica(DescribeReplicaRequest { node }).await;
        reply.map_err(|status| status.code().description().to_owned())
    };
    let reply = timeout(2 * cluster.call_timeout_for(entry.node), ask).await;
    let reply = reply.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    let failed = |why| Error::unavailable(format!("read replica {node} does not answer: {why}"));
    let mut reply = reply.map_err(failed)?.into_inner();
    reply.status = reply.status.map(|it| own_view(GetStatusReply { node, ..it }));
    reply.report.iter_mut().for_each(|report| report.node = node);
    Ok(reply)
}

/// Drops the other replicas, of which a replica has no current news without a survey.
fn own_view(mut status: GetStatusReply) -> GetStatusReply {
    let own = status.node;
    let is_kept = |it: &v1::RosterEntry| it.node == own || it.role() == v1::Role::Writer;
    status.nodes.retain(|member| member.entry.as_ref().is_some_and(is_kept));
    status.lagging.clear();
    GetStatusReply { omits_replicas: true, ..status }
}
