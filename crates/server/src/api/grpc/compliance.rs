//! `Compliance`: checks an account and applies the PCI DSS preset.
//!
//! **Invariants.** Each change runs as the caller's own IAM call. The preset needs every writer's
//! changes first, because a missing write may be a credential's last use or a stricter policy.

use std::sync::Arc;

use identity::reports::compliance::{Change, Inventory};
use rpc::v1::compliance_server::{Compliance, ComplianceServer};
use serde_json::{Value, json};
use tonic::{Request, Response, Status};
use wire::v1;

use super::{
    Concern, Guard, Requester, authorize, changes::recorded, counted, iam_calls::IamCalls,
    no_answer, node_controls, peer::member, signed, who,
};
use crate::{
    cluster::read_barrier,
    runtime::clock,
    service::dispatch::{Dispatcher, REACH_WITHIN},
};

/// The feature level from which replicas report the use of access keys.
const KEY_USES_LEVEL: u32 = 2;

pub(super) fn server(guard: Arc<Guard>, dispatcher: Arc<Dispatcher>) -> ComplianceServer<Service> {
    ComplianceServer::new(Service { guard, dispatcher })
}

pub(super) struct Service {
    guard: Arc<Guard>,
    dispatcher: Arc<Dispatcher>,
}

#[tonic::async_trait]
impl Compliance for Service {
    async fn get_compliance_report(
        &self,
        request: Request<v1::GetComplianceReportRequest>,
    ) -> Result<Response<v1::GetComplianceReportReply>, Status> {
        const ACTION: &str = "GetComplianceReport";
        counted(&self.guard, ACTION, async {
            let run = |guard, requester, _| report(guard, requester);
            recorded(&self.guard, who(&self.guard, &request)?, ACTION, Value::Null, run).await
        })
        .await
    }

    async fn list_node_controls(
        &self,
        request: Request<v1::ListNodeControlsRequest>,
    ) -> Result<Response<v1::ListNodeControlsReply>, Status> {
        counted(&self.guard, "ListNodeControls", async {
            let requester = who(&self.guard, &request)?;
            authorize(&self.guard, &requester, "writ:GetClusterStatus", Concern::Cluster).await?;
            node_controls::list(&self.guard).await
        })
        .await
    }

    async fn get_node_controls(
        &self,
        request: Request<v1::GetNodeControlsRequest>,
    ) -> Result<Response<v1::NodeControls>, Status> {
        counted(&self.guard, "GetNodeControls", async {
            if member(&self.guard, &request)?.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may ask this"));
            }
            Ok(node_controls::own(&self.guard).await)
        })
        .await
    }

    async fn apply_compliance_preset(
        &self,
        request: Request<v1::ApplyCompliancePresetRequest>,
    ) -> Result<Response<v1::ApplyCompliancePresetReply>, Status> {
        const ACTION: &str = "ApplyCompliancePreset";
        counted(&self.guard, ACTION, async {
            let (dispatcher, dry_run) = (self.dispatcher.clone(), request.get_ref().dry_run);
            let run = |guard, requester, _| apply(guard, dispatcher, requester, dry_run);
            let parameters = json!({ "dryRun": dry_run });
            recorded(&self.guard, who(&self.guard, &request)?, ACTION, parameters, run).await
        })
        .await
    }
}

async fn report(
    guard: Arc<Guard>,
    requester: Requester,
) -> Result<v1::GetComplianceReportReply, Status> {
    let (inventory, stale) = read(&guard, &requester, "writ:GetComplianceReport").await?;
    let resource = format!("node {}", guard.cluster.local.node);
    let stale = stale.map(|detail| v1::ComplianceFinding { resource, detail, unknown: true });
    let mut checks = inventory.checks();
    checks.push(v1::ComplianceCheck { id: "current-data".into(), findings: Vec::from_iter(stale) });
    let account_id = signed(&requester)?.0.account.to_string();
    Ok(v1::GetComplianceReportReply { account_id, generated_ms: clock::wall().ms(), checks })
}

async fn apply(
    guard: Arc<Guard>,
    dispatcher: Arc<Dispatcher>,
    requester: Requester,
    dry_run: bool,
) -> Result<v1::ApplyCompliancePresetReply, Status> {
    let (inventory, stale) = read(&guard, &requester, "writ:ApplyCompliancePreset").await?;
    if let Some(cause) = stale {
        return Err(Status::unavailable(format!("the preset needs current data: {cause}")));
    }
    let iam = IamCalls { guard, dispatcher };
    let mut reply = v1::ApplyCompliancePresetReply::default();
    let plan = inventory.preset(signed(&requester)?.0.unique_id());
    for Change { action, parameters, resource, detail } in plan {
        let (status, reason) = match parameters {
            Err(reason) => ("skipped", reason.to_owned()),
            Ok(_) if dry_run => ("planned", String::new()),
            Ok(parameters) => {
                let pairs: Vec<(&str, &str)> =
                    parameters.iter().map(|(name, value)| (*name, value.as_str())).collect();
                match iam.call_as(&requester, action, pairs).await {
                    Ok((_, token)) => {
                        reply.consistency_token = token;
                        ("applied", String::new())
                    }
                    Err(status) => ("failed", status.message().to_owned()),
                }
            }
        };
        let (action, status) = (action.to_owned(), status.to_owned());
        reply.changes.push(v1::PresetChange { action, resource, detail, status, reason });
    }
    Ok(reply)
}

/// Returns the caller's account, and the reason why it may be out of date, if there is one.
async fn read(
    guard: &Guard,
    requester: &Requester,
    action: &str,
) -> Result<(Inventory, Option<String>), Status> {
    let account = signed(requester)?.0.account;
    authorize(guard, requester, action, Concern::Account).await?;
    let current = read_barrier::reached(&guard.cluster, REACH_WITHIN).await;
    let level = guard.cluster.core.peek(|node| node.control().feature_level());
    let is_upgrading = level.map_err(super::stopping)? < KEY_USES_LEVEL;
    let upgrading = "replicas report key uses only after all nodes are upgraded";
    let stale = current.err().map(|cause| cause.to_string());
    let stale = stale.or_else(|| is_upgrading.then(|| upgrading.to_owned()));
    let read =
        guard.cluster.core.answer(|node| Inventory::of(node.identity(), account, clock::wall()));
    Ok((read.await.map_err(no_answer)?.0, stale))
}
