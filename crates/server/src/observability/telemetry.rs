//! Logs and traces: a subscriber for people or machines, and OTLP export where configured.
//!
//! **Invariants.** Installed once, before anything is logged; [`Telemetry::shutdown`] sends what is
//! still held back.
//!
//! **Must not know:** what is logged.

use std::{
    panic::{AssertUnwindSafe, RefUnwindSafe},
    sync::Arc,
};

use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::trace::SdkTracerProvider;
use thiserror::Error;
use tracing::{Level, Subscriber};
use tracing_subscriber::{
    EnvFilter, Layer,
    filter::Targets,
    fmt::{MakeWriter, writer::Tee},
    layer::SubscriberExt as _,
    reload,
    util::SubscriberInitExt as _,
};

use super::{exporter, traces::TRACER};
use crate::config::{Log, LogFormat, Otlp};

/// What must be told when the process ends.
pub struct Telemetry {
    traces: Option<SdkTracerProvider>,
    pub(crate) filter: LogFilter,
}

/// Replaces the log filter of a running subscriber.
#[derive(Clone)]
pub(crate) struct LogFilter(Arc<dyn Fn(EnvFilter) + Send + Sync + RefUnwindSafe>);

/// Why there are no logs.
#[derive(Debug, Error)]
pub enum TelemetryError {
    /// The filter does not parse.
    #[error("the log filter `{0}` is wrong: {1}")]
    Filter(String, tracing_subscriber::filter::ParseError),
    /// The exporter for the named setting cannot be built.
    #[error("cannot export traces to `{0}`: {1}")]
    Exporter(String, opentelemetry_otlp::ExporterBuildError),
    /// A trace setting has an unusable value.
    #[error("`{name}` is invalid: {reason}")]
    Setting {
        /// The setting or environment variable.
        name: String,
        /// The problem with its value.
        reason: String,
    },
    /// Something was installed before.
    #[error("logging was set up twice")]
    Twice,
}

/// Installs the subscriber. Logs go to standard error. Call within a tokio runtime: the exporter
/// needs one.
pub fn install(log: &Log, otlp: &Otlp) -> Result<Telemetry, TelemetryError> {
    // Invalid variables cause warnings while the provider is built.
    let (logs, _) = subscriber(log, None, std::io::stderr)?;
    let traces = tracing::subscriber::with_default(logs, || exporter::configured(otlp))?;
    let (subscriber, filter) = subscriber(log, traces.as_ref(), std::io::stderr)?;
    subscriber.try_init().map_err(|_| TelemetryError::Twice)?;
    if let Some(provider) = &traces {
        TRACER.get_or_init(|| provider.tracer("writ"));
    }
    Ok(Telemetry { traces, filter })
}

fn subscriber<W>(
    log: &Log,
    traces: Option<&SdkTracerProvider>,
    writer: W,
) -> Result<(Box<dyn Subscriber + Send + Sync>, LogFilter), TelemetryError>
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let filter = parse_filter(log)?;
    let lines =
        tracing_subscriber::fmt::layer().with_writer(Tee::new(super::recent_log::writer(), writer));
    let lines = match log.format {
        LogFormat::Human => lines.with_ansi(false).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    let registry = tracing_subscriber::registry();
    let Some(provider) = traces else {
        // A global filter is cheaper than one filter per layer.
        let (filter, handle) = reload::Layer::new(filter);
        return Ok((Box::new(registry.with(lines).with(filter)), LogFilter::of(handle)));
    };
    // The log filter does not apply to traces. Debug events may hold user names, so they stay out.
    let spans = tracing_opentelemetry::layer()
        .with_tracer(provider.tracer("writ"))
        .with_filter(Targets::new().with_target(env!("CARGO_CRATE_NAME"), Level::INFO));
    let (filter, handle) = reload::Layer::new(filter);
    Ok((Box::new(registry.with(lines.with_filter(filter)).with(spans)), LogFilter::of(handle)))
}

fn parse_filter(log: &Log) -> Result<EnvFilter, TelemetryError> {
    EnvFilter::try_new(&log.filter)
        .map_err(|error| TelemetryError::Filter(log.filter.clone(), error))
}

