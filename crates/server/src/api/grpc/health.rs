//! Keeps the standard gRPC health service up to date. A node is `SERVING` while it is in rotation.

use rpc::v1::authorization_server::SERVICE_NAME;
use tonic_health::{ServingStatus, server::HealthReporter};

use crate::engine::handle::Core;

/// The empty name stands for the whole server.
const SERVICES: [&str; 3] = ["", SERVICE_NAME, "envoy.service.auth.v3.Authorization"];

/// Reports each change of status. It never returns.
pub(super) async fn report(core: &Core, reporter: HealthReporter) {
    let mut is_out = core.vitals().rotation().is_out();
    loop {
        let status = if is_out { ServingStatus::NotServing } else { ServingStatus::Serving };
        for service in SERVICES {
            reporter.set_service_status(service, status).await;
        }
        is_out = core.vitals().until(|now| Some(now.is_out()).filter(|it| *it != is_out)).await;
    }
}
