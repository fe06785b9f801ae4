"""Writers on hosts of their own, started by hand as in a real deployment, and cut from each other.

Needs root, for network namespaces.
"""

import contextlib
import json
import os
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support import network
from support.cluster import (
    COMMAND_SECONDS,
    STOP_SECONDS,
    Credentials,
    answers_200,
    binary,
    eventually,
    metric_at,
    token_of,
)
from support.deployment import (
    ACCOUNT,
    GRPC_PORT,
    OPS_PORT,
    QUORUM_SECONDS,
    has_user,
)


@pytest.fixture(autouse=True)
def whole_network(deployment):
    """Every test begins and ends with a network without cuts."""
    yield
    deployment.network.heal()
    deployment.wait()


def test_both_sides_of_a_cut_take_writes_and_agree_when_it_heals(deployment):
    deployment.network.cut_off(3)
    deployment.iam(1, lambda iam: iam.create_user(UserName="majority-side"))
    far = deployment.iam(3, lambda iam: iam.create_user(UserName="minority-side"))
    assert not has_user(deployment, 3, "majority-side")
    assert not has_user(deployment, 1, "minority-side")

    waited = deployment.writ(
        3, "wait", "--endpoint", deployment.grpc(3), "--token", token_of(far), "--timeout", "1s"
    )
    assert waited.returncode == 3, waited.stdout + waited.stderr
    assert "node 1: " in waited.stdout and "node 2: " in waited.stdout

    deployment.network.heal()
    deployment.wait()
    for number in deployment.numbers():
        assert has_user(deployment, number, "majority-side"), number
        assert has_user(deployment, number, "minority-side"), number
    deployment.assert_equal_digests()


def test_what_two_nodes_cannot_tell_each_other_a_third_one_relays(deployment):
    deployment.network.cut(1, 3)
    for source, target in ((1, 3), (3, 1)):
        name = f"relayed-from-{source}"
        written = deployment.iam(source, lambda iam, name=name: iam.create_user(UserName=name))
        deployment.expect_writ(
            source, "wait", "--endpoint", deployment.grpc(source), "--scope", f"node:{target}",
            "--token", token_of(written), "--timeout", "30s",
        )  # fmt: skip
        assert has_user(deployment, target, name)


def test_a_node_without_streams_asks_where_it_stands_over_one_connection(deployment):
    def connections() -> set[str]:
        command = ("ss", "-Htn", "state", "established", "dst", deployment.grpc(1))
        listed = network.run(*deployment.host(3).command(*command)).stdout
        return {line.split()[2] for line in listed.splitlines()}

    def metric(number, name) -> int:
        return deployment.host(number).call(lambda: metric_at(f"127.0.0.1:{OPS_PORT}", name))

    def asked() -> int:
        return metric(1, 'writ_requests_total{api="grpc",op="Standing",code="ok"}')

    def after_two_more_questions() -> set[str]:
        enough = asked() + 2
        eventually(lambda: asked() >= enough, QUORUM_SECONDS, "node 3 asks node 1")
        return connections()

    # After another test's cut it may still be asking, over a connection that it would keep.
    connected = 'writ_replication_connected{peer="1"}'
    eventually(lambda: metric(3, connected), QUORUM_SECONDS, "node 3 has its stream with node 1")
    before = connections()
    # The others dial node 3: of two writers the lower does.
    deployment.network.close_port(3, GRPC_PORT)
    made = after_two_more_questions() - before
    assert made & after_two_more_questions()


def propagated(deployment, number):
    """An IAM client whose reads tell only what every serving node has."""
    return deployment.client(number, prefix="/~propagated/")


def code_of(deployment, number, call, reason="not connected ") -> str:
    """The error of a call of the propagated view, which names node 3 as the one that is missing."""
    with pytest.raises(ClientError) as refused:
        deployment.host(number).call(lambda: call(propagated(deployment, number)))
    error = refused.value.response["Error"]
    assert f"node 3: {reason}" in error["Message"], error
    return error["Code"]


