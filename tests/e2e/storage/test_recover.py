"""What only a removed node had is written down for people, and comes back by nothing else."""

import json
import stat
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import BotoCoreError, ClientError
from support.cluster import START_SECONDS, eventually
from support.snapshot_file import EVERY_RECORDS

WRITE_SECONDS = 30

DOCUMENT = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}],
}


def test_what_only_a_removed_node_had_is_written_down_for_review(cluster, tmp_path):
    cluster.iam(3, prefix="~all").create_user(UserName="everywhere")
    for number in (1, 2, 4):
        cluster.kill(number)
    alone = cluster.iam(3)
    alone.create_user(UserName="only-there")
    alone.put_user_policy(
        UserName="only-there", PolicyName="reads", PolicyDocument=json.dumps(DOCUMENT)
    )
    key = alone.create_access_key(UserName="only-there")["AccessKey"]
    cluster.kill(3)
    restart_connected(cluster, 1, 2, 4)
    directory = cluster.node(3).data_dir

    member = cluster.writ("recover", directory)
    assert member.returncode == 1
    assert "node 3 is a member: start it" in member.stderr
    removed = cluster.writ("node", "remove", "3", "--stopped")
    assert removed.returncode == 0, removed.stderr

    bundle = tmp_path / "bundle.json"
    done = cluster.writ("recover", directory, "--output", bundle)
    assert done.returncode == 0 and done.stdout == "", done.stderr
    assert stat.S_IMODE(bundle.stat().st_mode) == 0o600
    text = bundle.read_text()
    assert key["SecretAccessKey"] not in text
    found = json.loads(text)
    assert found["format"] == 1 and found["node"] == 3
    made = found["transactions"]
    assert found["transactions_gone"] == 0
    # Nodes write down by themselves who uses which service.
    asked = [one for one in made if one["action"] != "NoteServiceUses"]
    assert [(one["node"], one["action"]) for one in asked] == [
        (3, "CreateUser"), (3, "PutUserPolicy"), (3, "CreateAccessKey"),
    ]  # fmt: skip
    assert asked[0]["author_arn"] == f"arn:aws:iam::{cluster.account_id}:root"
    assert {write["name"] for write in asked[1]["writes"]} == {"only-there"}
    documents = [write["document"] for write in asked[1]["writes"] if write["document"]]
    assert [json.loads(document) for document in documents] == [DOCUMENT]
    # A second look tells the same, and the cluster has nothing of it.
    again = cluster.writ("recover", directory)
    assert json.loads(again.stdout)["transactions"] == made
    users = {user["UserName"] for user in cluster.iam(1).list_users()["Users"]}
    assert users == {"everywhere"}

    # Once it was done again there is still the removed node's own to compare with.
    cluster.iam(1, prefix="~all").create_user(UserName="only-there")
    assert json.loads(cluster.writ("recover", directory).stdout)["transactions"] == made


def test_what_had_left_the_log_is_written_down_as_the_state_has_it(own_cluster, monkeypatch):
    cluster = own_cluster
    monkeypatch.setenv("WRIT_SNAPSHOT_EVERY_RECORDS", str(EVERY_RECORDS))
    monkeypatch.setenv("WRIT_SNAPSHOT_LOG_BYTES_MAX", "0")
    cluster.kill(2)
    cluster.restart(2)
    cluster.iam(2, prefix="~all").create_user(UserName="before")
    for number in (1, 3, 4):
        cluster.kill(number)
    alone = cluster.iam(2)
    alone.create_user(UserName="first-alone", Path="/alone/")
    alone.create_user(UserName="given-up")
    alone.delete_user(UserName="given-up")
    first, made = cluster.metric(2, "writ_log_last"), 0
    while cluster.metric(2, "writ_log_first") <= first:
        alone.create_user(UserName=f"more{made}")
        made += 1
    cluster.kill(2)
    restart_connected(cluster, 1, 3, 4)
    assert cluster.writ("node", "remove", "2").returncode == 0
    found = json.loads(cluster.writ("recover", cluster.node(2).data_dir).stdout)
    users = [one for one in found["transactions"] if one["action"] == "CreateUser"]
    names = {write["name"] for one in users for write in one["writes"]}
    assert {"first-alone", *(f"more{number}" for number in range(made))} <= names
    assert "before" not in names
    assert users[0]["request_id"] is None and users[-1]["request_id"]
    paths = [write["value"] for write in users[0]["writes"] if write["field"] == "path"]
    assert len(paths) == 1 and "/alone/" in paths[0]


def test_what_a_writer_acknowledged_while_it_was_removed_stays_in_service(own_cluster):
    cluster = own_cluster

    made = [[] for _ in range(4)]

    def write_until_refused(writer: int):
        iam = cluster.iam(3)
        try:
            # Many more than there is time for.
            for number in range(10_000):
                name = f"late-{writer}-{number}"
                iam.create_user(UserName=name)
                made[writer].append(name)
        except (BotoCoreError, ClientError):
            return

    with ThreadPoolExecutor() as writers:
        for writer in range(len(made)):
            writers.submit(write_until_refused, writer)
        cluster.iam(3, prefix="~all").create_user(UserName="before")
        eventually(lambda: all(made), WRITE_SECONDS, "everybody writes")
        removed = cluster.writ("node", "remove", "3")
    acknowledged = {name for names in made for name in names}
    assert removed.returncode == 0 and removed.stderr == "", removed.stderr
    users = cluster.iam(1, prefix="~latest").get_paginator("list_users").paginate()
    there = {user["UserName"] for page in users for user in page["Users"]}
    assert not acknowledged - there


def test_what_is_no_data_directory_is_refused(cluster, tmp_path):
    refused = cluster.writ("recover", tmp_path)
    assert refused.returncode == 1
    assert "is not a node's data directory" in refused.stderr


def restart_connected(cluster, first, *others):
    """A node is ready before it has streams to its peers, but a removal needs them."""
    cluster.restart_together(first, *others)

    def connected():
        return {node["node"] for node in cluster.status(first)["nodes"] if node["connected"]}

    eventually(lambda: connected() >= set(others), START_SECONDS, "the streams")
