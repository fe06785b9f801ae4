"""A name that concurrent calls disagree on gives a check no access that some order would refuse."""

import json

import pytest
import requests
from support.check_clients import make_api_key, make_user
from support.cluster import START_SECONDS, dev_cluster, eventually
from support.cuts import cut, heal
from support.issuer import Issuer

ISSUER = Issuer("https://idp.example.com")
IAM = "arn:aws:iam::123456789012:"
QUESTION = {"action": "shop:Get", "resource": "arn:aws:shop:::order/1"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, nothing_from_this_machine):
    directory = tmp_path_factory.mktemp("writ")
    keys, config = directory / "keys.json", directory / "writ.toml"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    config.write_text(
        f'web_identity.key_files = ["{ISSUER.url}={keys}"]\n[[gateways.tokens]]\n'
        f'provider = "{IAM}oidc-provider/idp.example.com"\n'
        'audience = "web"\nservices = ["shop"]\nname_claim = "sub"\n'
    )
    with dev_cluster(directory, None, ["--config", config]) as cluster:
        cluster.iam(1).create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["web"])
        cluster.key, _ = make_api_key(cluster.iam(1), "app")
        yield cluster


def verdicts(cluster, name):
    """Returns the answers for an ARN, a JWT and an AuthZEN subject."""

    def post(path, body):
        headers = {"Authorization": f"Bearer {cluster.key}"}
        return requests.post(
            cluster.endpoint(4) + path, json=body, headers=headers, timeout=60
        ).json()

    evaluation = {
        "subject": {"type": "user", "id": name},
        "action": {"name": QUESTION["action"]},
        "resource": {"type": "arn", "id": QUESTION["resource"]},
    }
    return [
        post("/v1/check", QUESTION | {"principal": f"{IAM}user/{name}"})["allowed"],
        post("/v1/check", QUESTION | {"bearer_token": ISSUER.token(sub=name)})["allowed"],
        post("/access/v1/evaluation", evaluation)["decision"],
    ]


def test_neither_name_of_a_user_that_was_renamed_twice_is_allowed(cluster):
    make_user(cluster.iam(1), "rich", {"Action": "shop:*"})
    cluster.wait()
    assert verdicts(cluster, "rich") == [True] * 3
    cut(cluster, 3)
    cluster.iam(3).update_user(UserName="rich", NewUserName="left")
    cluster.iam(1).update_user(UserName="rich", NewUserName="right")
    heal(cluster)
    assert [verdicts(cluster, name) for name in ("rich", "left", "right")] == [[False] * 3] * 3


def test_the_user_that_keeps_a_name_is_allowed_while_the_other_is_quarantined(cluster):
    cut(cluster, 3)
    make_user(cluster.iam(1), "twin", {"Action": "shop:*"})
    cluster.iam(3).create_user(UserName="twin")
    cluster.writ("wait", "--stage=confirmed", "--scope=quorum", "--endpoint", cluster.grpc(1))
    heal(cluster)
    eventually(lambda: verdicts(cluster, "twin") == [True] * 3, START_SECONDS, "the decision")
