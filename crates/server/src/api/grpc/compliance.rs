//! The `Compliance` service.

use std::sync::Arc;

use rpc::v1::compliance_server::Compliance;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, peer::member, serve};
use crate::service::compliance::{self, node_controls};

pub(super) struct ComplianceCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) controls: v1::NodeControls,
}

#[tonic::async_trait]
impl Compliance for ComplianceCalls {
    async fn get_compliance_report(
        &self,
        request: Request<v1::GetComplianceReportRequest>,
    ) -> Reply<v1::GetComplianceReportReply> {
        serve(&self.guard, "GetComplianceReport", request, |call, _| compliance::get_report(call))
            .await
    }

    async fn list_node_controls(
        &self,
        request: Request<v1::ListNodeControlsRequest>,
    ) -> Reply<v1::ListNodeControlsReply> {
        serve(&self.guard, "ListNodeControls", request, |call, _| {
            node_controls::list(call, &self.controls)
        })
        .await
    }

    async fn get_node_controls(
        &self,
        request: Request<v1::GetNodeControlsRequest>,
    ) -> Reply<v1::NodeControls> {
        counted(&self.guard, "GetNodeControls", async {
            if member(&self.guard, &request)?.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may ask this"));
            }
            Ok(node_controls::own(&self.guard, &self.controls).await)
        })
        .await
    }

    async fn apply_compliance_preset(
        &self,
        request: Request<v1::ApplyCompliancePresetRequest>,
    ) -> Reply<v1::ApplyCompliancePresetReply> {
        serve(&self.guard, "ApplyCompliancePreset", request, |call, message| {
            compliance::apply_preset(call, message.dry_run)
        })
        .await
    }
}
