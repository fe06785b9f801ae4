//! `Transfer`: the calls behind `writ import` and `writ export`.
//!
//! **Invariants.** Each imported entity has its own transaction and audit record. A failure of one
//! entity is a result, and a failure of the node fails the call.

use std::sync::Arc;

use futures_util::future::join_all;
use identity::{Command, Ctx, Identity, Page, Reply, import::ImportEntity};
use model::AccountId;
use node::Refusal;
use rpc::{
    IMPORT_ENTITIES_MAX,
    v1::transfer_server::{Transfer, TransferServer},
};
use serde_json::{Value, json};
use tonic::{Code, Request, Response, Status};
use wire::v1::{self, ImportMode, ImportOutcome};

use super::{
    Concern, Guard, Requester, authorize, changes::recorded, conflicts::refusal_status, counted,
    iam_calls::IamCalls, refused, signed, stopping, who,
};
use crate::{
    engine::handle::{Execute, Executed},
    runtime::{clock, random},
    service::dispatch::Dispatcher,
};

const IMPORT: &str = "writ:ImportAccount";
/// The status of a failure that concerns only one entity.
const REJECTED: Code = Code::InvalidArgument;

pub(super) fn server(guard: Arc<Guard>, dispatcher: Arc<Dispatcher>) -> TransferServer<IamCalls> {
    TransferServer::new(IamCalls { guard, dispatcher })
}

#[tonic::async_trait]
impl Transfer for IamCalls {
    async fn import_entities(
        &self,
        request: Request<v1::ImportEntitiesRequest>,
    ) -> Result<Response<v1::ImportEntitiesReply>, Status> {
        counted(&self.guard, "ImportEntities", async {
            let requester = who(&self.guard, &request)?;
            let account_id = signed(&requester)?.0.account.to_string();
            let results = self.import(&requester, request.into_inner()).await?;
            let read = self.guard.cluster.core.read(|_| ()).await;
            let ((), consistency_token) = read.map_err(stopping)?;
            Ok(v1::ImportEntitiesReply { results, account_id, consistency_token })
        })
        .await
    }

    async fn export_entities(
        &self,
        request: Request<v1::ExportEntitiesRequest>,
    ) -> Result<Response<v1::ExportEntitiesReply>, Status> {
        counted(&self.guard, "ExportEntities", async {
            let account = signed(&who(&self.guard, &request)?)?.0.account;
            let mut parameters = vec![("MaxItems", "200")];
            parameters.extend(request.get_ref().marker.as_deref().map(|marker| ("Marker", marker)));
            let (mut page, _token) =
                self.call(&request, "GetAccountAuthorizationDetails", parameters).await?;
            let read = self.guard.cluster.core.read(|node| {
                mark_disabled_users(node.identity(), account, &mut page);
                !node.identity().conflicts(account, &Page::default()).items.is_empty()
            });
            let (has_conflicts, _token) = read.await.map_err(stopping)?;
            Ok(v1::ExportEntitiesReply { json: page.to_string(), has_conflicts })
        })
        .await
    }
}

impl IamCalls {
    async fn import(
        &self,
        requester: &Requester,
        request: v1::ImportEntitiesRequest,
    ) -> Result<Vec<v1::ImportResult>, Status> {
        let v1::ImportEntitiesRequest { entities, mode, dry_run, planned_count } = request;
        let mode = ImportMode::try_from(mode)
            .map_err(|_| Status::invalid_argument("`mode` has an unknown value"))?;
        if entities.len() > IMPORT_ENTITIES_MAX {
            let message = format!("`entities` is over its limit of {IMPORT_ENTITIES_MAX}");
            return Err(Status::invalid_argument(message));
        }
        let parameters = json!({ "entities": entities.len(), "dryRun": dry_run });
        let permit = |guard: Arc<Guard>, requester, _| async move {
            authorize(&guard, &requester, IMPORT, Concern::Account).await
        };
        recorded(&self.guard, requester.clone(), "ImportAccount", parameters, permit).await?;
        let commands: Vec<_> =
            entities.into_iter().map(|entity| ImportEntity { entity, mode }).collect();
        if dry_run {
            return self.plan(requester, commands, planned_count as usize).await;
        }
        // Concurrent commands share their disk syncs.
        let writes = commands.into_iter().map(|command| self.write(requester.clone(), command));
        join_all(writes).await.into_iter().collect()
    }

