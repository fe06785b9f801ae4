//! The table of operations. A new unary operation needs its messages, its function and its row.
//!
//! A row gives the gRPC method and its messages, whether the call reads or changes, the API keys
//! that it accepts, the actions that its function may demand, and one of:
//!
//! | Form | Meaning |
//! |---|---|
//! | `unary(CALL)`, `parts(CALL)` | [`Serve::Unary`] and [`Serve::Parts`], at `/v1/NAME` |
//! | `check(ROUTE)`, `stream(ROUTE)` | The operation has handlers of its own |
//! | `grpc_only(KIND, REASON)` | A stream without an HTTP route |

use identity::Command::{
    ApproveAccessRequest, CancelAccessRequest, DenyAccessRequest, DisableUser, EnableUser,
};
use wire::{Message as _, v1};

use super::{Accepts, Effect, Row, Serve, decode};
use crate::service::{
    access::{compare, findings, questions},
    access_requests,
    admin::{accounts, certificates, join_tokens, keys, members, profile, unshared},
    api_keys, catalog,
    compliance::{self, node_controls},
    conflicts::{causes, messages as conflicts},
    grants, history, instances, offboarding, reads,
    sign_in::users,
    status, transfer, undelete, waits,
};

macro_rules! operations {
    (
        |$call:ident, $request:ident, $node:ident|
        $($service:ident.$name:ident($input:ident) -> $output:ident, $effect:ident, $accepts:ident,
            $actions:literal, $form:ident($($argument:tt)*);)*
    ) => {
        pub(crate) static OPERATIONS: &[Row] = &[$(Row {
            service: stringify!($service),
            name: stringify!($name),
            effect: Effect::$effect,
            accepts: Accepts::$accepts,
            serve: serve!($form($($argument)*), $call, $request: $input, $node, $output),
            #[cfg(test)]
            description: super::reference::Description {
                messages: [stringify!($input), stringify!($output)],
                actions: $actions,
                route: super::reference::route!($form($($argument)*)),
            },
        }),*];
    };
}

macro_rules! serve {
    (unary($body:expr), $($rest:tt)*) => { Serve::Unary(serve!(function($body), $($rest)*)) };
    (parts($body:expr), $($rest:tt)*) => { Serve::Parts(serve!(function($body), $($rest)*)) };
    (check($route:literal), $($rest:tt)*) => { Serve::Check };
    (stream($route:literal), $($rest:tt)*) => { Serve::Stream };
    (grpc_only($kind:ident, $reason:literal), $($rest:tt)*) => { Serve::$kind };
    (
        function($body:expr),
        $call:ident, $request:ident: $input:ident, $node:ident, $output:ident
    ) => {
        |$call, bytes, $node| {
            Box::pin(async move {
                let $request: v1::$input = decode(stringify!($input), bytes)?;
                let _unused_by_some_rows = (&$request, $node);
                let reply: v1::$output = $body.await?;
                Ok(reply.encode_to_vec())
            })
        }
    };
}

