"""What a client sees of its own writes when it asks now one node, now another: with all tokens that
it was given, or without any through `/~latest/`.
"""

import os
import signal

import pytest
from botocore.exceptions import ClientError
from support.cluster import START_SECONDS, TOKEN_HEADER, WRITERS, eventually, token_of

WRITES = 60
REPLICA = WRITERS + 1


def test_what_was_answered_is_there_at_once_at_any_node(cluster):
    writers = [cluster.iam(number) for number in range(1, WRITERS + 1)]
    readers = [cluster.iam(number, prefix="~latest") for number in cluster.numbers()]
    for turn in range(WRITES):
        name = f"quick-{turn}"
        writers[turn % WRITERS].create_user(UserName=name)
        # Three writers in turn and four readers: each reads after each.
        assert readers[(turn + 1) % len(readers)].get_user(UserName=name)
    read = cluster.aws(REPLICA, "iam", "get-user", "--user-name", name, prefix="~latest")
    assert read.returncode == 0, read.stderr


def test_nobody_is_asked_for_who_did_not_sign(cluster):
    def asked() -> int:
        return cluster.metric(1, 'writ_requests_total{api="grpc",op="Latest",code="ok"}')

    before = asked()
    forged = cluster.iam(2, cluster.administrator.access_key_id, "none", prefix="~latest")
    assert code(forged.list_users) == "SignatureDoesNotMatch"
    assert asked() == before
    assert cluster.iam(2, prefix="~latest").list_users()
    assert asked() == before + 1


@pytest.fixture(scope="module")
def apart(cluster) -> tuple[str, str, dict]:
    """Tokens of writes that only node 1 has, which is paused, and of one that the others have; and
    the access key that only node 1 has."""
    cluster.wait()
    others = [number for number in cluster.numbers() if number != 1]
    for number in others:
        cluster.kill(number)
    cluster.iam(1).create_user(UserName="at-node-1")
    made = cluster.iam(1).create_access_key(UserName="at-node-1")
    os.kill(cluster.node(1).pid, signal.SIGSTOP)
    try:
        cluster.restart_together(*others)
        other = token_of(cluster.iam(2).create_user(UserName="at-node-2"))
        yield token_of(made), other, made["AccessKey"]
    finally:
        os.kill(cluster.node(1).pid, signal.SIGCONT)


def code(call) -> str:
    """What a call is refused with."""
    with pytest.raises(ClientError) as refused:
        call()
    return refused.value.response["Error"]["Code"]


def is_there(iam) -> bool:
    """Whether the read is answered; then the user must be there."""
    try:
        return bool(iam.get_user(UserName="at-node-1"))
    except ClientError as error:
        assert error.response["Error"]["Code"] == "ServiceUnavailable", error
        return False


def bring(iam, *tokens):
    """Has a client send consistency tokens."""

    def add(request, **_):
        request.headers[TOKEN_HEADER] = ", ".join(tokens)

    iam.meta.events.register("before-sign.iam", add)
    return iam


def compare(cluster, one, other) -> str:
    done = cluster.writ("token", "compare", "--endpoint", cluster.grpc(2), one, other)
    assert done.returncode == 0, done.stderr
    return done.stdout.strip()


def test_tokens_compare(cluster, apart):
    one, other, _ = apart
    assert compare(cluster, one, one) == "equal"
    assert compare(cluster, one, other) == "concurrent"
    assert compare(cluster, one, f"{one},{other}") == "before"
    assert compare(cluster, f"{one},{other}", other) == "after"


def test_a_token_that_is_none_is_told_why(cluster, apart):
    one, other, _ = apart
    for tokens, why in [
        ((one, other[:-1]), "it was modified or truncated"),
        ([other] * 300, "more than 8192 characters"),
    ]:
        flags = [word for token in tokens for word in ("--token", token)]
        done = cluster.writ("wait", "--endpoint", cluster.grpc(2), *flags)
        assert done.returncode == 1 and why in done.stderr, done.stdout + done.stderr
        assert code(lambda: bring(cluster.iam(2), *tokens).list_users()) == "InvalidInput"
    assert cluster.writ("wait", "--token", "").returncode == 2


def test_who_cannot_know_the_latest_says_who_is_missing(cluster, apart):
    for number in (2, REPLICA):
        assert code(lambda: cluster.iam(number).get_user(UserName="at-node-1")) == "NoSuchEntity"
        latest = cluster.iam(number, prefix="~latest")
        with pytest.raises(ClientError) as refused:
            latest.get_user(UserName="at-node-1")
        error = refused.value.response["Error"]
        assert error["Code"] == "ServiceUnavailable"
        assert f"node {cluster.node(1).id}: " in error["Message"], error
        assert f"node {cluster.node(3).id}: " not in error["Message"], error
        tag = {"Key": "k", "Value": "v"}
        refused = code(lambda: latest.tag_user(UserName="at-node-1", Tags=[tag]))
        assert refused == "ServiceUnavailable"


def test_a_key_that_has_not_come_yet_is_not_called_invalid(cluster, apart):
    one, other, key = apart
    for number in (2, REPLICA):
        own = cluster.iam(number, key["AccessKeyId"], key["SecretAccessKey"])
        assert code(own.get_user) == "InvalidClientTokenId"
        assert code(bring(own, one).get_user) == "ServiceUnavailable"
        forged = cluster.iam(number, "AKIAIOSFODNN7EXAMPLE", "none")
        assert code(bring(forged, other).get_user) == "InvalidClientTokenId"


# This one ends the pause.
def test_a_node_that_is_behind_answers_once_it_is_not(cluster, apart):
    one, other, key = apart
    both = bring(cluster.iam(3), one, other)
    assert code(lambda: both.get_user(UserName="at-node-1")) == "ServiceUnavailable"
    tag = {"UserName": "at-node-2", "Tags": [{"Key": "after", "Value": "both"}]}
    assert code(lambda: both.tag_user(**tag)) == "ServiceUnavailable"
    assert bring(cluster.iam(3), other).list_user_tags(UserName="at-node-2")["Tags"] == []
    clients = [cluster.iam(number, prefix="~latest") for number in (2, REPLICA)]
    os.kill(cluster.node(1).pid, signal.SIGCONT)
    for client in [*clients, both]:
        eventually(lambda client=client: is_there(client), START_SECONDS, "an answer")
    written = token_of(both.tag_user(**tag))
    cluster.wait("--token", one, "--token", other)
    assert compare(cluster, f"{one},{other}", written) == "before"
    # The answer's token stands for both: there is no need to keep more than one.
    answered = token_of(both.get_user(UserName="at-node-1"))
    assert compare(cluster, f"{one},{other}", answered) in ("before", "equal")
    own = cluster.iam(2, key["AccessKeyId"], key["SecretAccessKey"])
    assert code(bring(own, one).get_user) == "AccessDenied", "it has no policy"
