//! The `Grants` service, for `writ grant`.

use std::sync::Arc;

use rpc::v1::grants_server::{Grants, GrantsServer};
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::service::grants;

pub(super) struct GrantCalls {
    guard: Arc<Guard>,
}

pub(super) fn server(guard: Arc<Guard>) -> GrantsServer<GrantCalls> {
    GrantsServer::new(GrantCalls { guard })
}

#[tonic::async_trait]
impl Grants for GrantCalls {
    async fn create_grant(&self, request: Request<v1::GrantRequest>) -> Reply<v1::GrantReply> {
        serve(&self.guard, "CreateGrant", request, grants::create).await
    }

    async fn extend_grant(&self, request: Request<v1::GrantRequest>) -> Reply<v1::GrantReply> {
        serve(&self.guard, "ExtendGrant", request, grants::extend).await
    }

    async fn end_grant(&self, request: Request<v1::EndGrantRequest>) -> Reply<v1::GrantReply> {
        serve(&self.guard, "EndGrant", request, grants::end).await
    }

    async fn list_grants(
        &self,
        request: Request<v1::ListGrantsRequest>,
    ) -> Reply<v1::ListGrantsReply> {
        serve(&self.guard, "ListGrants", request, grants::list).await
    }
}
