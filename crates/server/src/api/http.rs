//! Routes the requests of the node's HTTP listener by path.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;

use super::{
    aws::AwsHttp,
    checks::{self, ChecksHttp},
    console::Console,
    gateways::{GatewaysHttp, Protocol},
    listener::{Client, Handler},
};

/// The handlers that share the listener.
pub(crate) struct Routes {
    /// Answers every path that has no handler of its own.
    pub(crate) aws: AwsHttp,
    pub(crate) console: Console,
    pub(crate) checks: ChecksHttp,
    pub(crate) gateways: GatewaysHttp,
}

impl Handler for Routes {
    // Each branch is boxed, so that a request allocates only the future that it needs.
    async fn handle(&self, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if Console::serves(request.uri().path()) {
            return Box::pin(self.console.handle(client, request)).await;
        }
        if let Some(protocol) = Protocol::at(request.uri().path()) {
            return Box::pin(self.gateways.handle(protocol, client, request)).await;
        }
        if request.uri().path().starts_with(checks::PREFIX) {
            return Box::pin(self.checks.handle(client, request)).await;
        }
        Box::pin(self.aws.handle(client, request)).await
    }
}
