//! Sends spans to an OTLP collector over gRPC or HTTP.
//!
//! **Invariants.** Requests never wait for the collector. The SDK drops spans when its queue fills.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use opentelemetry::KeyValue;
use opentelemetry_http::{HttpClient, HttpError};
use opentelemetry_otlp::{
    ExporterBuildError, Protocol, SpanExporter, WithExportConfig as _, WithHttpConfig as _,
    WithTonicConfig as _,
};
use opentelemetry_sdk::{
    Resource,
    error::{OTelSdkError, OTelSdkResult},
    resource::TelemetryResourceDetector,
    trace::{SdkTracerProvider, SpanData},
};
use percent_encoding::percent_decode_str;
use tokio::runtime::Handle;
use tonic::transport::ClientTlsConfig;

use super::{
    collector::{Collector, OWN_ENDPOINT, Setting},
    conventions::Naming,
    telemetry::TelemetryError,
};
use crate::{config::Otlp, runtime::random};

/// Builds the pipeline, or returns `None` if tracing is off. Needs a tokio runtime.
///
/// Only Writ's own setting can cause an error. A platform may set `OTEL_*` for all its processes.
pub(super) fn configured(otlp: &Otlp) -> Result<Option<SdkTracerProvider>, TelemetryError> {
    let built = Collector::configured(otlp).and_then(|found| found.map(provider).transpose());
    match &built {
        Err(error @ (TelemetryError::Setting { name, .. } | TelemetryError::Exporter(name, _)))
            if name != OWN_ENDPOINT =>
        {
            tracing::warn!(%error, "the node exports no traces");
            Ok(None)
        }
        Ok(_) | Err(_) => built,
    }
}

/// The pipeline connects when it exports the first batch.
fn provider(collector: Collector) -> Result<SdkTracerProvider, TelemetryError> {
    let Collector { source, url, protocol, timeout, roots } = collector;
    let builder = SpanExporter::builder();
    let otlp = if protocol == Protocol::Grpc {
        let mut builder = builder.with_tonic();
        // tonic refuses a TLS configuration for a Unix socket.
        if !url.starts_with("unix://") {
            builder = builder.with_tls_config(ClientTlsConfig::new().trust_anchors(roots.roots));
        }
        builder.with_endpoint(url).with_timeout(timeout).build()
    } else {
        let builder = builder.with_http().with_protocol(protocol).with_timeout(timeout);
        https::client(roots)
            .build()
            .map(Client)
            .map_err(|error| ExporterBuildError::InternalFailure(error.to_string()))
            .and_then(|client| builder.with_endpoint(url).with_http_client(client).build())
    };
    let otlp = Arc::new(otlp.map_err(|error| TelemetryError::Exporter(source, error))?);
    let naming = Naming::configured();
    let exporter = Exporter { otlp, timeout, naming, runtime: Handle::current() };
    Ok(SdkTracerProvider::builder().with_resource(resource()).with_batch_exporter(exporter).build())
}

/// Later entries override earlier ones.
fn resource() -> Resource {
    let name = Setting::variable("OTEL_SERVICE_NAME");
    Resource::builder_empty()
        .with_service_name("writ")
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_attribute(KeyValue::new("service.instance.id", random::uuid()))
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_attributes(resource_attributes().unwrap_or_default())
        .with_attributes(name.map(|name| KeyValue::new("service.name", name.value)))
        .build()
}

/// The SDK's own reader does not decode the pairs. One bad pair voids the whole variable.
fn resource_attributes() -> Option<Vec<KeyValue>> {
    let setting = Setting::variable("OTEL_RESOURCE_ATTRIBUTES")?;
    let decode =
        |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
    let pair = |text: &str| {
        let (key, value) = text.split_once('=')?;
        Some(KeyValue::new(decode(key)?, decode(value)?))
    };
    setting.parse("expected `key=value,key=value`", |value| {
        value.split(',').filter(|text| !text.trim().is_empty()).map(pair).collect()
    })
}

/// Runs each export on the tokio runtime, because the SDK's batch thread has no timers or I/O.
#[derive(Debug)]
struct Exporter {
    otlp: Arc<SpanExporter>,
    /// Covers connecting and all retries.
    timeout: Duration,
    naming: Naming,
    runtime: Handle,
}

impl opentelemetry_sdk::trace::SpanExporter for Exporter {
    async fn export(&self, mut batch: Vec<SpanData>) -> OTelSdkResult {
        for span in &mut batch {
            self.naming.apply(span);
        }
        let (otlp, timeout) = (Arc::clone(&self.otlp), self.timeout);
        let export = self.runtime.spawn(async move {
            let result = tokio::time::timeout(timeout, otlp.export(batch)).await;
            result.unwrap_or(Err(OTelSdkError::Timeout(timeout)))
        });
        export.await.map_err(|error| OTelSdkError::InternalFailure(error.to_string()))?
    }

    fn set_resource(&mut self, resource: &Resource) {
        // The SDK calls this before the first export, so no task shares the exporter.
        if let Some(otlp) = Arc::get_mut(&mut self.otlp) {
            otlp.set_resource(resource);
        }
    }
}

/// An HTTP client that logs why a request failed. The SDK reports only "network error".
#[derive(Debug)]
struct Client(reqwest::Client);

#[tonic::async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        self.0.send_bytes(request).await.inspect_err(|error| {
            // The outermost error quotes the URL, which may hold a secret.
            if let Some(cause) = error.source().map(https::root_cause) {
                tracing::warn!(%cause, "cannot reach the trace collector");
            }
        })
    }
}
