"""`writ wait` and the waiting endpoints say yes only when it is so, and who is missing when not."""

import contextlib
import json
import time

import pytest
from botocore.exceptions import ClientError
from support.cluster import NOT_PROPAGATED, PROPAGATED, WRITERS, Credentials, token_of

DEAD = WRITERS


@pytest.fixture(scope="module")
def token_nobody_else_has(cluster) -> str:
    """Kills a node, then writes at another."""
    cluster.wait()
    cluster.kill(DEAD)
    return token_of(cluster.iam(1).create_user(UserName="while-one-is-down"))


def wait(cluster, *arguments):
    return cluster.writ("wait", "--timeout", "2s", *arguments)


# The first two run before the node is killed.
def test_a_wait_ends_when_every_node_has_the_change(cluster):
    token = token_of(cluster.iam(1).create_user(UserName="quick"))
    done = wait(cluster, "--token", token)
    assert (done.returncode, done.stdout) == (PROPAGATED, "propagated\n"), done.stderr
    for number in cluster.numbers():
        assert cluster.iam(number).get_user(UserName="quick")


def test_what_all_writers_say_is_said_once(cluster):
    done = wait(cluster, "--scope", "node:99")
    assert (done.returncode, done.stdout) == (NOT_PROPAGATED, "cannot be: there is no node 99\n")


def test_a_wait_names_the_node_that_is_down_and_why(cluster, token_nobody_else_has):
    begin = time.monotonic()
    done = wait(cluster, "--token", token_nobody_else_has)
    assert done.returncode == NOT_PROPAGATED, done.stderr
    assert 2 <= time.monotonic() - begin < 10
    missing = [line for line in done.stdout.splitlines() if line.startswith("  node ")]
    assert len(missing) == 1, done.stdout
    name, _, why = missing[0].strip().partition(": ")
    assert name == f"node {cluster.node(DEAD).id}"
    assert why, "it says nobody is there, but not why"


def test_a_wait_without_a_token_names_the_node_that_is_down(cluster, token_nobody_else_has):
    done = wait(cluster)
    assert done.returncode == NOT_PROPAGATED, done.stdout + done.stderr
    assert f"node {cluster.node(DEAD).id}: " in done.stdout


def test_a_wait_without_a_token_runs_at_all_nodes_at_once(cluster, token_nobody_else_has):
    # One after the other, each node would need a whole lease to fence the same replica.
    with cluster.begin_writ("wait", "--timeout", "60s") as waiting:
        lines = [waiting.stdout.readline() for _ in range(2)]
        waiting.kill()
    assert all(f"nodes; node {cluster.node(DEAD).id}: " in line for line in lines), lines


def test_a_wait_for_the_others_or_a_quorum_is_not_held_up(cluster, token_nobody_else_has):
    others = ",".join(str(cluster.node(number).id) for number in cluster.numbers() if number != DEAD)
    # All are in one region: one of them is enough for `regions`.
    scopes = ["quorum", "regions", f"node:{cluster.node(2).id}", f"node:{others}"]
    for scope in scopes:
        done = wait(cluster, "--token", token_nobody_else_has, "--scope", scope)
        assert done.returncode == PROPAGATED, f"{scope}: {done.stdout}{done.stderr}"


def test_every_scope_that_needs_the_dead_node_names_it(cluster, token_nobody_else_has):
    dead = cluster.node(DEAD)
    for scope in ("all", "serving", f"region:{dead.region}", f"node:1,{dead.id}"):
        done = wait(cluster, "--token", token_nobody_else_has, "--scope", scope)
        assert done.returncode == NOT_PROPAGATED, f"{scope}: {done.stdout}{done.stderr}"
        assert f"node {dead.id}: " in done.stdout, scope


def test_the_path_prefix_chooses_who_must_have_a_write(cluster, token_nobody_else_has):
    prefixes = ["~quorum", f"~node:{cluster.node(2).id}"]
    for number, prefix in enumerate(prefixes):
        assert cluster.iam(1, prefix=prefix).create_user(UserName=f"through-{number}")
    for prefix in ("~serving", f"~region:{cluster.node(DEAD).region}"):
        with pytest.raises(ClientError) as refused:
            cluster.iam(1, prefix=prefix).create_user(UserName=f"not-{prefix[1:4]}")
        assert refused.value.response["Error"]["Code"] == "PropagationTimeout", prefix


def test_a_write_that_can_never_propagate_is_not_made(cluster):
    whys = {"~region:nowhere": "no node is in region `nowhere`", "~node:1,99": "there is no node 99"}
    for prefix, why in whys.items():
        with pytest.raises(ClientError) as refused:
            cluster.iam(1, prefix=prefix).create_user(UserName="not-nowhere")
        error = refused.value.response["Error"]
        assert (error["Code"], why in error["Message"]) == ("InvalidInput", True), error
    with pytest.raises(ClientError, match="NoSuchEntity"):
        cluster.iam(1).get_user(UserName="not-nowhere")


def test_a_write_that_could_not_propagate_says_that_it_was_made(cluster, token_nobody_else_has):
    with pytest.raises(ClientError) as refused:
        cluster.iam(1, prefix="~all").create_user(UserName="made-anyway")
    error = refused.value.response["Error"]
    assert error["Code"] == "PropagationTimeout"
    assert "was made" in error["Message"]
    assert f"node {cluster.node(DEAD).id}" in error["Message"]
    assert cluster.iam(1).get_user(UserName="made-anyway")


