//! The `ServiceCatalog` service, for `writ service`.

use std::sync::Arc;

use rpc::v1::service_catalog_server::{ServiceCatalog, ServiceCatalogServer};
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::service::catalog;

pub(super) struct CatalogCalls {
    guard: Arc<Guard>,
}

pub(super) fn server(guard: Arc<Guard>) -> ServiceCatalogServer<CatalogCalls> {
    ServiceCatalogServer::new(CatalogCalls { guard })
}

#[tonic::async_trait]
impl ServiceCatalog for CatalogCalls {
    async fn put_service(
        &self,
        request: Request<v1::PutServiceRequest>,
    ) -> Reply<v1::ChangeServiceReply> {
        serve(&self.guard, "PutService", request, catalog::put).await
    }

    async fn delete_service(
        &self,
        request: Request<v1::ServiceRequest>,
    ) -> Reply<v1::ChangeServiceReply> {
        serve(&self.guard, "DeleteService", request, catalog::delete).await
    }

    async fn get_service(
        &self,
        request: Request<v1::ServiceRequest>,
    ) -> Reply<v1::GetServiceReply> {
        serve(&self.guard, "GetService", request, catalog::get).await
    }

    async fn list_services(
        &self,
        request: Request<v1::ListServicesRequest>,
    ) -> Reply<v1::ListServicesReply> {
        serve(&self.guard, "ListServices", request, |call, _| catalog::list(call)).await
    }
}
