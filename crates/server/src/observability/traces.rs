//! Carries W3C trace context from a request to its transaction, and from there to every node.
//!
//! **Invariants.** With tracing off, this module parses and allocates nothing. A transaction holds
//! only a `traceparent` that this node formatted, never a client's text.

use std::{
    collections::VecDeque,
    sync::OnceLock,
    task::{self, Poll},
    time::SystemTime,
};

use crdt::NodeId;
use http::{HeaderMap, Request};
use opentelemetry::{
    Context, KeyValue,
    context::{FutureExt as _, WithContext},
    propagation::{Extractor, TextMapPropagator as _},
    trace::{SpanKind, TraceContextExt as _, Tracer as _},
};
use opentelemetry_sdk::{
    propagation::TraceContextPropagator,
    trace::{SdkTracer, Span},
};
use tower::{
    Layer, Service,
    layer::util::Identity,
    util::{Either, option_layer},
};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use wire::v1;

use super::conventions::GrpcPath;

/// The node ignores a longer `traceparent` or `tracestate`.
const HEADER_BYTES_MAX: usize = 512;

/// Set at start-up if tracing is on.
pub(super) static TRACER: OnceLock<SdkTracer> = OnceLock::new();

/// Returns true if the node exports traces. Otherwise a check opens no span, to save its cost.
pub(crate) fn is_exported() -> bool {
    TRACER.get().is_some()
}

/// Makes `span` a child of the caller's span. Call this before entering `span`, and only if
/// tracing is on.
pub(crate) fn continue_trace(span: &tracing::Span, headers: &HeaderMap) {
    let _disabled = span.set_parent(Parent::of(headers).context());
}

/// The `traceparent` of the current span, if that span is sampled.
pub(crate) fn traceparent() -> Option<String> {
    TRACER.get()?;
    Context::map_current(|context| {
        let span = context.span();
        let ids = span.span_context();
        ids.is_sampled().then(|| format!("00-{}-{}-01", ids.trace_id(), ids.span_id()))
    })
}

/// The current time, if tracing is on.
pub(crate) fn start_time() -> Option<SystemTime> {
    TRACER.get().map(|_| SystemTime::now())
}

/// A layer that makes the span of a gRPC call a child of the caller's span.
pub(crate) fn grpc_layer() -> Either<ContinueLayer, Identity> {
    option_layer(TRACER.get().map(|_| ContinueLayer))
}

#[derive(Clone)]
pub(crate) struct ContinueLayer;

impl<S> Layer<S> for ContinueLayer {
    type Service = Continue<S>;

    fn layer(&self, service: S) -> Continue<S> {
        Continue(service)
    }
}

#[derive(Clone)]
pub(crate) struct Continue<S>(S);

impl<S: Service<Request<B>>, B> Service<Request<B>> for Continue<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = WithContext<S::Future>;

    fn poll_ready(&mut self, context: &mut task::Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let parent = Parent::of(request.headers()).context();
        let path = GrpcPath(request.uri().path().to_owned());
        self.0.call(request).with_context(parent.with_value(path))
    }
}

/// The `apply` spans of transactions that are not durable yet, in lsn order.
#[derive(Default)]
pub(crate) struct ApplySpans(VecDeque<(u64, Span)>);

impl ApplySpans {
    /// Starts a span for each traced transaction that `effects` persists.
    pub(crate) fn start(&mut self, node: NodeId, started: SystemTime, effects: &[node::Effect]) {
        for effect in effects {
            if let node::Effect::Persist { lsn, bytes } = effect {
                self.0.extend(apply_span(node, started, bytes).map(|span| (*lsn, span)));
            }
        }
    }

    /// Ends the spans of the durable transactions.
    pub(crate) fn end(&mut self, durable_lsn: u64) {
        while self.0.front().is_some_and(|(lsn, _)| *lsn <= durable_lsn) {
            self.0.pop_front();
        }
    }
}

fn apply_span(node: NodeId, started: SystemTime, record: &[u8]) -> Option<Span> {
    let tracer = TRACER.get()?;
    let v1::TransactionTrace { dot, action, traceparent } = wire::transaction::trace(record)?;
    let dot = dot?;
    let parent = Parent { traceparent: Some(&traceparent), tracestate: None }.context();
    let kind = if dot.node == node.0 { SpanKind::Internal } else { SpanKind::Consumer };
    let attributes = [
        KeyValue::new("action", action),
        KeyValue::new("writ.node", i64::from(node.0)),
        KeyValue::new("writ.origin", i64::from(dot.node)),
        KeyValue::new("writ.sequence", i64::try_from(dot.seq).ok()?),
    ];
    let span = tracer.span_builder("apply").with_kind(kind).with_start_time(started);
    let span = span.with_attributes(attributes);
    parent.has_active_span().then(|| span.start_with_context(tracer, &parent))
}

/// Unparsed trace context.
struct Parent<'a> {
    traceparent: Option<&'a str>,
    tracestate: Option<&'a str>,
}

impl<'a> Parent<'a> {
    fn of(headers: &'a HeaderMap) -> Self {
        let header = |name: &str| headers.get(name)?.to_str().ok();
        Self { traceparent: header("traceparent"), tracestate: header("tracestate") }
    }

    /// The context is empty if the `traceparent` is missing or malformed.
    fn context(&self) -> Context {
        TraceContextPropagator::new().extract_with_context(&Context::new(), self)
    }
}

impl Extractor for Parent<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        let value = match key {
            "traceparent" => self.traceparent,
            "tracestate" => self.tracestate,
            _ => None,
        };
        value.filter(|value| value.len() <= HEADER_BYTES_MAX)
    }

    fn keys(&self) -> Vec<&str> {
        vec!["traceparent", "tracestate"]
    }
}
