//! Describes requests as OpenTelemetry's semantic conventions for HTTP and RPC demand.
//!
//! A listener puts the request's facts into the OpenTelemetry context. The handler's span takes
//! them from there, so they never appear in a log line.
//!
//! **Invariants.** No attribute holds text that the client chose: a path may name a user.

use std::sync::{Arc, Mutex, PoisonError};

use http::{Method, Request, Response};
use opentelemetry::{
    Context, KeyValue,
    context::FutureExt as _,
    trace::{SpanKind, Status},
};
use opentelemetry_sdk::trace::SpanData;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

use super::collector::Setting;

/// The attribute that keeps a request's protocol, which is also its span's default name.
const API: &str = "writ.api";
const HTTP_METHOD: &str = "http.request.method";
const HTTP_ROUTE: &str = "http.route";
const RPC_METHOD: &str = "rpc.method";
const RPC_SYSTEM: &str = "rpc.system.name";
/// Stands for a method that the node does not know.
const OTHER: &str = "_OTHER";

/// The gRPC codes that count as a fault of the server.
const GRPC_ERRORS: [&str; 6] =
    ["UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"];

/// The way in which a handler matched a request's path.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// The whole path is one of the handler's constants.
    Whole,
    /// Its first two segments are.
    Prefix,
    Template(&'static str),
    Unmatched,
}

/// An HTTP request whose span waits for the reply's status.
pub(crate) struct HttpRequest {
    method: Method,
    scheme: &'static str,
    path: String,
    span: Mutex<Option<Span>>,
}

impl HttpRequest {
    pub(crate) fn new<B>(request: &Request<B>, is_secure: bool) -> Self {
        let (method, path) = (request.method().clone(), request.uri().path().to_owned());
        let scheme = if is_secure { "https" } else { "http" };
        Self { method, scheme, path, span: Mutex::default() }
    }

    /// Runs the request's handler, and adds the reply's status to the span that it opened.
    pub(crate) async fn serve<B>(self, handler: impl Future<Output = Response<B>>) -> Response<B> {
        let request = Arc::new(self);
        let response = handler.with_context(Context::new().with_value(Arc::clone(&request))).await;
        let span = request.span.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(span) = span {
            let status = response.status();
            span.set_attribute("http.response.status_code", i64::from(status.as_u16()));
            if status.is_server_error() {
                fail(&span, status.as_str());
            }
        }
        response
    }

    fn describe(&self, span: &Span, route: Route) {
        let is_known = matches!(
            self.method.as_str(),
            "CONNECT" | "DELETE" | "GET" | "HEAD" | "OPTIONS" | "PATCH" | "POST" | "PUT" | "TRACE"
        );
        let method = if is_known { self.method.as_str() } else { OTHER };
        span.set_attribute(HTTP_METHOD, method.to_owned());
        span.set_attribute("url.scheme", self.scheme);
        let route = match route {
            Route::Whole => Some(self.path.clone()),
            Route::Prefix => Some(match self.path.match_indices('/').nth(2) {
                Some((end, _)) => format!("{}/*", self.path.split_at(end).0),
                None => self.path.clone(),
            }),
            Route::Template(template) => Some(template.to_owned()),
            Route::Unmatched => (self.path == "/").then(|| self.path.clone()),
        };
        if let Some(route) = route {
            if route == self.path {
                span.set_attribute("url.path", route.clone());
            }
            span.set_attribute(HTTP_ROUTE, route);
        }
        *self.span.lock().unwrap_or_else(PoisonError::into_inner) = Some(span.clone());
    }
}

/// The path of a gRPC call, as a value of the context.
pub(super) struct GrpcPath(pub(super) String);

/// Describes the span of an HTTP request. A request that another node forwarded gets only `api`.
pub(crate) fn http(span: &Span, api: &'static str, route: Route) {
    span.set_attribute(API, api);
    if let Some(request) = Context::current().get::<Arc<HttpRequest>>() {
        request.describe(span, route);
    }
}

/// Names the action of a call to one of AWS's APIs. `None` is an action that the node lacks.
pub(crate) fn aws_action(span: &Span, action: Option<&'static str>) {
    span.set_attribute(RPC_SYSTEM, "aws-api");
    span.set_attribute(RPC_METHOD, action.unwrap_or(OTHER));
}

/// Describes the span of a gRPC call. Before its routing, the path is only the client's claim.
pub(crate) fn grpc(span: &Span, is_routed: bool) {
    let context = Context::current();
    let path = context.get::<GrpcPath>().filter(|_| is_routed);
    let method = path.map_or(OTHER, |GrpcPath(path)| path.trim_start_matches('/'));
    span.set_attribute(API, "grpc");
    span.set_attribute(RPC_SYSTEM, "grpc");
    span.set_attribute(RPC_METHOD, method.to_owned());
}

/// Records a gRPC call's status, given in lower case.
pub(crate) fn grpc_status(span: &Span, code: &str) {
    let code = code.to_ascii_uppercase();
    if GRPC_ERRORS.contains(&code.as_str()) {
        fail(span, &code);
    }
    span.set_attribute("rpc.response.status_code", code);
}

fn fail(span: &Span, kind: &str) {
    span.set_attribute("error.type", kind.to_owned());
    span.set_status(Status::error(""));
}

/// The conventions whose span names the operator has chosen in place of the protocols' names.
#[derive(Clone, Copy, Debug)]
pub(super) struct Naming {
    http: bool,
    rpc: bool,
}

impl Naming {
    pub(super) fn configured() -> Self {
        let chosen = Setting::variable("OTEL_SEMCONV_STABILITY_OPT_IN");
        let has = |word: &str| {
            let dup = format!("{word}/dup");
            chosen.as_ref().is_some_and(|chosen| chosen.lists(word) || chosen.lists(&dup))
        };
        Self { http: has("http"), rpc: has("rpc") }
    }

    /// Gives a request's span its kind and its name. As fields, they would appear in log lines.
    pub(super) fn apply(self, span: &mut SpanData) {
        let text = |key: &str| {
            let is_it = |attribute: &&KeyValue| attribute.key.as_str() == key;
            span.attributes.iter().find(is_it).map(|attribute| attribute.value.to_string())
        };
        if text(API).is_none() {
            return;
        }
        let rpc = text(RPC_METHOD).filter(|_| self.rpc);
        let rpc = rpc.and_then(|it| if it == OTHER { text(RPC_SYSTEM) } else { Some(it) });
        let http = text(HTTP_METHOD).filter(|_| self.http).map(|method| {
            let method = if method == OTHER { "HTTP" } else { &method };
            text(HTTP_ROUTE).map_or_else(|| method.to_owned(), |route| format!("{method} {route}"))
        });
        if let Some(name) = rpc.or(http) {
            span.name = name.into();
        }
        span.span_kind = SpanKind::Server;
    }
}
