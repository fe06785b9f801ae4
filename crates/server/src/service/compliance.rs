//! Checks an account and applies the PCI DSS preset.
//!
//! **Invariants.** Each change runs as the caller's own IAM call. The preset needs every writer's
//! changes first, because a missing write may be a credential's last use or a stricter policy.

pub(crate) mod node_controls;

use std::sync::Arc;

use aws_api::Service;
use identity::reports::compliance::{Change, Inventory};
use serde_json::{Value, json};
use wire::v1;

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    dispatch::{Dispatcher, REACH_WITHIN},
    iam,
};
use crate::{cluster::read_barrier, runtime::clock};

/// The feature level from which replicas report the use of access keys.
const KEY_USES_LEVEL: u32 = 2;

pub(crate) async fn get_report(call: Call) -> Result<v1::GetComplianceReportReply, Error> {
    let permission = Permission::Account("writ:GetComplianceReport");
    call.change(Operation::new(WRIT, "GetComplianceReport", permission, Value::Null), report).await
}

pub(crate) async fn apply_preset(
    call: Call,
    dispatcher: Arc<Dispatcher>,
    dry_run: bool,
) -> Result<v1::ApplyCompliancePresetReply, Error> {
    let permission = Permission::Account("writ:ApplyCompliancePreset");
    let parameters = json!({ "dryRun": dry_run });
    let operation = Operation::new(WRIT, "ApplyCompliancePreset", permission, parameters);
    call.change(operation, move |call| apply(call, dispatcher, dry_run)).await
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

async fn apply(
    call: Call,
    dispatcher: Arc<Dispatcher>,
    dry_run: bool,
) -> Result<v1::ApplyCompliancePresetReply, Error> {
    let (inventory, stale) = read(&call).await?;
    if let Some(cause) = stale {
        return Err(Error::unavailable(format!("the preset needs current data: {cause}")));
    }
    let mut reply = v1::ApplyCompliancePresetReply::default();
    let plan = inventory.preset(call.caller()?.0.unique_id());
    for Change { action, parameters, resource, detail } in plan {
        let (status, reason) = match parameters {
            Err(reason) => ("skipped", reason.to_owned()),
            Ok(_) if dry_run => ("planned", String::new()),
            Ok(parameters) => {
                let pairs: Vec<(&str, &str)> =
                    parameters.iter().map(|(name, value)| (*name, value.as_str())).collect();
                match iam::run(&dispatcher, call.another(), Service::Iam, action, &pairs).await {
                    Ok(called) => {
                        reply.consistency_token = called.token;
                        ("applied", String::new())
                    }
                    Err(error) => ("failed", error.api.message),
                }
            }
        };
        let (action, status) = (action.to_owned(), status.to_owned());
        reply.changes.push(v1::PresetChange { action, resource, detail, status, reason });
    }
    Ok(reply)
}

/// Returns the caller's account, and the reason why it may be out of date, if there is one.
async fn read(call: &Call) -> Result<(Inventory, Option<String>), Error> {
    let current = read_barrier::reached(&call.guard.cluster, REACH_WITHIN).await;
    let level = call.guard.cluster.core.peek(|node| node.control().feature_level());
    let is_upgrading = level? < KEY_USES_LEVEL;
    let upgrading = "replicas report key uses only after all nodes are upgraded";
    let stale = current.err().map(|cause| cause.to_string());
    let stale = stale.or_else(|| is_upgrading.then(|| upgrading.to_owned()));
    let read =
        call.query(|node, ctx| Ok(Inventory::of(node.identity(), ctx.caller.account, ctx.now)));
    Ok((read.await?.0, stale))
}
