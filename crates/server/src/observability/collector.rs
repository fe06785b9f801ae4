//! Reads the collector's address, protocol, timeout and trusted roots from the settings.
//!
//! The OpenTelemetry libraries read the other `OTEL_*` variables themselves.
//!
//! **Invariants.** There is no default endpoint. Errors never quote a URL, which may hold a secret.

use std::time::Duration;

use http::Uri;
use https::BundleError;
use opentelemetry_otlp::{OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, Protocol};
use rustls::RootCertStore;

use super::telemetry::TelemetryError;
use crate::config::Otlp;

/// The destination of traces.
pub(super) struct Collector {
    /// The name of the setting that gave the URL.
    pub(super) source: String,
    pub(super) url: String,
    pub(super) protocol: Protocol,
    pub(super) timeout: Duration,
    pub(super) roots: RootCertStore,
}

impl Collector {
    /// Returns `None` if tracing is off.
    pub(super) fn configured(otlp: &Otlp) -> Result<Option<Self>, TelemetryError> {
        let own = otlp.endpoint.as_deref().and_then(|url| Setting::new("otlp.endpoint", url));
        let is_own = own.is_some();
        let Some(endpoint) = own.or_else(|| Setting::otlp("ENDPOINT")) else { return Ok(None) };
        if is_disabled()? {
            return Ok(None);
        }
        let protocol = if is_own { Protocol::Grpc } else { protocol()? };
        let url = url(&endpoint, protocol)?;
        let (timeout, roots) = (timeout()?, roots()?);
        Ok(Some(Self { source: endpoint.name, url, protocol, timeout, roots }))
    }
}

/// A setting with a value that is not empty.
pub(super) struct Setting {
    name: String,
    pub(super) value: String,
}

impl Setting {
    fn new(name: &str, value: &str) -> Option<Self> {
        let value = value.trim();
        (!value.is_empty()).then(|| Self { name: name.to_owned(), value: value.to_owned() })
    }

    pub(super) fn variable(name: &str) -> Option<Self> {
        Self::new(name, &std::env::var_os(name)?.to_string_lossy())
    }

    /// The variable for traces overrides the one for all signals.
    fn otlp(suffix: &str) -> Option<Self> {
        Self::variable(&format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}"))
            .or_else(|| Self::variable(&format!("OTEL_EXPORTER_OTLP_{suffix}")))
    }

    fn is(&self, word: &str) -> bool {
        self.value.eq_ignore_ascii_case(word)
    }

    fn invalid(&self, reason: impl Into<String>) -> TelemetryError {
        TelemetryError::Setting { name: self.name.clone(), reason: reason.into() }
    }
}

fn is_disabled() -> Result<bool, TelemetryError> {
    if Setting::variable("OTEL_SDK_DISABLED").is_some_and(|setting| setting.is("true")) {
        return Ok(true);
    }
    let is_otlp = |name: &str| name.trim().eq_ignore_ascii_case("otlp");
    match Setting::variable("OTEL_TRACES_EXPORTER") {
        None => Ok(false),
        Some(setting) if setting.value.split(',').any(is_otlp) => Ok(false),
        Some(setting) if setting.is("none") => Ok(true),
        Some(setting) => Err(setting.invalid("expected `otlp` or `none`")),
    }
}

fn protocol() -> Result<Protocol, TelemetryError> {
    match Setting::otlp("PROTOCOL") {
        None => Ok(Protocol::HttpBinary),
        Some(setting) if setting.is("http/protobuf") => Ok(Protocol::HttpBinary),
        Some(setting) if setting.is("grpc") => Ok(Protocol::Grpc),
        Some(setting) => Err(setting.invalid("expected `grpc` or `http/protobuf`")),
    }
}

fn url(endpoint: &Setting, protocol: Protocol) -> Result<String, TelemetryError> {
    let (value, is_grpc) = (&endpoint.value, protocol == Protocol::Grpc);
    if is_grpc && value.starts_with("unix://") {
        return Ok(value.clone());
    }
    let url = if is_grpc && !value.contains("://") {
        let is_insecure = Setting::otlp("INSECURE").is_some_and(|setting| setting.is("true"));
        format!("{}://{value}", if is_insecure { "http" } else { "https" })
    } else {
        value.clone()
    };
    if !url.parse::<Uri>().is_ok_and(|uri| matches!(uri.scheme_str(), Some("http" | "https"))) {
        return Err(endpoint.invalid("expected an `http://` or `https://` URL"));
    }
    if !is_grpc && endpoint.name == opentelemetry_otlp::OTEL_EXPORTER_OTLP_ENDPOINT {
        return Ok(format!("{}/v1/traces", url.trim_end_matches('/')));
    }
    Ok(url)
}

fn timeout() -> Result<Duration, TelemetryError> {
    let Some(setting) = Setting::otlp("TIMEOUT") else {
        return Ok(OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT);
    };
    match setting.value.parse::<u32>() {
        // OpenTelemetry defines zero as no limit.
        Ok(0) => Ok(Duration::from_millis(u32::MAX.into())),
        Ok(timeout_ms) => Ok(Duration::from_millis(timeout_ms.into())),
        Err(_) => Err(setting.invalid("expected a number of milliseconds")),
    }
}

fn roots() -> Result<RootCertStore, TelemetryError> {
    let Some(setting) = Setting::otlp("CERTIFICATE") else { return Ok(https::system_roots()) };
    let path = &setting.value;
    let unreadable = |why: String| setting.invalid(format!("cannot read `{path}`: {why}"));
    let text = cli_common::text_file::read(path.as_ref())
        .map_err(|error| unreadable(error.to_string()))?;
    https::roots(&text).map_err(|error| match error {
        BundleError::Empty => setting.invalid(format!("`{path}` holds no PEM certificate")),
        BundleError::Pem(_) | BundleError::Certificate(_) => unreadable(error.to_string()),
    })
}
