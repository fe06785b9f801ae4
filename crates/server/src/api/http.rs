//! Routes the requests of the node's HTTP listener by path, after the per-address rate limit.

use std::{sync::Arc, time::Duration};

use aws_api::{ApiError, Service, protocol::json::Format};
use bytes::Bytes;
use futures_util::future::Either;
use http::{HeaderValue, Method, Request, Response, StatusCode, header, request::Parts};
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};

use super::{
    aws::{self, AwsHttp},
    checks::{self, ChecksHttp},
    console::Console,
    edge::{
        json_response::json_error,
        request::{IsRead, not_found},
    },
    gateways::{GatewaysHttp, Protocol},
    listener::{Client, Handler},
    operations::{OperationsHttp, Route},
    scim::ScimHttp,
    unfit,
};
use crate::{
    authn::rate_limits::RateLimits,
    engine::handle::Core,
    observability::{conventions::HttpRequest, traces},
    runtime::random,
    service::{
        Error,
        replies::{SHORT_BYTES_MAX, keeping},
    },
};

/// The time for which the node discards a refused request's body.
const DISCARD_WITHIN: Duration = Duration::from_secs(1);

/// The handlers that share the listener.
pub(crate) struct Routes {
    pub(crate) core: Core,
    pub(crate) rate_limits: Arc<RateLimits>,
    /// Answers every path that has no handler of its own.
    pub(crate) aws: Arc<AwsHttp>,
    pub(crate) console: Console,
    pub(crate) scim: ScimHttp,
    pub(crate) checks: ChecksHttp,
    pub(crate) operations: OperationsHttp,
    pub(crate) gateways: GatewaysHttp,
}

/// The routes of the Unix socket: checks and gateways. The socket has no TLS and hides its clients'
/// addresses, so it serves no other operation.
pub(crate) struct CheckRoutes(pub(crate) Arc<Routes>);

impl Handler for CheckRoutes {
    async fn handle(&self, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let path = request.uri().path();
        let is_check = path.starts_with(checks::PREFIX) && Route::at(path).is_none();
        if is_check || Protocol::at(path).is_some() {
            return self.0.handle(client, request).await;
        }
        json_error(&not_found("This socket serves only checks: see /v1/openapi.json"))
    }
}

impl Handler for Routes {
    fn handle(
        &self,
        client: Client,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Full<Bytes>>> + Send {
        let is_secure = client.secure;
        let serve = move |request| {
            unfit::serve(&self.core, request, move |request| self.route(client, request))
        };
        if traces::is_exported() {
            let traced = HttpRequest::new(&request, is_secure);
            return Either::Left(Box::pin(traced.serve(serve(request))));
        }
        Either::Right(serve(request))
    }
}

impl Routes {
    /// Answers within the limits on an address's requests and on an account's unread replies.
    async fn route(&self, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if let Err(throttled) = self.rate_limits.admit_address(client.address.ip()) {
            return Box::pin(refuse(request, &throttled.into(), &throttled.for_query_api())).await;
        }
        let (parts, body) = request.into_parts();
        let shape = Shape::of(&parts);
        let is_read = parts.method == Method::GET && !matches!(shape, Shape::Query(..))
            || is_decision(parts.uri.path());
        let response = self.answer(client.clone(), Request::from_parts(parts, body)).await;
        let bytes = usize::try_from(response.body().size_hint().lower()).unwrap_or(usize::MAX);
        let account = (bytes > SHORT_BYTES_MAX).then(|| client.account()).flatten();
        match account.map(|account| self.aws.dispatcher.replies.room(account, bytes)) {
            Some(Ok(room)) => {
                response.map(|body| keeping(body.into_inner().unwrap_or_default(), room).into())
            }
            Some(Err(error)) if is_read || response.extensions().get::<IsRead>().is_some() => {
                shape.refusal(&Error::throttled(error.clone()).api, &error)
            }
            Some(Err(_)) | None => response,
        }
    }

    // Each branch is boxed, so that a request allocates only the future that it needs.
    async fn answer(
        &self,
        client: Client,
        mut request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        if Console::serves(request.uri().path()) {
            request.extensions_mut().insert(client.clone());
            return Box::pin(self.console.handle(client, request)).await;
        }
        if is_browser_at_root(&request) {
            let mut response = Response::new(Full::default());
            *response.status_mut() = StatusCode::SEE_OTHER;
            response.headers_mut().insert(header::LOCATION, HeaderValue::from_static("/console/"));
            return response;
        }
        if ScimHttp::serves(request.uri().path()) {
            return Box::pin(self.scim.handle(client, request)).await;
        }
        if let Some(protocol) = Protocol::at(request.uri().path()) {
            return Box::pin(self.gateways.handle(protocol, client, request)).await;
        }
        if let Some(route) = Route::at(request.uri().path()) {
            return Box::pin(self.operations.handle(route, client, request)).await;
        }
        if request.uri().path().starts_with(checks::PREFIX) {
            return Box::pin(self.checks.handle(client, request)).await;
        }
        Box::pin(self.aws.handle(client, request)).await
    }
}

/// The form of the errors in a request's protocol.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Analyzer,
    Query(Service, Format),
    Json,
}

impl Shape {
    pub(super) fn of(parts: &Parts) -> Self {
        let path = parts.uri.path();
        if aws::analyzer::is_for_analyzer(path, &parts.headers) {
            Self::Analyzer
        } else if path == "/" || path.starts_with("/~") {
            let (service, format) = aws::throttled::protocol(parts);
            Self::Query(service, format)
        } else {
            Self::Json
        }
    }

    /// Encodes an error. The Query API gets `for_query`.
    pub(super) fn refusal(self, error: &ApiError, for_query: &ApiError) -> Response<Full<Bytes>> {
        match self {
            Self::Analyzer => aws::analyzer::refuse(error, &random::uuid()),
            Self::Query(service, format) => aws::throttled::refuse(service, format, for_query),
            Self::Json => json_error(error),
        }
    }
}

/// Refuses a request in a form that its client retries. The Query API gets `for_query`.
pub(super) async fn refuse(
    request: Request<Incoming>,
    error: &ApiError,
    for_query: &ApiError,
) -> Response<Full<Bytes>> {
    let (parts, mut body) = request.into_parts();
    // An unread body would reset the connection, and the client could miss the reply.
    let discard = async { while let Some(Ok(_)) = body.frame().await {} };
    let _ = Box::pin(tokio::time::timeout(DISCARD_WITHIN, discard)).await;
    refusal(&parts, error, for_query)
}

/// Encodes an error in the request's protocol.
pub fn refusal(parts: &Parts, error: &ApiError, for_query: &ApiError) -> Response<Full<Bytes>> {
    Shape::of(parts).refusal(error, for_query)
}

/// Returns true for the paths of checks, plans and gateways.
pub fn is_decision(path: &str) -> bool {
    matches!(path, "/v1/check" | "/v1/check/batch" | "/v1/authorize" | "/v1/plan")
        || path == "/v1/authenticate"
        || Protocol::at(path).is_some()
}

/// Returns true if a person opened the node's bare address. No API call looks like that.
fn is_browser_at_root(request: &Request<Incoming>) -> bool {
    let headers = request.headers();
    request.method() == Method::GET
        && request.uri().path_and_query().is_some_and(|target| target == "/")
        && !headers.contains_key(header::AUTHORIZATION)
        && headers.get(header::ACCEPT).is_some_and(|it| it.as_bytes().starts_with(b"text/html"))
}
