//! Keeps the standard gRPC health service up to date. A node is `SERVING` while it answers checks.

use std::time::Duration;

use rpc::v1::authorization_server::SERVICE_NAME;
use tonic_health::{ServingStatus, server::HealthReporter};

use crate::engine::handle::Core;

/// A proof of freshness ages without any event, so a node with a limit polls.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The empty name stands for the whole server.
const SERVICES: [&str; 3] = ["", SERVICE_NAME, "envoy.service.auth.v3.Authorization"];

/// Reports each change of status. It never returns.
pub(super) async fn report(core: &Core, reporter: HealthReporter) {
    let mut reported = None;
    loop {
        let answers = core.peek(|node| node.serves() && core.check_freshness(node).is_ok());
        let status = if answers == Ok(true) && !core.is_closing() {
            ServingStatus::Serving
        } else {
            ServingStatus::NotServing
        };
        if reported.replace(status) != Some(status) {
            for service in SERVICES {
                reporter.set_service_status(service, status).await;
            }
        }
        core.rest_unless(POLL_EVERY, |node| node.has_timed_freshness() || !node.serves()).await;
    }
}
