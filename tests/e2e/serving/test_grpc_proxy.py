"""The address of a gRPC caller behind a proxy."""

import grpc
import pytest
from support.check_clients import Grpc, make_api_key, policy
from support.cluster import dev_cluster

BLOCKED = "203.0.113.9"
CHECK = {"principal": "arn:aws:iam::123456789012:user/app", "action": "s3:Get", "resource": "*"}
CASES = [
    ({}, "OK"),
    ({"x-forwarded-for": BLOCKED}, "PERMISSION_DENIED"),
    ({"x-forwarded-for": f"192.0.2.1, {BLOCKED}:443"}, "PERMISSION_DENIED"),
    ({"x-forwarded-for": "192.0.2.1"}, "OK"),
    ({"x-forwarded-for": f"{BLOCKED}, 192.0.2.1"}, "PERMISSION_DENIED"),
    ({"x-forwarded-for": "192.0.2.1", "x-forwarded-proto": "http"}, "PERMISSION_DENIED"),
    ({"x-forwarded-for": "unknown"}, "INVALID_ARGUMENT"),
]


@pytest.mark.parametrize("trusted", ["127.0.0.1", "127.0.0.2"])
def test_forwarding_headers_count_only_from_a_trusted_proxy(tmp_path, trusted):
    with dev_cluster(tmp_path, env={"WRIT_TRUSTED_PROXIES": trusted}) as cluster:
        iam = cluster.iam(1)
        key, _ = make_api_key(iam, "app")
        conditions = [
            {"IpAddress": {"aws:SourceIp": BLOCKED}},
            {"Bool": {"aws:SecureTransport": "false"}},
        ]
        denies = ({"Effect": "Deny", "Action": "*", "Condition": one} for one in conditions)
        iam.put_user_policy(UserName="app", PolicyName="no", PolicyDocument=policy(*denies))
        client = Grpc(cluster, 1)
        for headers, expected in CASES:
            # Behind an unlisted proxy, the address is unknown.
            is_read = trusted == "127.0.0.1" or not headers
            assert code(client, key, headers) == (expected if is_read else "PERMISSION_DENIED")


def code(client, key, headers):
    try:
        client.call("Check", key, CHECK, headers=headers.items())
    except grpc.RpcError as error:
        return error.code().name
    return "OK"
