//! Reads the collector's address, protocol, timeout and trusted roots from the settings.
//!
//! The OpenTelemetry libraries read the other `OTEL_*` variables themselves.
//!
//! **Invariants.** There is no default endpoint. Errors and warnings never quote a URL, which may
//! hold a secret. As OpenTelemetry demands, an unknown word or a bad number causes a warning, and
//! the variable then counts as unset.

use std::time::Duration;

use http::Uri;
use https::BundleError;
use opentelemetry_otlp::{OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT, Protocol};
use rustls::RootCertStore;

use super::telemetry::TelemetryError;
use crate::config::Otlp;

pub(super) const OWN_ENDPOINT: &str = "otlp.endpoint";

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
        if is_sdk_disabled() {
            return Ok(None);
        }
        warn_of_other_signals();
        let own = otlp.endpoint.as_deref().and_then(|url| Setting::new(OWN_ENDPOINT, url));
        let is_own = own.is_some();
        let Some(endpoint) = own.or_else(|| Setting::otlp("ENDPOINT").next()) else {
            return Ok(None);
        };
        if !is_exporter_on() {
            return Ok(None);
        }
        warn_of_missing_features();
        let protocol = if is_own { Protocol::Grpc } else { protocol() };
        let url = url(&endpoint, protocol)?;
        let (timeout, roots) = (timeout(), roots()?);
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

    /// Lists the variable for traces, and then the one for all signals, which it overrides.
    fn otlp(suffix: &str) -> impl Iterator<Item = Self> {
        let name = move |signal| format!("OTEL_EXPORTER_OTLP_{signal}{suffix}");
        ["TRACES_", ""].into_iter().filter_map(move |signal| Self::variable(&name(signal)))
    }

    /// Warns if `read` does not accept the value.
    pub(super) fn parse<T>(&self, reason: &str, read: impl FnOnce(&str) -> Option<T>) -> Option<T> {
        let parsed = read(&self.value);
        if parsed.is_none() {
            self.ignore(reason);
        }
        parsed
    }

    /// Returns true if the value, as a list with commas, has the word.
    pub(super) fn lists(&self, word: &str) -> bool {
        self.words().any(|listed| listed.eq_ignore_ascii_case(word))
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        self.value.split(',').map(str::trim).filter(|word| !word.is_empty())
    }

    fn lists_only(&self, known: &[&str]) -> bool {
        self.words().all(|word| known.iter().any(|known| word.eq_ignore_ascii_case(known)))
    }

    fn ignore(&self, reason: &str) {
        tracing::warn!(variable = self.name, reason, "ignoring an OpenTelemetry setting");
    }

    fn is_true(&self) -> bool {
        let read = |value: &str| value.to_ascii_lowercase().parse::<bool>().ok();
        self.parse("expected `true` or `false`", read).unwrap_or(false)
    }

    fn invalid(&self, reason: impl Into<String>) -> TelemetryError {
        TelemetryError::Setting { name: self.name.clone(), reason: reason.into() }
    }
}

fn is_sdk_disabled() -> bool {
    Setting::variable("OTEL_SDK_DISABLED").is_some_and(|setting| setting.is_true())
}

fn is_exporter_on() -> bool {
    let Some(setting) = Setting::variable("OTEL_TRACES_EXPORTER") else { return true };
    if !setting.lists_only(&["otlp", "none"]) {
        setting.ignore("the only exporters are `otlp` and `none`");
    }
    setting.lists("otlp") || !setting.lists("none")
}

fn warn_of_other_signals() {
    let settings = ["OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"].map(Setting::variable);
    for setting in settings.into_iter().flatten().filter(|it| !it.lists_only(&["none"])) {
        setting.ignore("Writ exports only traces through OpenTelemetry");
    }
}

fn warn_of_missing_features() {
    for setting in Setting::otlp("CLIENT_CERTIFICATE").chain(Setting::otlp("CLIENT_KEY")) {
        setting.ignore("Writ sends no client certificate to a collector");
    }
    // The exporter skips such a value by itself, but in silence.
    for setting in Setting::otlp("COMPRESSION").filter(|it| !it.lists_only(&["gzip", "none"])) {
        setting.ignore("expected `gzip` or `none`");
    }
    // A node calls no other service in a trace, so it has no use for baggage.
    if let Some(setting) = Setting::variable("OTEL_PROPAGATORS")
        && !setting.lists_only(&["tracecontext", "baggage"])
    {
        setting.ignore("Writ always uses `tracecontext`, and no other propagator");
    }
}

fn protocol() -> Protocol {
    let read = |value: &str| match value.to_ascii_lowercase().as_str() {
        "http/protobuf" => Some(Protocol::HttpBinary),
        "grpc" => Some(Protocol::Grpc),
        _ => None,
    };
    Setting::otlp("PROTOCOL")
        .find_map(|setting| setting.parse("expected `grpc` or `http/protobuf`", read))
        .unwrap_or(Protocol::HttpBinary)
}

fn url(endpoint: &Setting, protocol: Protocol) -> Result<String, TelemetryError> {
    let (value, is_grpc) = (&endpoint.value, protocol == Protocol::Grpc);
    if is_grpc && value.starts_with("unix://") {
        return Ok(value.clone());
    }
    let url = if is_grpc && !value.contains("://") {
        let is_insecure = Setting::otlp("INSECURE").next().is_some_and(|it| it.is_true());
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

fn timeout() -> Duration {
    let read = |value: &str| value.parse::<u32>().ok();
    let reason = "expected a number of milliseconds";
    match Setting::otlp("TIMEOUT").find_map(|setting| setting.parse(reason, read)) {
        None => OTEL_EXPORTER_OTLP_TIMEOUT_DEFAULT,
        // OpenTelemetry defines zero as no limit.
        Some(0) => Duration::from_millis(u32::MAX.into()),
        Some(timeout_ms) => Duration::from_millis(timeout_ms.into()),
    }
}

fn roots() -> Result<RootCertStore, TelemetryError> {
    let Some(setting) = Setting::otlp("CERTIFICATE").next() else {
        return Ok(https::system_roots());
    };
    let path = &setting.value;
    let unreadable = |why: String| setting.invalid(format!("cannot read `{path}`: {why}"));
    let text = cli_common::text_file::read(path.as_ref())
        .map_err(|error| unreadable(error.to_string()))?;
    https::roots(&text).map_err(|error| match error {
        BundleError::Empty => setting.invalid(format!("`{path}` holds no PEM certificate")),
        BundleError::Pem(_) | BundleError::Certificate(_) => unreadable(error.to_string()),
    })
}
