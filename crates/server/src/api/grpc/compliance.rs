//! The call of the `Compliance` service with which a writer asks for a member's controls.

use std::sync::Arc;

use rpc::v1::compliance_server::Compliance;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, peer::member};
use crate::service::compliance::node_controls;

pub(super) struct ComplianceCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) controls: v1::NodeControls,
}

#[tonic::async_trait]
impl Compliance for ComplianceCalls {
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
}
