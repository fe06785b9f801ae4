"""A node logs the selected decisions, without credentials."""

import json

from support.client_requests import REPLICA, authorize, create_api_key, create_user, post, sign
from support.cluster import START_SECONDS, eventually


def test_only_denials_are_logged(cluster, tmp_path, monkeypatch):
    log = tmp_path / "decisions.jsonl"
    monkeypatch.setenv("WRIT_DECISION_LOG_FILE", str(log))
    monkeypatch.setenv("WRIT_DECISION_LOG_DENIALS_ONLY", "true")
    cluster.kill(REPLICA)
    cluster.restart(REPLICA)
    api_key, key = create_api_key(cluster, "gateway"), create_user(cluster, "ada", "s3:GetObject")
    ada = f"arn:aws:iam::{cluster.account_id}:user/ada"
    presigned = sign(key, expires=600)
    assert authorize(cluster, REPLICA, api_key, presigned) == "allowed"
    post(cluster, REPLICA, api_key, "/v1/check", principal=ada, action="s3:PutObject")
    authorize(cluster, REPLICA, api_key, {**presigned, "method": "PUT"})

    eventually(lambda: log.read_text().count("\n") >= 2, 30, "two lines")
    denied, forged = map(json.loads, log.read_text().splitlines())
    assert (denied["principal"], denied["action"]) == (ada, "s3:PutObject")
    assert (denied["requester"], denied["verdict"]) == (api_key.split("_")[2], "implicit_deny")
    assert (forged["principal"], forged["error"]) == (None, "SignatureDoesNotMatch")
    assert presigned["url"][-64:] not in log.read_text()
    assert log.stat().st_mode & 0o077 == 0


def test_a_node_does_not_start_with_an_unusable_file(servers, tmp_path):
    node = servers.writer("--init", "--decision-log-file", tmp_path).start()
    assert node.process.wait(START_SECONDS) == 1
    node.logs("not a regular file")