def test_a_writer_that_dies_during_a_wait_is_named(cluster, token_nobody_else_has):
    with cluster.begin_writ("wait", "--timeout", "60s") as waiting:
        assert " of 4 nodes" in waiting.stdout.readline()
        cluster.kill(1)
        cluster.restart_together(1, DEAD)
        said = waiting.stdout.read()
    assert waiting.returncode == NOT_PROPAGATED, said
    assert f"not asked what it has: {cluster.grpc(1)}: " in said


def test_the_node_has_caught_up_when_it_is_back(cluster, token_nobody_else_has):
    cluster.wait("--timeout", "30s", "--token", token_nobody_else_has)
    assert cluster.iam(DEAD).get_user(UserName="while-one-is-down")
    cluster.wait("--timeout", "30s")
    assert cluster.iam(DEAD).get_user(UserName="made-anyway")
    cluster.assert_equal_digests()


@pytest.mark.parametrize("stage", ["received", "durable", "visible"])
def test_each_stage_is_said_of_a_write_that_is_there(cluster, stage):
    token = token_of(cluster.iam(1).tag_user(UserName="quick", Tags=[{"Key": "k", "Value": stage}]))
    cluster.wait("--timeout", "30s", "--token", token, "--stage", stage)


def test_a_read_with_a_token_is_answered_by_who_has_what_it_stands_for(cluster):
    with only_at_node_1(cluster) as iam:
        token = token_of(iam.create_user(UserName="at-one-node"))
    reader = cluster.iam(2)

    def bring_token(request, **_):
        request.headers["x-writ-consistency-token"] = token

    def check():
        return cluster.writ(
            "check", "--endpoint", cluster.grpc(2), "--token", token,
            "--principal", f"arn:aws:iam::{cluster.account_id}:root",
            "--action", "s3:GetObject", "--resource", "arn:aws:s3:::bucket/key",
        )  # fmt: skip

    assert "at-one-node" not in names(reader)
    reader.meta.events.register("before-sign.iam", bring_token)
    with pytest.raises(ClientError) as refused:
        names(reader)
    assert refused.value.response["Error"]["Code"] == "ServiceUnavailable"
    refused = check()
    assert refused.returncode != 0, refused.stdout
    cluster.restart(1)
    assert "at-one-node" in names(reader)
    answered = check()
    assert answered.returncode == 0, answered.stderr


def test_what_became_of_a_write_is_told_though_it_arrived_during_the_wait(cluster):
    with only_at_node_1(cluster) as iam:
        token = token_of(iam.tag_user(UserName="quick", Tags=[{"Key": "k", "Value": "first"}]))
        iam.tag_user(UserName="quick", Tags=[{"Key": "k", "Value": "second"}])
    asked = ("--endpoint", cluster.grpc(2), "--token", token, "--stage", "stable")
    with cluster.begin_writ("wait", "--timeout", "60s", *asked) as waiting:
        assert waiting.stdout.readline().startswith("0 of ")
        cluster.restart(1)
        assert "propagated\nsuperseded: user quick" in waiting.stdout.read()


def test_the_right_to_wait_may_be_part_of_what_is_waited_for(cluster):
    key = Credentials.of(cluster.iam(1).create_access_key(UserName="quick")["AccessKey"])
    may_wait = {"Effect": "Allow", "Action": "writ:WaitForPropagation", "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": may_wait})
    with only_at_node_1(cluster) as iam:
        given = iam.put_user_policy(UserName="quick", PolicyName="wait", PolicyDocument=document)

    def wait_at_node_2(answer):
        asked = ("--endpoint", cluster.grpc(2), "--token", token_of(answer), "--timeout", "30s")
        return cluster.writ("wait", *asked, env=key.environment())

    too_early = wait_at_node_2(given)
    cluster.restart(1)
    assert "transactions behind" in too_early.stderr
    assert wait_at_node_2(given).returncode == PROPAGATED
    taken = cluster.iam(2).delete_user_policy(UserName="quick", PolicyName="wait")
    assert "not authorized" in wait_at_node_2(taken).stderr


def test_a_wait_without_a_token_asks_writers_that_the_caller_did_not_name(cluster):
    with only_at_node_1(cluster) as iam:
        iam.create_user(UserName="unheard-of")
    asked = ("--endpoint", cluster.grpc(2), "--scope", "quorum", "--timeout", "30s")
    done = cluster.writ("wait", *asked)
    cluster.restart(1)
    assert done.returncode == NOT_PROPAGATED, done.stdout + done.stderr
    assert done.stdout.startswith("not asked what it has: ") and cluster.grpc(1) in done.stdout
    cluster.wait(*asked)


@contextlib.contextmanager
def only_at_node_1(cluster):
    """A client whose changes no other node gets. Afterwards node 1 is down, and all others up."""
    cluster.wait("--timeout", "30s")
    others = [number for number in cluster.numbers() if number != 1]
    for number in others:
        cluster.kill(number)
    yield cluster.iam(1)
    cluster.kill(1)
    cluster.restart_together(*others)


def names(iam) -> list[str]:
    return [user["UserName"] for user in iam.list_users()["Users"]]