operations! { |call, request, node|
    Authorization.Check(CheckRequest) -> CheckReply, Read, AnyKey,
        "writ:Check", check("POST /v1/check");
    Authorization.BatchCheck(BatchCheckRequest) -> BatchCheckReply, Read, AnyKey,
        "writ:Check", check("POST /v1/check/batch");
    Authorization.StreamCheck(CheckRequest) -> CheckReply, Read, AnyKey,
        "writ:Check", grpc_only(Check, "A stream in both directions. Send batches.");
    Authorization.Authenticate(AuthenticateRequest) -> CheckReply, Read, AnyKey,
        "writ:Check", check("POST /v1/authenticate");
    Plans.Plan(PlanRequest) -> PlanReply, Read, AnyKey,
        "writ:Plan", check("POST /v1/plan");
    ChangeFeed.WatchChanges(WatchChangesRequest) -> ChangeBatch, Read, AnyKey,
        "writ:WatchChanges", stream("GET /v1/changes");
    Propagation.WaitForPropagation(WaitRequest) -> WaitEvent, Read, AnyKey,
        "writ:WaitForPropagation", stream("POST /v1/wait");
    Propagation.CompareTokens(CompareTokensRequest) -> CompareTokensReply, Read, AnyKey,
        "writ:WaitForPropagation", unary(waits::compare(call, request));

    Grants.CreateGrant(GrantRequest) -> GrantReply, Change, OperationsKey,
        "iam:AddUserToGroup iam:AttachUserPolicy iam:AttachGroupPolicy iam:AttachRolePolicy",
        unary(grants::create(call, request));
    Grants.ExtendGrant(GrantRequest) -> GrantReply, Change, OperationsKey,
        "iam:AddUserToGroup iam:AttachUserPolicy iam:AttachGroupPolicy iam:AttachRolePolicy",
        unary(grants::extend(call, request));
    Grants.EndGrant(EndGrantRequest) -> GrantReply, Change, OperationsKey,
        "iam:RemoveUserFromGroup iam:DetachUserPolicy iam:DetachGroupPolicy iam:DetachRolePolicy",
        unary(grants::end(call, request));
    Grants.ListGrants(ListGrantsRequest) -> ListGrantsReply, Read, OperationsKey,
        "writ:ListGrants", unary(grants::list(call, request));

    AccessRequests.GetOwnAccess(GetOwnAccessRequest) -> OwnAccess, Read, OperationsKey,
        "writ:GetOwnAccess", unary(access_requests::own_access(call));
    AccessRequests.RequestAccess(RequestAccessRequest) -> AccessRequestReply, Change, OperationsKey,
        "writ:RequestAccess", unary(access_requests::create(call, request));
    AccessRequests.ApproveAccessRequest(DecideAccessRequest) -> AccessRequestReply, Change,
        OperationsKey, "iam:AddUserToGroup",
        unary(access_requests::decide(call, ApproveAccessRequest, request));
    AccessRequests.DenyAccessRequest(DecideAccessRequest) -> AccessRequestReply, Change,
        OperationsKey, "iam:AddUserToGroup",
        unary(access_requests::decide(call, DenyAccessRequest, request));
    AccessRequests.CancelAccessRequest(DecideAccessRequest) -> AccessRequestReply, Change,
        OperationsKey, "writ:RequestAccess",
        unary(access_requests::decide(call, CancelAccessRequest, request));
    AccessRequests.ListAccessRequests(ListAccessRequestsRequest) -> ListAccessRequestsReply, Read,
        OperationsKey, "writ:ListGrants", unary(access_requests::list(call, request));

    SignIns.CreateSignInLink(CreateSignInLinkRequest) -> CreateSignInLinkReply, Change, NoKey,
        "iam:CreateLoginProfile iam:UpdateLoginProfile iam:DeactivateMFADevice",
        unary(users::create_link(call, &node.console_origin, request));
    SignIns.UnlockUser(UserRequest) -> ChangeSignInReply, Change, OperationsKey,
        "iam:UpdateLoginProfile", unary(users::unlock(call, request));
    SignIns.GetSignInStatus(UserRequest) -> SignInStatus, Read, OperationsKey,
        "iam:GetLoginProfile", unary(users::status(call, &node.sign_in_limits, request));
    SignIns.SetMfaRequirement(MfaRequirement) -> ChangeSignInReply, Change, OperationsKey,
        "iam:UpdateAccountPasswordPolicy", unary(users::require_mfa(call, request));
    SignIns.GetMfaRequirement(GetMfaRequirementRequest) -> MfaRequirement, Read, OperationsKey,
        "iam:GetAccountPasswordPolicy", unary(users::mfa_requirement(call));

    Deletions.ListDeleted(ListDeletedRequest) -> ListDeletedReply, Read, OperationsKey,
        "iam:GetAccountAuthorizationDetails", unary(undelete::list(call, request));
    Deletions.PreviewUndelete(PreviewUndeleteRequest) -> PreviewUndeleteReply, Read, OperationsKey,
        "iam:GetAccountAuthorizationDetails", unary(undelete::preview(call, request));
    Deletions.Undelete(UndeleteRequest) -> UndeleteReply, Change, OperationsKey,
        "iam:GetAccountAuthorizationDetails", unary(undelete::apply(call, request));

    Offboarding.DisableUser(UserRequest) -> OffboardingReply, Change, OperationsKey,
        "iam:UpdateUser", unary(offboarding::set_status(call, DisableUser, request));
    Offboarding.EnableUser(UserRequest) -> OffboardingReply, Change, OperationsKey,
        "iam:UpdateUser", unary(offboarding::set_status(call, EnableUser, request));
    Offboarding.ListCreatedCredentials(UserRequest) -> ListCreatedCredentialsReply, Read,
        OperationsKey, "iam:GetCredentialReport",
        unary(offboarding::created_credentials(call, request));
    Offboarding.RevokeRoleSessions(RevokeRoleSessionsRequest) -> OffboardingReply, Change,
        OperationsKey, "iam:PutRolePolicy", unary(offboarding::revoke_role_sessions(call, request));
    Offboarding.ListJoinTokens(ListJoinTokensRequest) -> ListJoinTokensReply, Read, OperationsKey,
        "writ:ListJoinTokens", unary(join_tokens::list(call));
    Offboarding.RevokeJoinToken(RevokeJoinTokenRequest) -> RevokeJoinTokenReply, Change,
        OperationsKey, "writ:RevokeJoinToken", unary(join_tokens::revoke(call, request));

    Conflicts.ListConflicts(ListConflictsRequest) -> ListConflictsReply, Read, OperationsKey,
        "writ:ListConflicts", unary(conflicts::list(call, request));
    Conflicts.ShowConflict(ShowConflictRequest) -> ShowConflictReply, Read, OperationsKey,
        "writ:ListConflicts", unary(conflicts::show(call, request));
    Conflicts.ResolveConflict(ResolveConflictRequest) -> ResolveConflictReply, Change,
        OperationsKey, "writ:ResolveConflict", unary(conflicts::resolve(call, request));
    Conflicts.WatchConflicts(WatchConflictsRequest) -> ConflictEvent, Read, OperationsKey,
        "writ:ListConflicts", grpc_only(Stream, "A stream without a cursor. Poll `ListConflicts`.");
    Conflicts.ListConflictCauses(ListConflictCausesRequest) -> ListConflictCausesReply, Read,
        OperationsKey, "writ:ListConflicts", unary(causes::list(call, request));
    Conflicts.PreviewConflictCause(PreviewConflictCauseRequest) -> PreviewConflictCauseReply, Read,
        OperationsKey, "writ:ListConflicts writ:ComparePrincipalAccess",
        unary(causes::preview(call, request));
    Conflicts.ResolveConflictCause(ResolveConflictCauseRequest) -> ResolveConflictCauseReply,
        Change, OperationsKey, "writ:ResolveConflict", unary(causes::resolve(call, request));

    Access.WhoCan(WhoCanRequest) -> WhoCanReply, Read, OperationsKey,
        "writ:ListPrincipalsWithAccess", unary(questions::who_can(call, request));
    Access.WhatCan(WhatCanRequest) -> WhatCanReply, Read, OperationsKey,
        "writ:GetPrincipalAccess", unary(questions::what_can(call, request));
    Access.CompareAccess(CompareAccessRequest) -> CompareAccessReply, Read, OperationsKey,
        "writ:ComparePrincipalAccess", unary(compare::differences(call, request));
    Access.ListFindings(ListFindingsRequest) -> ListFindingsReply, Read, OperationsKey,
        "writ:ListAccessFindings writ:GetComplianceReport", parts(findings::list(call, request));

    Findings.AcceptFinding(AcceptFindingRequest) -> ChangeFindingReply, Change, OperationsKey,
        "writ:AcceptAccessFinding", unary(findings::accept(call, request));
    Findings.ReopenFinding(ReopenFindingRequest) -> ChangeFindingReply, Change, OperationsKey,
        "writ:AcceptAccessFinding", unary(findings::reopen(call, request));

    ApiKeys.CreateApiKey(CreateApiKeyRequest) -> CreateApiKeyReply, Change, NoKey,
        "iam:CreateServiceSpecificCredential iam:CreateAccessKey",
        unary(api_keys::create(call, &node.dispatcher, request));
    ApiKeys.ListApiKeys(ListApiKeysRequest) -> ListApiKeysReply, Read, OperationsKey,
        "iam:ListServiceSpecificCredentials",
        unary(api_keys::list(call, &node.dispatcher, request));
    ApiKeys.RevokeApiKey(RevokeApiKeyRequest) -> RevokeApiKeyReply, Change, OperationsKey,
        "iam:DeleteServiceSpecificCredential",
        unary(api_keys::revoke(call, &node.dispatcher, request));

    Instances.RegisterInstance(RegisterInstanceRequest) -> RegisterInstanceReply, Change, NoKey,
        "iam:RegisterInstance iam:PassRole",
        unary(instances::register(call, &node.dispatcher, request));
    Instances.ListInstances(ListInstancesRequest) -> ListInstancesReply, Read, OperationsKey,
        "iam:ListInstances", unary(instances::list(call, &node.dispatcher, request));
    Instances.RevokeInstance(RevokeInstanceRequest) -> RevokeInstanceReply, Change, OperationsKey,
        "iam:RevokeInstance", unary(instances::revoke(call, &node.dispatcher, request));

    ServiceCatalog.PutService(PutServiceRequest) -> ChangeServiceReply, Change, OperationsKey,
        "writ:PutService", unary(catalog::put(call, request));
    ServiceCatalog.DeleteService(ServiceRequest) -> ChangeServiceReply, Change, OperationsKey,
        "writ:DeleteService", unary(catalog::delete(call, request));
    ServiceCatalog.GetService(ServiceRequest) -> GetServiceReply, Read, OperationsKey,
        "writ:GetService", unary(catalog::get(call, request));
    ServiceCatalog.ListServices(ListServicesRequest) -> ListServicesReply, Read, OperationsKey,
        "writ:ListServices", unary(catalog::list(call));

    // An imported role can trust the key's holder, which would then get sessions.
    Transfer.ImportEntities(ImportEntitiesRequest) -> ImportEntitiesReply, Change, NoKey,
        "writ:ImportAccount", unary(transfer::import(call, request));
    Transfer.ExportEntities(ExportEntitiesRequest) -> ExportEntitiesReply, Read, OperationsKey,
        "iam:GetAccountAuthorizationDetails",
        unary(transfer::export(call, &node.dispatcher, request.marker));
    Transfer.ExportHistory(ExportHistoryRequest) -> ExportHistoryReply, Read, OperationsKey,
        "iam:GetAccountAuthorizationDetails", unary(history::export(call, request));
    Reads.Query(QueryRequest) -> QueryReply, Read, OperationsKey,
        "", unary(reads::query(call, &node.dispatcher, request));

    Compliance.GetComplianceReport(GetComplianceReportRequest) -> GetComplianceReportReply, Read,
        OperationsKey, "writ:GetComplianceReport", unary(compliance::get_report(call));
    Compliance.ApplyCompliancePreset(ApplyCompliancePresetRequest) -> ApplyCompliancePresetReply,
        Change, OperationsKey, "writ:ApplyCompliancePreset",
        unary(compliance::apply_preset(call, request.dry_run));
    Compliance.ListNodeControls(ListNodeControlsRequest) -> ListNodeControlsReply, Read,
        OperationsKey, "writ:GetClusterStatus", unary(node_controls::list(call, &node.controls));

    Cluster.GetStatus(GetStatusRequest) -> GetStatusReply, Read, OperationsKey,
        "writ:GetClusterStatus", unary(status::cluster(call));
    Cluster.GetNodeReport(GetNodeReportRequest) -> GetNodeReportReply, Read, OperationsKey,
        "writ:GetClusterStatus",
        unary(status::node_and_process(call, request, node.tls.as_deref(), &node.process));
    Membership.DescribeReplica(DescribeReplicaRequest) -> DescribeReplicaReply, Read,
        OperationsKey, "writ:GetClusterStatus",
        unary(status::replica::describe(call, request.node, node.tls.as_deref(), &node.process));
    Cluster.CreateJoinToken(CreateJoinTokenRequest) -> CreateJoinTokenReply, Change, NoKey,
        "writ:CreateJoinToken", unary(members::create_join_token(call, request));
    Cluster.CreateAccount(CreateAccountRequest) -> CreateAccountReply, Change, NoKey,
        "writ:CreateAccount", unary(accounts::create(call, request));
    Cluster.RemoveNode(RemoveNodeRequest) -> RemoveNodeReply, Change, OperationsKey,
        "writ:RemoveNode", unary(members::remove_node(call, request));
    Console.CreateRootLink(CreateRootLinkRequest) -> CreateRootLinkReply, Change, NoKey,
        "writ:CreateRootLink",
        unary(accounts::create_root_link(call, node.console_origin.clone(), request));
    Backup.CreateBackup(CreateBackupRequest) -> CreateBackupReply, Read, NoKey,
        "writ:CreateBackup", grpc_only(Stream, "A stream of any size. Use `writ backup create`.");

    Membership.SetClusterProfile(SetProfile) -> SetClusterProfileReply, Change, OperationsKey,
        "writ:SetClusterProfile", unary(profile::set(call, request));
    Membership.ListUnsharedWrites(ListUnsharedWritesRequest) -> ListUnsharedWritesReply, Read,
        OperationsKey, "writ:RemoveNode", unary(unshared::list(call, request));
    // The writes can hold credentials.
    Membership.ResubmitWrites(ResubmitWritesRequest) -> ResubmitWritesReply, Change, NoKey,
        "writ:RemoveNode", unary(unshared::resubmit(call, request));

    Keys.GetKeyStatus(GetKeyStatusRequest) -> GetKeyStatusReply, Read, OperationsKey,
        "writ:GetKeyStatus", unary(keys::status(call, node.keks.as_ref()));
    Keys.RotateKey(RotateKeyRequest) -> RotateKeyReply, Change, OperationsKey,
        "writ:RotateKey", unary(keys::rotate(call, node.keks.clone(), request));
    Certificates.GetCertificateStatus(GetCertificateStatusRequest) -> CertificateStatus, Read,
        OperationsKey, "writ:GetKeyStatus", unary(certificates::status(call, node.keks.as_deref()));
    Certificates.RotateCa(RotateCaRequest) -> RotateCaReply, Change, OperationsKey,
        "writ:RotateKey", unary(certificates::rotate(call, node.keks.clone(), request.delay_ms));
    Certificates.RetireCa(RetireCaRequest) -> RetireCaReply, Change, OperationsKey,
        "writ:RotateKey", unary(certificates::retire(call, node.keks.clone(), request));
}
