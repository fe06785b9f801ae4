//! The operations behind `writ import` and `writ export`.
//!
//! **Invariants.** Each imported entity has its own transaction and audit record. A failure of one
//! entity is a result, and a failure of the node fails the call.

use std::sync::Arc;

use aws_api::Service;
use cli_common::dump;
use futures_util::future::join_all;
use identity::{Command, Identity, Organization, Page, Reply, import::ImportEntity};
use model::AccountId;
use node::Refusal;
use rpc::IMPORT_ENTITIES_MAX;
use serde_json::{Value, json};
use wire::v1::{self, ImportMode, ImportOutcome};

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT, with_ctx},
    dispatch::Dispatcher,
    error::Kind,
    iam,
};

pub(super) const PAGE_ITEMS: usize = 200;
const IMPORT: Permission = Permission::Account("writ:ImportAccount");

pub(crate) async fn import(
    call: Call,
    request: v1::ImportEntitiesRequest,
) -> Result<v1::ImportEntitiesReply, Error> {
    let account_id = call.caller()?.0.account.to_string();
    let v1::ImportEntitiesRequest { entities, mode, dry_run, planned_count } = request;
    let mode =
        ImportMode::try_from(mode).map_err(|_| Error::invalid("`mode` has an unknown value"))?;
    if entities.len() > IMPORT_ENTITIES_MAX {
        let message = format!("`entities` is over its limit of {IMPORT_ENTITIES_MAX}");
        return Err(Error::invalid(message));
    }
    let parameters = json!({ "entities": entities.len(), "dryRun": dry_run });
    let operation = Operation::new(WRIT, "ImportAccount", IMPORT, parameters);
    call.clone().change(operation, |_| async { Ok(()) }).await?;
    let commands = entities.into_iter().map(|entity| ImportEntity { entity, mode });
    let results = if dry_run {
        plan(&call, commands.collect(), planned_count as usize).await?
    } else {
        // Concurrent commands share their disk syncs.
        let writes = commands.map(|command| write(call.another(), command));
        join_all(writes).await.into_iter().collect::<Result<_, _>>()?
    };
    let core = &call.guard.cluster.core;
    let (path, consistency_token) =
        core.read(|node| node.identity().organization().map(Organization::path)).await?;
    let organization_path = path.unwrap_or_default();
    Ok(v1::ImportEntitiesReply { results, account_id, consistency_token, organization_path })
}

pub(crate) async fn export(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    marker: Option<String>,
) -> Result<v1::ExportEntitiesReply, Error> {
    let items = PAGE_ITEMS.to_string();
    let mut parameters = vec![("MaxItems", items.as_str())];
    parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
    let action = "GetAccountAuthorizationDetails";
    let result =
        iam::run(dispatcher, call.clone(), Service::Iam, action, &parameters).await?.result;
    let read = call.query(|node, ctx| Ok(page(node.identity(), ctx.caller.account, result)));
    Ok(read.await?.0)
}

/// Adds the facts that IAM's result lacks to one page of it.
pub(super) fn page(
    identity: &Identity,
    account: AccountId,
    mut result: Value,
) -> v1::ExportEntitiesReply {
    mark_disabled_users(identity, account, &mut result);
    let contested = identity.contested_entities(account);
    let ids = dump::entities(&result).filter_map(|(_, entity)| dump::id(entity)?.parse().ok());
    v1::ExportEntitiesReply {
        contested_ids: ids.filter(|id| contested.contains(id)).map(|id| id.to_string()).collect(),
        json: result.to_string(),
        has_conflicts: !identity.conflicts(account, &Page::default()).items.is_empty(),
        has_grants: false,
    }
}

