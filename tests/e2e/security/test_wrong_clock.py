"""A writer whose clock is far ahead prunes a revocation early. The session stays ended."""

import json
from unittest import mock

from support import clients, programs
from support.calls import refusal
from support.check_clients import make_user
from support.cluster import Credentials


def test_a_clock_that_was_40_days_ahead_brings_no_session_back(servers):
    offset = servers.directory / "offset"
    offset.write_text("+0")
    clock = {
        "LD_PRELOAD": programs.libfaketime(),
        "FAKETIME_TIMESTAMP_FILE": str(offset),
        "FAKETIME_NO_CACHE": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
    }
    lifetime = f"--cluster-certificate-lifetime-s={90 * 86400}"
    node = servers.writer("--init", lifetime).start(env=clock).ready().create_account()
    eve, key = make_user(node.iam(), "eve", {"Action": "sts:AssumeRole"})
    trust = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": eve}}
    document = json.dumps({"Statement": trust})
    role = node.iam().create_role(RoleName="ops", AssumeRolePolicyDocument=document)["Role"]

    def sts(signer):
        options = {name.lower(): value for name, value in signer.environment().items()}
        return clients.client("sts", endpoint_url=f"http://{node.aws}", **options)

    def assume():
        reply = sts(key).assume_role(RoleArn=role["Arn"], RoleSessionName="work")
        return sts(Credentials.of(reply["Credentials"]))

    def set_clock(text):
        offset.with_suffix(".new").write_text(text)
        offset.with_suffix(".new").replace(offset)

    revoked = assume()
    node.writ("role", "revoke-sessions", "ops")
    later = assume()
    set_clock("+40d")
    with mock.patch.dict(servers.env, clock):
        node.writ("role", "revoke-sessions", "ops", "--subject", "another")
    set_clock("+0")
    later.get_caller_identity()
    assert refusal(revoked.get_caller_identity)[0] == "InvalidClientTokenId"
