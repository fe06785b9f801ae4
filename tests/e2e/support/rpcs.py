"""The RPCs that a replica's key must not call, and valid requests for them."""

import datetime
import hmac

from support.clients import Json
from support.cluster import Credentials

REFUSED = {
    "Access": "WhoCan WhatCan CompareAccess ListFindings",
    "AccessRequests": "GetOwnAccess RequestAccess ApproveAccessRequest DenyAccessRequest "
    "CancelAccessRequest ListAccessRequests",
    "SignIns": "CreateSignInLink UnlockUser GetSignInStatus SetMfaRequirement GetMfaRequirement",
    "Findings": "AcceptFinding ReopenFinding",
    "ApiKeys": "CreateApiKey ListApiKeys RevokeApiKey",
    "Instances": "RegisterInstance ListInstances RevokeInstance",
    "AuditTrail": "SearchTrail",
    "Authorization": "Check BatchCheck StreamCheck Authenticate",
    "Deletions": "ListDeleted PreviewUndelete Undelete",
    "Downloads": "ExportTrail",
    "Grants": "CreateGrant ExtendGrant EndGrant ListGrants",
    "Keys": "GetKeyStatus RotateKey",
    "Backup": "CreateBackup",
    "Certificates": "GetCertificateStatus RotateCa RetireCa",
    "ChangeFeed": "WatchChanges",
    "Cluster": "GetStatus GetNodeReport CreateJoinToken CreateAccount RemoveNode",
    "Compliance": "GetComplianceReport ApplyCompliancePreset ListNodeControls GetNodeControls",
    "Conflicts": "ListConflicts ShowConflict ResolveConflict WatchConflicts "
    "ListConflictCauses PreviewConflictCause ResolveConflictCause",
    "Console": "CreateRootLink",
    "Offboarding": "DisableUser EnableUser ListCreatedCredentials RevokeRoleSessions "
    "ListJoinTokens RevokeJoinToken",
    "Member": "ReportStop ReadTransactions ServeStale Drain",
    "Membership": "SetClusterProfile ListUnsharedWrites ResubmitWrites DescribeReplica",
    "Peer": "Leave",
    "Plans": "Plan",
    "Propagation": "WaitForPropagation CompareTokens",
    "Raft": "AppendEntries Vote PreVote InstallSnapshot TransferLeader OfferLead",
    "Reads": "Query",
    "Sequencer": "Forward ForwardAnnounced Announce Report",
    "ServiceCatalog": "PutService DeleteService GetService ListServices",
    "Transfer": "ImportEntities ExportEntities ExportHistory",
    "Renewal": "DescribeCertificate",
}
_GRANT = {"subject": {"user": "any", "member_of": "any"}}
DECISIONS = [f"AccessRequests/{verb}AccessRequest" for verb in ("Approve", "Deny", "Cancel")]
# Well-formed requests, for the RPCs that validate before they authorize.
REQUESTS = {
    "Access/CompareAccess": {"group": {"group": "arn:aws:iam::123456789012:group/any"}},
    "AccessRequests/RequestAccess": {"group": "any", "duration_seconds": 60, "reason": "any"},
    **{rpc: {"id": "0" * 16, "comment": "any", "duration_seconds": 60} for rpc in DECISIONS},
    "Authorization/Authenticate": {"principal": "any", "service": "any"},
    "SignIns/CreateSignInLink": {"user": "any"},
    "SignIns/UnlockUser": {"user": "any"},
    "SignIns/GetSignInStatus": {"user": "any"},
    "SignIns/SetMfaRequirement": {"required": True},
    "ApiKeys/CreateApiKey": {"user": "any"},
    "ApiKeys/RevokeApiKey": {"user": "any", "id": "APIK" + "A" * 17},
    "Grants/CreateGrant": _GRANT | {"duration_seconds": 60},
    "Grants/ExtendGrant": _GRANT | {"duration_seconds": 60},
    "Grants/EndGrant": _GRANT,
    "Instances/RegisterInstance": {"name": "any", "instance_profile": "any"},
    "Instances/RevokeInstance": {"name": "any"},
    "Conflicts/ShowConflict": {"id": "0" * 20},
    "Conflicts/ResolveConflict": {"id": "0" * 20, "choice": "1"},
    "Conflicts/PreviewConflictCause": {"id": "0" * 20, "decision": "keep"},
    "Conflicts/ResolveConflictCause": {"id": "0" * 20, "decision": "keep"},
    "Console/CreateRootLink": {"account_id": "123456789012"},
    "Offboarding/DisableUser": {"user": "any"},
    "Offboarding/EnableUser": {"user": "any"},
    "Offboarding/ListCreatedCredentials": {"user": "any"},
    "Offboarding/RevokeRoleSessions": {"role": "any"},
    "Offboarding/RevokeJoinToken": {"id": "0" * 16},
    "Plans/Plan": {"check": {"principal": "any", "action": "a:B", "resource": "*"}},
    "Reads/Query": {"form": b"Action=ListUsers&Version=2010-05-08"},
    "ServiceCatalog/PutService": {"document": '{"Name": "any", "Actions": [{"Name": "Any"}]}'},
    "Findings/AcceptFinding": {"id": "0" * 16, "reason": "any", "duration_seconds": 60},
    "Findings/ReopenFinding": {"id": "0" * 16},
    "ServiceCatalog/DeleteService": {"name": "any"},
    "ServiceCatalog/GetService": {"name": "any"},
}
DENIED = ("PERMISSION_DENIED", "UNAUTHENTICATED")


def rpcs(table: dict[str, str]) -> list[str]:
    return [f"{service}/{name}" for service, names in table.items() for name in names.split()]


def derive(key: bytes, *steps: str) -> bytes:
    for step in steps:
        key = hmac.digest(key, step.encode(), "sha256")
    return key


def key_request(key: Credentials, service: str) -> Json:
    return {
        "access_key_id": key.access_key_id,
        "session_token": key.session_token,
        "date": f"{datetime.datetime.now(datetime.UTC):%Y%m%d}",
        "region": "us-east-1",
        "service": service,
    }
