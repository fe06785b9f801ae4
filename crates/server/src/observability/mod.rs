//! Metrics, logs and traces. None of them may contain a secret.

pub mod metrics;
pub mod telemetry;
