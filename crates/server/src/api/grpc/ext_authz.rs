//! Envoy's `ext_authz` service. Its messages have no proto file here, so tonic generates no server.
//!
//! A refused client is a normal reply. A stale node or a refused gateway is a gRPC error, for which
//! Envoy answers with its `status_on_error`.

use std::{
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
};

use gateways::proxy::envoy::{CheckRequest, CheckResponse, SERVICE_NAME};
use tonic::{
    Request, Response, Status,
    body::Body,
    codegen::BoxFuture,
    server::{Grpc, NamedService},
};
use tonic_prost::ProstCodec;
use tower::{Service, service_fn};

use super::{Guard, counted, requester};
use crate::api::edge::forwarded::ProxyHandler;

#[derive(Clone)]
pub(super) struct ExtAuthz {
    pub(super) guard: Arc<Guard>,
    pub(super) proxies: Arc<dyn ProxyHandler>,
}

impl ExtAuthz {
    async fn check(
        self,
        mut request: Request<CheckRequest>,
    ) -> Result<Response<CheckResponse>, Status> {
        // Envoy names one of its own addresses in `x-forwarded-for`, and is itself the caller.
        if let Some(client) = request.extensions_mut().get_mut::<rpc::peer::Client>() {
            client.is_proxy = false;
        }
        counted(&self.guard, "ExtAuthz", async {
            let gateway = requester(&self.guard, &request)?;
            let parsed = request.into_inner().parse();
            let (service, request) =
                parsed.map_err(|field| Status::invalid_argument(field.to_string()))?;
            Ok(self.proxies.decide(&gateway, &service, request).await?.into())
        })
        .await
    }
}

impl NamedService for ExtAuthz {
    const NAME: &str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for ExtAuthz {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let service = self.clone();
        let check = service_fn(move |request| service.clone().check(request));
        Box::pin(async move {
            if !request.uri().path().ends_with("/Check") {
                return Ok(Status::unimplemented("the only method is Check").into_http());
            }
            Ok(Grpc::new(ProstCodec::default()).unary(check, request).await)
        })
    }
}
