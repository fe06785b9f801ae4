//! The span and the metrics of one request.

use std::time::Instant;

use http::HeaderMap;
use tracing::{Span, field::Empty, info_span};

use crate::observability::{
    conventions::{self, Route},
    metrics::{self, Metrics},
    traces,
};

/// The `op` of a request that names no valid operation, or that the node refused before reading it.
pub(crate) const UNKNOWN: &str = "Unknown";

/// A request in progress. Each span keeps its protocol's module as the target, for log filters.
#[must_use]
pub(crate) struct Observation {
    api: &'static str,
    op: &'static str,
    span: Span,
    started: Instant,
}

impl Observation {
    /// The action is in the body, so [`Self::with_action`] adds it later.
    pub(crate) fn aws(request_id: &str, headers: &HeaderMap) -> Self {
        let span =
            info_span!(target: "server::api::aws", "aws", request_id, action = Empty, code = Empty);
        Self::start("aws", UNKNOWN, span).over_http(Route::Unmatched, headers)
    }

    /// A layer of the gRPC listener has already read `traceparent`.
    pub(crate) fn grpc(op: &'static str) -> Self {
        let span = || info_span!(target: "server::api::grpc", "grpc", op, code = Empty);
        let span = if op == "Check" { if_exported(span) } else { span() };
        if traces::is_exported() {
            conventions::grpc(&span, op != UNKNOWN);
        }
        Self::start("grpc", op, span)
    }

    /// For the JSON API, whose paths are constants.
    pub(crate) fn http(op: &'static str, headers: &HeaderMap) -> Self {
        Self::check(op).over_http(Route::Whole, headers)
    }

    pub(crate) fn gateway(op: &'static str, headers: &HeaderMap) -> Self {
        Self::check(op).over_http(Route::Prefix, headers)
    }

    /// For the operations under `/v1/` that are not checks.
    pub(crate) fn operation(op: &'static str, headers: &HeaderMap) -> Self {
        let span = info_span!(target: "server::api::operations", "http", op, code = Empty);
        Self::start("http", op, span).over_http(Route::Whole, headers)
    }

    pub(crate) fn scim(op: &'static str, headers: &HeaderMap) -> Self {
        let span = info_span!(target: "server::api::scim", "scim", op, code = Empty);
        Self::start("scim", op, span).over_http(if_known(op, Route::Prefix), headers)
    }

    pub(crate) fn console(op: &'static str, headers: &HeaderMap) -> Self {
        let span = info_span!(target: "server::api::console", "console", op, code = Empty);
        Self::start("console", op, span).over_http(if_known(op, Route::Template(op)), headers)
    }

    pub(crate) fn span(&self) -> Span {
        self.span.clone()
    }

    pub(crate) fn with_action(self, op: &'static str) -> Self {
        self.span.record("action", op);
        Self { op, ..self }
    }

    /// Counts the request. `code` is `ok` or the protocol's error code.
    pub(crate) fn finish(self, metrics: &Metrics, code: &'static str) {
        let Self { api, op, span, started } = self;
        // No log line follows in this span, so only a trace can show the code.
        if traces::is_exported() {
            span.record("code", code);
            match api {
                "aws" => conventions::aws_action(&span, (op != UNKNOWN).then_some(op)),
                "grpc" => conventions::grpc_status(&span, code),
                _ => (),
            }
        }
        metrics.answered(metrics::Request { api, op, code }, started.elapsed());
    }

    /// As [`Self::finish`], for a request whose action is known only at its end.
    pub(crate) fn finish_as(self, op: &'static str, metrics: &Metrics, code: &'static str) {
        let named = if traces::is_exported() { self.with_action(op) } else { Self { op, ..self } };
        named.finish(metrics, code);
    }

    /// Counts a request of a protocol that has HTTP statuses, but no error codes.
    pub(crate) fn finish_with_status(self, metrics: &Metrics, status: u16) {
        let code = match status {
            ..400 => "ok",
            400..500 => "refused",
            500.. => "failed",
        };
        self.finish(metrics, code);
    }

    fn check(op: &'static str) -> Self {
        let span = || info_span!(target: "server::api::checks", "http", op, code = Empty);
        Self::start("http", op, if_exported(span))
    }

    fn start(api: &'static str, op: &'static str, span: Span) -> Self {
        Self { api, op, span, started: Instant::now() }
    }

    fn over_http(self, route: Route, headers: &HeaderMap) -> Self {
        if traces::is_exported() {
            traces::continue_trace(&self.span, headers);
            conventions::http(&self.span, self.api, route);
        }
        self
    }
}

fn if_known(op: &str, route: Route) -> Route {
    if op == UNKNOWN { Route::Unmatched } else { route }
}

/// A check is so short that a span which only the log could show is not worth its cost.
fn if_exported(span: impl FnOnce() -> Span) -> Span {
    if traces::is_exported() { span() } else { Span::none() }
}
