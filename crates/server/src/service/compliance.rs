//! Checks an account and applies the PCI DSS preset.
//!
//! **Invariants.** Each change runs as the caller's own IAM call. The preset needs every writer's
//! changes first, because a missing write may be a credential's last use or a stricter policy.

mod change;
pub(crate) mod node_controls;
pub(crate) mod schedule;

use identity::reports::compliance::{Change, Inventory};
use serde_json::{Value, json};
use wire::v1;

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    dispatch::REACH_WITHIN,
};
use crate::{cluster::read_barrier, runtime::clock};

pub(crate) async fn get_report(call: Call) -> Result<v1::GetComplianceReportReply, Error> {
    let permission = Permission::Account("writ:GetComplianceReport");
    call.change(Operation::new(WRIT, "GetComplianceReport", permission, Value::Null), report).await
}

pub(crate) async fn apply_preset(
    call: Call,
    dry_run: bool,
) -> Result<v1::ApplyCompliancePresetReply, Error> {
    let permission = Permission::Account("writ:ApplyCompliancePreset");
    let parameters = json!({ "dryRun": dry_run });
    let operation = Operation::new(WRIT, "ApplyCompliancePreset", permission, parameters);
    call.change(operation, move |call| apply(call, dry_run)).await
}

async fn report(call: Call) -> Result<v1::GetComplianceReportReply, Error> {
    let (inventory, stale) = read(&call).await?;
    let resource = format!("node {}", call.guard.cluster.local.node);
    let stale = stale.map(|detail| v1::ComplianceFinding { resource, detail, unknown: true });
    let mut checks = inventory.checks();
    checks.push(v1::ComplianceCheck { id: "current-data".into(), findings: Vec::from_iter(stale) });
    let account_id = call.caller()?.0.account.to_string();
    Ok(v1::GetComplianceReportReply { account_id, generated_ms: clock::wall().ms(), checks })
}

async fn apply(call: Call, dry_run: bool) -> Result<v1::ApplyCompliancePresetReply, Error> {
    let mut reply = v1::ApplyCompliancePresetReply::default();
    for change in plan(&call).await? {
        let (action, resource, detail) =
            (change.action.to_owned(), change.resource.clone(), change.detail.clone());
        let (status, reason) = match change.parameters {
            Err(reason) => ("skipped", reason.to_owned()),
            Ok(_) if dry_run => ("planned", String::new()),
            Ok(_) => match change::make(call.another(), change).await {
                Ok(token) => {
                    reply.consistency_token = token;
                    ("applied", String::new())
                }
                Err(error) => ("failed", error.api.message),
            },
        };
        let status = status.to_owned();
        reply.changes.push(v1::PresetChange { action, resource, detail, status, reason });
    }
    Ok(reply)
}

async fn plan(call: &Call) -> Result<Vec<Change>, Error> {
    let (inventory, stale) = read(call).await?;
    if let Some(cause) = stale {
        return Err(Error::unavailable(format!("the preset needs current data: {cause}")));
    }
    Ok(inventory.preset_for(call.caller()?.0))
}

/// Returns the caller's account, and the reason why it may be out of date, if there is one.
async fn read(call: &Call) -> Result<(Inventory, Option<String>), Error> {
    let current = read_barrier::reached(&call.guard.cluster, REACH_WITHIN).await;
    let stale = current.err().map(|cause| cause.to_string());
    let read =
        call.query(|node, ctx| Ok(Inventory::of(node.identity(), ctx.caller.account, ctx.now)));
    Ok((read.await?.0, stale))
}