async fn plan(
    call: &Call,
    commands: Vec<ImportEntity>,
    mut planned_count: usize,
) -> Result<Vec<v1::ImportResult>, Error> {
    let ((caller, request), mut results) = (call.caller()?, Vec::new());
    for command in commands {
        let result = call.guard.cluster.core.peek(with_ctx(caller, request, |node, ctx| {
            match identity::import::dry_run(node.identity(), ctx, &command, planned_count) {
                Ok((result, level)) if level <= node.control().feature_level() => result,
                Ok(_) => failed(&Error::for_grpc(&Refusal::FeatureLevel)),
                Err(error) => failed(&error.into()),
            }
        }))?;
        planned_count += usize::from(result.outcome() == ImportOutcome::Created);
        results.push(result);
        tokio::task::yield_now().await;
    }
    Ok(results)
}

async fn write(call: Call, command: ImportEntity) -> Result<v1::ImportResult, Error> {
    let operation =
        Operation::new(WRIT, "ImportEntity", Permission::InBody, audit_parameters(&command));
    let written = call.change(operation, |call| async move {
        match call.execute(Command::ImportEntity(Box::new(command))).await? {
            // The audit record must show the failure.
            Ok((Reply::ImportEntity(result), _)) if result.outcome() == ImportOutcome::Failed => {
                Err(Error::invalid(result.reason))
            }
            Ok((Reply::ImportEntity(result), _)) => Ok(result),
            Ok(_) => Err(Error::internal("the import has an unexpected reply")),
            Err(refusal) => Err(entity_error(&refusal)),
        }
    });
    match written.await {
        Err(error) if matches!(error.kind, Kind::Invalid | Kind::Denied) => Ok(failed(&error)),
        other => other,
    }
}

pub(super) fn mark_disabled_users(identity: &Identity, account: AccountId, page: &mut Value) {
    let users = page.get_mut("UserDetailList").and_then(Value::as_array_mut);
    for user in users.into_iter().flatten() {
        let id = user["UserId"].as_str().and_then(|id| id.parse().ok());
        if id.is_some_and(|id| identity::import::is_disabled(identity, account, id)) {
            user["WritDisabled"] = Value::Bool(true);
        }
    }
}

/// A refusal that concerns only one entity becomes `Invalid`, unless it is a denial.
pub(super) fn entity_error(refusal: &Refusal) -> Error {
    let error = Error::for_grpc(refusal);
    let of_entity =
        matches!(refusal, Refusal::Identity(_) | Refusal::TooLarge | Refusal::FeatureLevel);
    if of_entity && error.kind != Kind::Denied { Error::invalid(error.api.message) } else { error }
}

fn failed(error: &Error) -> v1::ImportResult {
    let (outcome, reason) = (ImportOutcome::Failed.into(), format!("{:.2000}", error.api.message));
    v1::ImportResult { outcome, reason, ..Default::default() }
}

fn audit_parameters(ImportEntity { entity, mode }: &ImportEntity) -> Value {
    // The trail drops oversized parameters as a whole, which would lose the ARN.
    const TEXT_BYTES_MAX: usize = 12 << 10;
    let text = |text: &str| match text.len() {
        ..=TEXT_BYTES_MAX => json!(text),
        _ => json!({ "sha256": rpc::peer::sha256_hex(text.as_bytes()) }),
    };
    let by_name = |all: &[v1::NamedText]| -> Value {
        all.iter().map(|one| (one.name.clone(), text(&one.text))).collect()
    };
    let grants = entity.granted_groups.iter().chain(&entity.granted_policies);
    let grants: Value = grants.map(|one| (one.name.clone(), one.ends_ms)).collect();
    json!({
        "arn": entity.arn,
        "mode": mode.as_str_name(),
        "documents": by_name(&entity.documents),
        "defaultVersionId": entity.default_version,
        "policyArns": entity.attached_policy_arns,
        "permissionsBoundary": entity.boundary_arn,
        "groupNames": entity.group_names,
        "grantEndsMs": grants,
        "tags": by_name(&entity.tags),
        "assumeRolePolicyDocument": text(&entity.trust_policy),
        "maxSessionDuration": entity.max_session_seconds,
        "roleName": entity.role_name,
        "disabled": entity.disabled,
    })
}