impl LogFilter {
    fn of<S: 'static>(handle: reload::Handle<EnvFilter, S>) -> Self {
        let handle = AssertUnwindSafe(handle);
        // It fails only once the subscriber is gone.
        Self(Arc::new(move |filter| drop(handle.reload(filter))))
    }

    pub(crate) fn set(&self, log: &Log) -> Result<(), TelemetryError> {
        parse_filter(log).map(&*self.0)
    }
}

impl Telemetry {
    /// Sends what is still held back. Blocks for a few seconds at most.
    pub fn shutdown(self) {
        if let Some(traces) = self.traces
            && let Err(error) = traces.shutdown()
        {
            tracing::warn!(%error, "the last traces were not exported");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        io,
        pin::Pin,
        sync::{Arc, Mutex},
        task::{Context, Poll},
    };

    use bytes::Bytes;
    use http::{HeaderMap, HeaderValue, Request, Response};
    use http_body_util::{BodyExt as _, Full};
    use tokio::sync::mpsc;
    use tonic::{body::Body, codegen::Service, server::NamedService, transport::Server};

    use super::*;

    fn log(format: LogFormat) -> Log {
        Log { format, filter: "info".to_owned() }
    }

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn json_lines_carry_the_fields_of_the_event_and_of_its_spans() {
        let lines = Lines::default();
        let writer = lines.clone();
        let subscriber = subscriber(&log(LogFormat::Json), None, move || writer.clone());
        tracing::subscriber::with_default(subscriber.unwrap().0, || {
            let _span = tracing::info_span!("aws", request_id = "r-1").entered();
            tracing::debug!("is filtered");
            tracing::info!(peer = 2, "the stream ended");
        });
        let text = String::from_utf8(lines.0.lock().unwrap().clone()).unwrap();
        let line: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(line["message"], "the stream ended");
        assert_eq!((&line["level"], &line["peer"]), (&"INFO".into(), &2.into()));
        assert_eq!(line["span"]["request_id"], "r-1");
    }

    /// A collector that takes whatever it is sent.
    #[derive(Clone)]
    struct Collector(mpsc::UnboundedSender<(String, Bytes)>);

    impl NamedService for Collector {
        const NAME: &'static str = "opentelemetry.proto.collector.trace.v1.TraceService";
    }

    impl Service<Request<Body>> for Collector {
        type Response = Response<Body>;
        type Error = Infallible;
        type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, request: Request<Body>) -> Self::Future {
            let sender = self.0.clone();
            Box::pin(async move {
                let path = request.uri().path().to_owned();
                let body = request.into_body().collect().await.unwrap().to_bytes();
                sender.send((path, body)).unwrap();
                let ok = HeaderMap::from_iter([(
                    "grpc-status".parse().unwrap(),
                    HeaderValue::from_static("0"),
                )]);
                // A frame with an empty message, which says that all was taken.
                let reply = Full::new(Bytes::from_static(&[0; 5]));
                let reply = reply.with_trailers(std::future::ready(Some(Ok(ok))));
                let response = Response::builder().header("content-type", "application/grpc");
                Ok(response.body(Body::new(reply)).unwrap())
            })
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn spans_reach_a_collector_before_the_process_ends() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Some(format!("http://{}", listener.local_addr().unwrap()));
        let (sender, mut exported) = mpsc::unbounded_channel();
        let incoming = tonic::transport::server::TcpIncoming::from(listener);
        let server = Server::builder().add_service(Collector(sender));
        let server = tokio::spawn(server.serve_with_incoming(incoming));
        let traces = exporter::configured(&Otlp { endpoint }).unwrap();
        let (subscriber, filter) =
            subscriber(&log(LogFormat::Human), traces.as_ref(), io::sink).unwrap();
        tracing::subscriber::with_default(subscriber, || {
            tracing::info_span!("aws", request_id = "r-1", action = "GetUser").in_scope(|| ());
        });
        let telemetry = Telemetry { traces, filter };
        tokio::task::spawn_blocking(move || telemetry.shutdown()).await.unwrap();
        let (path, body) = exported.recv().await.unwrap();
        assert_eq!(path, format!("/{}/Export", Collector::NAME));
        for text in ["writ", "aws", "r-1", "GetUser"] {
            let found = body.windows(text.len()).any(|window| window == text.as_bytes());
            assert!(found, "{text}");
        }
        server.abort();
    }
}
