//! The `Cluster` service: status, accounts and membership.

use std::sync::Arc;

use rpc::v1::cluster_server::Cluster;
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::{
    crypto::server_certificate::ServerCertificate,
    service::{
        admin::{accounts, members},
        status,
    },
};

/// The service.
pub struct Clusters {
    guard: Arc<Guard>,
    /// The certificate of the AWS listener, for the node report.
    tls: Option<Arc<ServerCertificate>>,
}

impl Clusters {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>, tls: Option<Arc<ServerCertificate>>) -> Self {
        Self { guard, tls }
    }
}

#[tonic::async_trait]
impl Cluster for Clusters {
    async fn get_status(
        &self,
        request: Request<v1::GetStatusRequest>,
    ) -> Reply<v1::GetStatusReply> {
        serve(&self.guard, "GetStatus", request, |call, _| status::cluster(call)).await
    }

    async fn get_node_report(
        &self,
        request: Request<v1::GetNodeReportRequest>,
    ) -> Reply<v1::GetNodeReportReply> {
        serve(&self.guard, "GetNodeReport", request, |call, _| {
            status::node(call, self.tls.as_deref())
        })
        .await
    }

    async fn create_join_token(
        &self,
        request: Request<v1::CreateJoinTokenRequest>,
    ) -> Reply<v1::CreateJoinTokenReply> {
        serve(&self.guard, "CreateJoinToken", request, members::create_join_token).await
    }

    async fn create_account(
        &self,
        request: Request<v1::CreateAccountRequest>,
    ) -> Reply<v1::CreateAccountReply> {
        serve(&self.guard, "CreateAccount", request, accounts::create).await
    }

    async fn remove_node(
        &self,
        request: Request<v1::RemoveNodeRequest>,
    ) -> Reply<v1::RemoveNodeReply> {
        serve(&self.guard, "RemoveNode", request, members::remove_node).await
    }
}
