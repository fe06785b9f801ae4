"""Nodes are upgraded one by one to a version that knows one field more, which they write when all do.

`tests/upgrade/run` builds that version and runs this. In it, UpdateUser with a path writes the field.
"""

import json
import os
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support.cluster import START_SECONDS, answers_200, eventually

NEWER = os.environ.get("WRIT_NEWER_BIN")

pytestmark = pytest.mark.soak("WRIT_NEWER_BIN")


def change_version(cluster, number: int, program: str):
    """Has a node that is down start with another program."""
    command = cluster.node_command(number)
    path = cluster.directory / f"command-{number}.json"
    path.write_text(json.dumps([program, *command[1:]]))


def test_a_new_field_is_written_once_every_node_knows_it(cluster):
    cluster.iam(1, prefix="~all").create_user(UserName="bob")
    older = cluster.node_command(1)[0]
    numbers = list(cluster.numbers())
    for number in numbers:
        cluster.kill(number)
        change_version(cluster, number, str(Path(NEWER).resolve()))
        cluster.restart(number)
        # Old and new serve side by side, and hold the same.
        for at in numbers[:3]:
            cluster.iam(at, prefix="~all").tag_user(
                UserName="bob", Tags=[{"Key": f"at{at}", "Value": f"after{number}"}]
            )
        cluster.assert_equal_digests()
        if number != numbers[-1]:
            with pytest.raises(ClientError, match="finish the cluster's upgrade"):
                cluster.iam(1).update_user(UserName="bob", NewPath="/later/")

    eventually(lambda: update(cluster), START_SECONDS, "the new field is written")
    cluster.wait("--timeout", "60s")
    for number in numbers:
        assert cluster.iam(number).get_user(UserName="bob")["User"]["Path"] == "/later/"
    cluster.assert_equal_digests()

    # Who does not know the field would not heed it.
    cluster.kill(2)
    change_version(cluster, 2, older)
    cluster.start_again(2)
    command = cluster.node_command(2)
    ready = f"http://{command[command.index('--listen-ops') + 1]}/readyz"
    eventually(lambda: "below the cluster's feature level" in text_of(ready), START_SECONDS)
    assert not answers_200(ready)
    with pytest.raises(ClientError):
        cluster.iam(2).get_user(UserName="bob")


def update(cluster) -> bool:
    """Whether the field is accepted by now: the cluster hears of the last upgrade in a moment."""
    try:
        cluster.iam(1).update_user(UserName="bob", NewPath="/later/")
    except ClientError as error:
        assert "finish the cluster's upgrade" in str(error)
        return False
    return True


def text_of(url: str) -> str:
    """What a GET is answered with, whatever its status; nothing if it is not."""
    try:
        with urllib.request.urlopen(url, timeout=2) as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()
    except OSError:
        return ""