    async fn plan(
        &self,
        requester: &Requester,
        commands: Vec<ImportEntity>,
        mut planned_count: usize,
    ) -> Result<Vec<v1::ImportResult>, Status> {
        let (caller, request) = signed(requester)?;
        let (entropy, mut results) = (&random::entropy(), Vec::new());
        for command in commands {
            let planned = self.guard.cluster.core.peek(|node| {
                let (keys, accounts) = (node.keys(), node.accounts());
                let ctx = Ctx { now: clock::wall(), entropy, caller, request, keys, accounts };
                match identity::import::dry_run(node.identity(), &ctx, &command, planned_count) {
                    Ok((result, level)) if level <= node.control().feature_level() => result,
                    Ok(_) => failed(&refusal_status(&Refusal::FeatureLevel)),
                    Err(error) => failed(&refused(&error)),
                }
            });
            let result = planned.map_err(stopping)?;
            planned_count += usize::from(result.outcome() == ImportOutcome::Created);
            results.push(result);
            tokio::task::yield_now().await;
        }
        Ok(results)
    }

    async fn write(
        &self,
        requester: Requester,
        command: ImportEntity,
    ) -> Result<v1::ImportResult, Status> {
        let parameters = audit_parameters(&command);
        let change = move |guard: Arc<Guard>, requester, request_id| async move {
            let (caller, request) = signed(&requester)?;
            let (caller, request) = (caller.clone(), request.clone());
            let command = Command::ImportEntity(Box::new(command));
            let execute = Execute { caller, request, request_id, command };
            let executed = guard.cluster.core.execute(execute).await.map_err(stopping)?;
            let executed = executed.map_err(|refusal| entity_status(&refusal))?;
            let Executed::Done(node::Answer { reply: Reply::ImportEntity(result), .. }) = executed
            else {
                return Err(Status::internal("the import has an unexpected reply"));
            };
            // The audit record must show the failure.
            if result.outcome() == ImportOutcome::Failed {
                return Err(Status::new(REJECTED, result.reason));
            }
            Ok(result)
        };
        match recorded(&self.guard, requester, "ImportEntity", parameters, change).await {
            Err(status) if [REJECTED, Code::PermissionDenied].contains(&status.code()) => {
                Ok(failed(&status))
            }
            other => other,
        }
    }
}

fn mark_disabled_users(identity: &Identity, account: AccountId, page: &mut Value) {
    let users = page.get_mut("UserDetailList").and_then(Value::as_array_mut);
    for user in users.into_iter().flatten() {
        let id = user["UserId"].as_str().and_then(|id| id.parse().ok());
        if id.is_some_and(|id| identity::import::is_disabled(identity, account, id)) {
            user["WritDisabled"] = Value::Bool(true);
        }
    }
}

fn entity_status(refusal: &Refusal) -> Status {
    let status = refusal_status(refusal);
    let of_entity =
        matches!(refusal, Refusal::Identity(_) | Refusal::TooLarge | Refusal::FeatureLevel);
    if of_entity && status.code() != Code::PermissionDenied {
        return Status::new(REJECTED, status.message());
    }
    status
}

fn failed(status: &Status) -> v1::ImportResult {
    let (outcome, reason) = (ImportOutcome::Failed.into(), format!("{:.2000}", status.message()));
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
    json!({
        "arn": entity.arn,
        "mode": mode.as_str_name(),
        "documents": by_name(&entity.documents),
        "defaultVersionId": entity.default_version,
        "policyArns": entity.attached_policy_arns,
        "permissionsBoundary": entity.boundary_arn,
        "groupNames": entity.group_names,
        "tags": by_name(&entity.tags),
        "assumeRolePolicyDocument": text(&entity.trust_policy),
        "maxSessionDuration": entity.max_session_seconds,
        "roleName": entity.role_name,
        "disabled": entity.disabled,
    })
}
