//! Metrics, logs and traces. None of them may contain a secret.

mod collector;
pub(crate) mod conventions;
mod exporter;
pub mod metrics;
pub(crate) mod recent_log;
pub mod telemetry;
pub(crate) mod traces;