def test_the_waiters_of_the_aws_cli_end_once_every_serving_node_has_it(deployment):
    document = {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": document})
    trust = {"Effect": "Allow", "Principal": {"AWS": ACCOUNT}, "Action": "sts:AssumeRole"}
    trust = json.dumps({"Version": "2012-10-17", "Statement": trust})
    arn = f"arn:aws:iam::{ACCOUNT}:policy/awaited"
    waiters = {
        "GetUser": ("user-exists", "--user-name", "awaited"),
        "GetRole": ("role-exists", "--role-name", "awaited"),
        "GetPolicy": ("policy-exists", "--policy-arn", arn),
        "GetInstanceProfile": ("instance-profile-exists", "--instance-profile-name", "awaited"),
    }

    def create(iam):
        iam.create_user(UserName="awaited")
        iam.create_role(RoleName="awaited", AssumeRolePolicyDocument=trust)
        iam.create_policy(PolicyName="awaited", PolicyDocument=document)
        iam.create_instance_profile(InstanceProfileName="awaited")

    def not_yet(action) -> bool:
        line = f'writ_requests_total{{api="aws",op="{action}",code="NoSuchEntity"}} '
        return line in metrics(deployment, 1)

    deployment.network.cut_off(3)
    deployment.iam(1, create)
    aws = Path(sys.executable).parent / "aws"
    endpoint = ("--endpoint-url", f"http://{deployment.aws(1)}/~propagated/")
    running = {
        action: subprocess.Popen(
            deployment.host(1).command(aws, "iam", "wait", *words, *endpoint),
            env={**os.environ, **deployment.key.environment()},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )
        for action, words in waiters.items()
    }  # fmt: skip
    try:
        for action, waiter in running.items():
            eventually(lambda action=action: not_yet(action), COMMAND_SECONDS, f"{action} not yet")
            assert waiter.poll() is None, waiter.communicate()[0]
        assert not has_user(deployment, 3, "awaited")
        deployment.network.heal()
        for action, waiter in running.items():
            printed, _ = waiter.communicate(timeout=COMMAND_SECONDS)
            assert (waiter.returncode, printed) == (0, ""), action
        assert has_user(deployment, 3, "awaited")
    finally:
        for waiter in running.values():
            waiter.kill()
            waiter.wait()


def test_what_is_not_known_to_be_everywhere_is_neither_there_nor_gone(deployment):
    deployment.iam(1, lambda iam: iam.create_user(UserName="leaving"))
    deployment.iam(1, lambda iam: iam.create_user(UserName="changing"))
    deployment.wait()
    view = propagated(deployment, 1)
    assert deployment.host(1).call(lambda: view.get_user(UserName="leaving"))

    deployment.network.cut_off(3)
    deployment.iam(1, lambda iam: iam.delete_user(UserName="leaving"))
    deployment.iam(1, lambda iam: iam.update_user(UserName="changing", NewPath="/new/"))
    # Before it reports an absent user, the node asks every writer. The reason depends on the link.
    refused = code_of(deployment, 1, lambda iam: iam.get_user(UserName="leaving"), reason="")
    assert refused == "ServiceUnavailable"
    refused = code_of(deployment, 1, lambda iam: iam.get_user(UserName="changing"))
    assert refused == "ServiceUnavailable"
    assert code_of(deployment, 1, lambda iam: iam.list_users()) == "ServiceUnavailable"

    deployment.network.heal()
    deployment.wait()
    changed = deployment.host(1).call(lambda: view.get_user(UserName="changing"))["User"]
    assert changed["Path"] == "/new/"
    with pytest.raises(ClientError) as gone:
        deployment.host(1).call(lambda: view.get_user(UserName="leaving"))
    assert gone.value.response["Error"]["Code"] == "NoSuchEntity"


def test_a_minority_decides_nothing_that_needs_one_answer_and_still_takes_writes(deployment):
    deployment.network.cut_off(3)
    # Node 3 may have led. The others elect another leader.
    eventually(
        lambda: set_alias(deployment, 1, "by-the-majority") is None, QUORUM_SECONDS, "a leader"
    )

    refused = set_alias(deployment, 3, "by-the-minority")
    assert refused is not None, "a minority named the account"
    assert refused["ResponseMetadata"]["HTTPStatusCode"] == 503, refused
    assert refused["Error"]["Code"] == "ServiceUnavailable", refused

    token = deployment.writ(3, "token", "create", "--endpoint", deployment.grpc(3))
    assert token.returncode not in (0, 2), token.stdout
    assert "control plane" in token.stderr, token.stderr

    deployment.iam(3, lambda iam: iam.create_user(UserName="no-quorum-needed"))
    assert has_user(deployment, 3, "no-quorum-needed")

    deployment.network.heal()
    deployment.wait()
    aliases = eventually(
        lambda: deployment.iam(3, lambda iam: iam.list_account_aliases())["AccountAliases"],
        QUORUM_SECONDS,
        "the alias at node 3",
    )
    assert aliases == ["by-the-majority"]


def test_a_node_that_missed_an_alias_does_not_deny_its_existence(deployment):
    def delete(number, alias):
        with pytest.raises(ClientError) as refused:
            deployment.iam(number, lambda iam: iam.delete_account_alias(AccountAlias=alias))
        return refused.value.response["Error"]

    deployment.network.cut_off(3)
    eventually(lambda: set_alias(deployment, 1, "missed") is None, QUORUM_SECONDS, "a leader")
    unknown = delete(1, "unknown")
    assert unknown["Code"] == "NoSuchEntity" and "unknown" in unknown["Message"]
    assert delete(3, "missed")["Code"] == "ServiceUnavailable"
    deployment.network.heal()
    deployment.wait()


def test_what_both_sides_changed_is_one_conflict_everywhere_until_it_is_settled(deployment):
    arn = f"arn:aws:iam::{ACCOUNT}:policy/contested"
    edge = {"UserName": "contested", "PolicyArn": arn}
    document = {
        "Version": "2012-10-17",
        "Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "*"},
    }
    deployment.iam(1, lambda iam: iam.create_user(UserName="contested"))
    deployment.iam(
        1,
        lambda iam: iam.create_policy(
            PolicyName="contested", PolicyDocument=json.dumps(document)
        ),
    )
    deployment.iam(1, lambda iam: iam.attach_user_policy(**edge))
    deployment.wait()
    watched = deployment.directory / "watched"
    with watching(deployment, 2, watched):
        deployment.network.cut_off(3)
        deployment.iam(1, lambda iam: iam.attach_user_policy(**edge))
        deployment.iam(3, lambda iam: iam.detach_user_policy(**edge))
        assert conflicts(deployment, 1) == [] and conflicts(deployment, 3) == []

        deployment.network.heal()
        deployment.wait()
        (conflict,) = conflicts(deployment, 1)
        assert conflicts(deployment, 2) == conflicts(deployment, 3) == [conflict]
        name = conflict["id"]
        assert (conflict["kind"], conflict["name"]) == ("attachment", "contested")
        sides = [(side["node"], side["action"]) for side in conflict["sides"]]
        assert sides == [(1, "AttachUserPolicy"), (3, "DetachUserPolicy")]
        assert {side["author_arn"] for side in conflict["sides"]} == {f"arn:aws:iam::{ACCOUNT}:root"}
        assert open_conflicts(deployment, 2) == 1

        shown = deployment.expect_writ(3, *at(deployment, 3, "show", name))
        assert f"writ conflicts resolve {name} --keep 1  (iam:AttachUserPolicy)" in shown
        token = deployment.expect_writ(3, *at(deployment, 3, "resolve", name, "--remove")).strip()
        deployment.expect_writ(3, "wait", "--token", token, "--timeout", "60s")
        assert [conflicts(deployment, number) for number in deployment.numbers()] == [[], [], []]
        attached = deployment.iam(
            1, lambda iam: iam.list_attached_user_policies(UserName="contested")
        )
        assert attached["AttachedPolicies"] == []
        assert open_conflicts(deployment, 2) == 0

        again = deployment.writ(1, *at(deployment, 1, "resolve", name, "--keep", "1"))
        assert again.returncode == 1 and "NoSuchConflict" in again.stderr, again.stderr
        eventually(
            lambda: watched.read_text() == f"appeared {name} attachment\ngone {name} attachment\n",
            COMMAND_SECONDS,
            "both events at node 2",
        )
    assert f"conflict={name}" in re.sub(r"\x1b\[[0-9;]*m", "", deployment.output(2))


def test_an_answer_that_shows_one_side_names_the_conflict(deployment):
    def tag(number, team):
        tags = [{"Key": "team", "Value": team}]
        deployment.iam(number, lambda iam: iam.tag_user(UserName="tagged", Tags=tags))

    def named():
        answer = deployment.iam(2, lambda iam: iam.get_user(UserName="tagged"))
        return answer["ResponseMetadata"]["HTTPHeaders"].get("x-writ-contested")

    deployment.iam(1, lambda iam: iam.create_user(UserName="tagged"))
    deployment.wait()
    deployment.network.cut_off(3)
    tag(1, "red")
    tag(3, "blue")
    deployment.network.heal()
    deployment.wait()
    (conflict,) = conflicts(deployment, 2)
    assert named() == conflict["id"]

    tag(2, "green")
    deployment.wait()
    assert named() is None


def test_of_two_who_took_one_name_one_keeps_it_and_the_other_waits_to_be_renamed(deployment):
    def create_confirmed(number):
        iam = deployment.client(number, prefix="/~confirmed/")
        return deployment.host(number).call(lambda: iam.create_user(UserName="twin"))

    def credentials_of_twin(number):
        made = deployment.iam(number, lambda iam: iam.get_user(UserName="twin"))
        key = deployment.iam(number, lambda iam: iam.create_access_key(UserName="twin"))
        key = key["AccessKey"]
        return made["User"]["UserId"], Credentials(key["AccessKeyId"], key["SecretAccessKey"])

    deployment.network.cut_off(3)
    eventually(
        lambda: set_alias(deployment, 1, "twins") is None, QUORUM_SECONDS, "a leader without node 3"
    )
    create_confirmed(1)
    with pytest.raises(ClientError) as refused:
        create_confirmed(3)
    assert refused.value.response["Error"]["Code"] == "NameNotConfirmed", refused.value
    kept, kept_key = credentials_of_twin(1)
    lost, lost_key = credentials_of_twin(3)
    assert authenticates(deployment, 1, kept_key) and authenticates(deployment, 3, lost_key)
    eventually(lambda: provisional(deployment, 2) == 0, QUORUM_SECONDS, "the majority's names")
    assert provisional(deployment, 3) > 0, "a minority confirms nothing"

    deployment.network.heal()
    deployment.wait()
    for number in deployment.numbers():
        eventually(
            lambda number=number: provisional(deployment, number) == 0,
            QUORUM_SECONDS,
            f"all names to be decided at node {number}",
        )
        assert authenticates(deployment, number, kept_key), number
        assert not authenticates(deployment, number, lost_key), number
        named = deployment.iam(number, lambda iam: iam.get_user(UserName="twin"))["User"]
        assert named["UserId"] == kept
    (conflict,) = conflicts(deployment, 1)
    assert conflicts(deployment, 2) == conflicts(deployment, 3) == [conflict]
    assert (conflict["kind"], conflict["name"]) == ("quarantined", "twin")
    holder, loser = (side["value"] for side in conflict["sides"])
    assert f"({kept}, has the name)" in holder and f"({lost}, has lost the name)" in loser

    confirmed = ("wait", "--stage", "confirmed", "--timeout", "60s")
    waited = deployment.writ(1, *confirmed)
    assert waited.returncode == 3, waited.stdout + waited.stderr
    assert f"the name `twin` of {lost} is that of {kept}" in waited.stdout

    renamed = deployment.iam(
        2, lambda iam: iam.update_user(UserName=lost, NewUserName="twin-of-3")
    )
    deployment.expect_writ(2, *confirmed, "--token", token_of(renamed))
    deployment.expect_writ(1, *confirmed)
    for number in deployment.numbers():
        assert conflicts(deployment, number) == []
        assert authenticates(deployment, number, kept_key), number
        assert authenticates(deployment, number, lost_key), number


def test_a_call_that_gives_no_name_hears_nothing_of_one_that_another_lost(deployment):
    def confirmed(number, call):
        return deployment.host(number).call(
            lambda: call(deployment.client(number, prefix="/~confirmed/"))
        )

    def lose(name):
        deployment.network.cut_off(3)
        eventually(lambda: set_alias(deployment, 1, name) is None, QUORUM_SECONDS, "a leader")
        confirmed(1, lambda iam: iam.create_user(UserName=name))
        lost = deployment.iam(3, lambda iam: iam.create_user(UserName=name))["User"]["UserId"]
        deployment.network.heal()
        eventually(lambda: provisional(deployment, 3) == 0, QUORUM_SECONDS, "the name is lost")
        confirmed(3, lambda iam: iam.delete_account_alias(AccountAlias=name))
        deployment.iam(3, lambda iam: iam.delete_user(UserName=lost))

    # A node writes down the first use of an action: only after that is the name its last write.
    lose("first-pair")
    lose("second-pair")


def authenticates(deployment, number, key) -> bool:
    try:
        deployment.host(number).call(
            lambda: deployment.client(number, "sts", key).get_caller_identity()
        )
    except ClientError as error:
        assert error.response["Error"]["Code"] == "InvalidClientTokenId", error
        return False
    return True


def provisional(deployment, number) -> int:
    """The metric of names that are not decided."""
    return int(re.search(r"^writ_names_provisional (\d+)$", metrics(deployment, number), re.M)[1])


def metrics(deployment, number) -> str:
    def scrape():
        with urllib.request.urlopen(f"http://127.0.0.1:{OPS_PORT}/metrics", timeout=10) as reply:
            return reply.read().decode()

    return deployment.host(number).call(scrape)


def at(deployment, number, *words) -> list:
    """A command about conflicts that asks one node."""
    return ["conflicts", *words, "--endpoint", deployment.grpc(number)]


def conflicts(deployment, number) -> list[dict]:
    printed = deployment.expect_writ(number, *at(deployment, number, "list", "-o", "json"))
    return json.loads(printed)["conflicts"]


def open_conflicts(deployment, number) -> int:
    """The metric of open conflicts of attachments."""

    text = metrics(deployment, number)
    return int(re.search(r'^writ_conflicts_open\{kind="attachment"\} (\d+)$', text, re.M)[1])


def test_what_a_revoked_key_does_behind_the_cut_gives_nothing_and_takes_no_deny(deployment):
    def allow(action):
        statement = {"Effect": "Allow", "Action": action, "Resource": "*"}
        return json.dumps({"Version": "2012-10-17", "Statement": statement})

    deny = allow("s3:Delete*").replace("Allow", "Deny")
    put = {"UserName": "friend", "PolicyName": "grant"}
    for name in ("intruder", "friend"):
        deployment.iam(1, lambda iam, name=name: iam.create_user(UserName=name))
    deployment.iam(1, lambda iam: iam.put_user_policy(
        UserName="intruder", PolicyName="admin", PolicyDocument=allow("iam:*")
    ))  # fmt: skip
    deployment.iam(1, lambda iam: iam.put_user_policy(
        UserName="friend", PolicyName="no", PolicyDocument=deny
    ))  # fmt: skip
    made = deployment.iam(1, lambda iam: iam.create_access_key(UserName="intruder"))["AccessKey"]
    stolen = Credentials.of(made)
    deployment.wait()

    # The key is switched off where the owner is, and used where nobody has heard of it.
    deployment.network.cut_off(3)
    deployment.iam(1, lambda iam: iam.update_access_key(
        UserName="intruder", AccessKeyId=stolen.access_key_id, Status="Inactive"
    ))  # fmt: skip
    deployment.iam(3, lambda iam: iam.put_user_policy(PolicyDocument=allow("s3:*"), **put), stolen)
    deployment.iam(3, lambda iam: iam.delete_user_policy(
        UserName="friend", PolicyName="no"
    ), stolen)  # fmt: skip
    deployment.network.heal()
    deployment.wait()

    def may(number, action) -> bool:
        done = deployment.writ(
            number, "check", "--principal", f"arn:aws:iam::{ACCOUNT}:user/friend",
            "--action", action, "--resource", "arn:aws:s3:::b/k",
            "--endpoint", deployment.grpc(number),
        )  # fmt: skip
        assert done.returncode in (0, 4), done.stdout + done.stderr
        return done.returncode == 0

    for number in deployment.numbers():
        assert not may(number, "s3:GetObject"), number
        assert not may(number, "s3:DeleteObject"), number
    found = conflicts(deployment, 2)
    assert found == conflicts(deployment, 1) == conflicts(deployment, 3)
    assert [conflict["kind"] for conflict in found] == ["inline_policy", "inline_policy"]
    doubted = [side["value"] for conflict in found for side in conflict["sides"]]
    assert sum("doubted" in value for value in doubted) == 2, doubted

    # Whoever may settles it: what the key's owner wanted after all, and not what the thief did.
    deployment.iam(2, lambda iam: iam.put_user_policy(PolicyDocument=allow("s3:*"), **put))
    deployment.iam(2, lambda iam: iam.put_user_policy(
        UserName="friend", PolicyName="no", PolicyDocument=deny
    ))  # fmt: skip
    deployment.wait()
    for number in deployment.numbers():
        assert conflicts(deployment, number) == []
        assert may(number, "s3:GetObject"), number
        assert not may(number, "s3:DeleteObject"), number
    deployment.assert_equal_digests()


@contextlib.contextmanager
def watching(deployment, number, path):
    """Runs `writ conflicts watch` into a file; begins once the node tells."""
    environment = {
        **os.environ,
        **deployment.key.environment(),
        "WRIT_CONTEXT_FILE": str(deployment.directory / "context.toml"),
    }
    progress = path.with_suffix(".progress")
    command = deployment.host(number).command(binary(), *at(deployment, number, "watch"))
    with path.open("wb") as out, progress.open("wb") as err:
        process = subprocess.Popen(
            command, env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=err
        )
    try:
        eventually(
            lambda: progress.read_text() == "watching\n", COMMAND_SECONDS, "the watch"
        )
        yield process
    finally:
        process.kill()
        process.wait()


def set_alias(deployment, number, alias) -> dict | None:
    """Nothing if the account has the alias, else the refusal."""
    try:
        deployment.iam(number, lambda iam: iam.create_account_alias(AccountAlias=alias))
    except ClientError as error:
        return error.response
    return None


def test_a_node_that_was_removed_while_cut_off_finds_out_and_never_serves_again(deployment):
    """Last: it leaves the cluster without its third node."""
    deployment.network.cut_off(3)
    eventually(lambda: removed(deployment, 3), QUORUM_SECONDS, "a quorum that removes node 3")
    assert readyz(deployment, 3), "it cannot know yet"

    with watching(deployment, 3, deployment.directory / "in-vain") as watch:
        deployment.network.heal()
        eventually(lambda: not readyz(deployment, 3), QUORUM_SECONDS, "node 3 finds out")
        assert watch.wait(STOP_SECONDS) != 0, "silence would pass for there being no conflicts"
    with pytest.raises(ClientError) as refused:
        deployment.iam(3, lambda iam: iam.create_user(UserName="nobody-would-hear"))
    assert refused.value.response["ResponseMetadata"]["HTTPStatusCode"] == 503

    # The wait ignores the removed node, although the context file still lists it.
    waited = deployment.writ(1, "wait", "--timeout", "60s")
    deployment.gone.add(3)
    deployment.write_context()
    assert (waited.returncode, waited.stdout) == (0, "propagated\n"), waited.stderr

    fence = deployment.data_dir(3) / "fenced"
    eventually(fence.exists, QUORUM_SECONDS, "the fence is on disk")
    assert fence.read_text() == "this node was removed from the cluster"
    again = deployment.writ(
        3, "server", "--data-dir", deployment.data_dir(3), "--kek-file", deployment.kek,
        "--listen-aws", f"{deployment.host(3).address}:1", "--listen-grpc",
        f"{deployment.host(3).address}:2", "--listen-ops", "127.0.0.1:3",
    )  # fmt: skip
    assert again.returncode == 1, again.stderr
    assert "must not start again: this node was removed" in again.stdout + again.stderr


def removed(deployment, number) -> bool:
    done = deployment.writ(
        1, "node", "remove", "--endpoint", deployment.grpc(1), "--as-node", deployment.data_dir(1),
        str(number),
    )  # fmt: skip
    return done.returncode == 0


def readyz(deployment, number) -> bool:
    ready = f"http://127.0.0.1:{OPS_PORT}/readyz"
    return deployment.host(number).call(lambda: answers_200(ready))
