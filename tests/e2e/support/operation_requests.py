"""A valid request for each row of the table of operations."""

import base64
import contextlib
import functools
import itertools
from collections.abc import Iterator
from types import SimpleNamespace

from support.agents import create_profile
from support.check_clients import make_user
from support.clients import Json
from support.cluster import Cluster, Credentials
from support.cuts import cut, heal
from support.operations import over_grpc, over_http
from support.peer import Peer

READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
CHECK = {"principal": "arn:aws:iam::123456789012:user/ada", "action": "s3:Get", "resource": "*"}
GRANT = {"subject": {"user": "ada", "member_of": "staff"}}
SHOP = {"document": '{"Name": "shop", "Actions": [{"Name": "Read"}]}'}
# Each call gets a number of its own, for the names that it uses up.
SERIALS = itertools.count(770_000)
# These get past their authorization, and then find nothing to act on.
STATUSES = {
    "DescribeReplica": 404,
    "PreviewUndelete": 404,
    "RemoveNode": 404,
    "RetireCa": 400,
    "ExportHistory": 400,
}


@contextlib.contextmanager
def open_site(cluster: Cluster) -> Iterator[SimpleNamespace]:
    """Makes the entities and the conflicts that the requests name."""
    iam = cluster.iam(1, prefix="~all")
    make_user(iam, "ada", {"Action": "s3:*"})
    iam.create_group(GroupName="staff")
    create_profile(iam, "web")
    cut(cluster, 2)
    for number in 1, 2:
        tags = [{"Key": f"k{index}", "Value": str(number)} for index in range(12)]
        cluster.iam(number).tag_user(UserName="ada", Tags=tags)
    heal(cluster)
    endpoint, root = cluster.endpoint(1), cluster.administrator
    with Peer(cluster.node(1).data_dir, with_certificate=False) as peer:
        yield SimpleNamespace(
            cluster=cluster,
            iam=iam,
            local=cluster.iam(1),
            http=functools.partial(over_http, endpoint),
            grpc=functools.partial(over_grpc, peer, cluster.grpc(1)),
            root=lambda name, fields=None: succeeded(over_http(endpoint, name, root, fields or {})),
        )


def succeeded(answer: tuple[int, Json]) -> Json:
    assert answer[0] == 200, answer
    return answer[1]


def pending_request(site: SimpleNamespace, name: str | None = None) -> str:
    """Returns the id of a new access request by this user, or else by a new one."""
    if name is None:
        name = f"n{next(SERIALS)}"
        make_user(site.local, name, {"Action": "writ:RequestAccess"})
    # A key of its own keeps this call out of the records that the test compares.
    key = Credentials.of(site.local.create_access_key(UserName=name)["AccessKey"])
    reply = succeeded(site.http("RequestAccess", key, request(site, "RequestAccess")))
    site.local.delete_access_key(UserName=name, AccessKeyId=key.access_key_id)
    return reply["request"]["id"]


def request(site: SimpleNamespace, name: str, requester: str | None = None) -> Json:
    """Returns a valid request, and creates the things that it acts on."""
    root, serial = site.root, next(SERIALS)
    fresh, lasting = f"n{serial}", GRANT | {"duration_seconds": 3600}
    match name:
        case "Check" | "Plan":
            return CHECK
        case "Authenticate":
            return {"principal": CHECK["principal"], "service": "s3"}
        case "BatchCheck":
            return {"checks": [CHECK]}
        case "CompareTokens":
            return dict.fromkeys(["one", "other"], root("ListConflicts")["consistency_token"])
        case "WaitForPropagation":
            return {"scope": "all"}
        case "PreviewUndelete":
            return {"filter": {"author": "user/ada", "since_ms": 1}}
        case "ExportHistory":
            return {"at": "now"}
        case "CreateGrant":
            return lasting
        case "ExtendGrant" | "EndGrant":
            root("CreateGrant", lasting)
            return GRANT if name == "EndGrant" else lasting
        case "DisableUser" | "EnableUser" | "ListCreatedCredentials" | "CreateApiKey":
            site.local.create_user(UserName=fresh)
            return {"user": fresh}
        case "CreateSignInLink" | "UnlockUser" | "GetSignInStatus":
            site.local.create_user(UserName=fresh)
            return {"user": fresh}
        case "SetMfaRequirement":
            return {"required": False}
        case "RequestAccess":
            site.local.create_group(GroupName=fresh)
            return {"group": fresh, "duration_seconds": 3600, "reason": "on call"}
        case "ApproveAccessRequest" | "DenyAccessRequest" | "ListAccessRequests":
            return {"id": pending_request(site)}
        case "CancelAccessRequest":
            # Cancelling needs no `Allow`, so the call that must fail names another user's request.
            return {"id": pending_request(site, requester)}
        case "RevokeApiKey":
            site.local.create_user(UserName=fresh)
            return {"user": fresh, "id": root("CreateApiKey", {"user": fresh})["key"]["id"]}
        case "RevokeRoleSessions":
            return {"role": "web"}
        case "CreateJoinToken":
            return {"role": "ROLE_REPLICA"}
        case "RevokeJoinToken":
            root("CreateJoinToken", {"role": "ROLE_REPLICA"})
            return {"id": root("ListJoinTokens")["tokens"][0]["id"]}
        case "ShowConflict" | "ResolveConflict":
            first = {"id": root("ListConflicts")["conflicts"][0]["id"]}
            return first if name == "ShowConflict" else first | {"choice": "1"}
        case "PreviewConflictCause":
            return {"id": root("ListConflictCauses")["causes"][0]["id"], "decision": "1"}
        case "ResolveConflictCause":
            token = f"keep.{'0' * 20}." + root("ListConflicts")["consistency_token"]
            return {"id": "0" * 20, "decision": "keep", "preview_token": token}
        case "WhoCan":
            return {"action": "s3:GetObject", "resource": "*"}
        case "WhatCan":
            return {"principal": CHECK["principal"]}
        case "CompareAccess":
            return {"attachments": {"owner": {"user": "ada"}, "attach": [READ_ONLY]}}
        case "RegisterInstance":
            return {"name": fresh, "instance_profile": "web"}
        case "RevokeInstance":
            root("RegisterInstance", {"name": fresh, "instance_profile": "web"})
            return {"name": fresh}
        case "PutService":
            return SHOP
        case "AcceptFinding":
            return {"id": "0" * 16, "reason": "intended", "duration_seconds": 60}
        case "ReopenFinding":
            return {"id": "0" * 16}
        case "GetService" | "DeleteService":
            root("PutService", SHOP)
            return {"name": "shop"}
        case "Query":
            form = b"Action=GetUser&UserName=ada&Version=2010-05-08"
            return {"form": base64.b64encode(form).decode()}
        case "ApplyCompliancePreset":
            return {"dry_run": True}
        case "CreateAccount":
            return {"account_id": f"000000{serial}"}
        case "CreateRootLink":
            return {"account_id": site.cluster.account_id}
        case "RemoveNode" | "ListUnsharedWrites" | "ResubmitWrites":
            return {"node": 99}
        case "SetClusterProfile":
            return {"profile": {"lease_ms": 5000, "regions": ["us-east-1"]}}
        case "RotateKey":
            return {"kind": "KEY_KIND_SESSION"}
        case "RotateCa":
            return {"delay_ms": 3_600_000}
        case _:
            return {}
