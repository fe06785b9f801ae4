"""SCIM across a partition: the user that a JWT stands for, and grants in a directory's groups.

One cut and one heal serve all tests, and each test has users of its own.
"""

import json
from types import SimpleNamespace

import pytest
import requests
from support import cuts
from support.client_requests import create_api_key, post
from support.cluster import dev_cluster
from support.issuer import Host
from support.restored import succeeds
from support.servers import ACCOUNT


@pytest.fixture(scope="module")
def host(tmp_path_factory):
    host = Host(tmp_path_factory.mktemp("issuer"))
    yield host
    host.stop()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, host):
    config = tmp_path_factory.mktemp("config") / "writ.toml"
    provider = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{host.issuer.url.removeprefix('https://')}"
    config.write_text(
        f'[web_identity]\nca_file = "{host.ca_file}"\nprivate_addresses = true\n'
        f'[[gateways.tokens]]\nprovider = "{provider}"\naudience = "web"\n'
        'services = ["shop"]\nexternal_id_claim = "sub"\n'
    )
    flags = ["--config", str(config), "--account-id", ACCOUNT]
    with dev_cluster(tmp_path_factory.mktemp("writ"), flags=flags) as cluster:
        cluster.iam(1).create_open_id_connect_provider(Url=host.issuer.url, ClientIDList=["web"])
        yield cluster


@pytest.fixture(scope="module")
def site(cluster, host):
    """The cluster after the heal."""
    directory, eve = (create_api_key(cluster, name, "*") for name in ("directory", "eve"))

    def scim(node, method, path, body=None, key=directory, refusal=None):
        url, headers = (
            f"{cluster.endpoint(node)}/scim/v2/{path}",
            {"Authorization": f"Bearer {key}"},
        )
        reply = requests.request(method, url, json=body, headers=headers, timeout=60)
        assert reply.status_code == refusal if refusal else reply.ok, reply.text
        return reply.json() if reply.content else None

    def patch(node, name, attribute, value, key=directory):
        body = {"Operations": [{"op": "replace", "path": attribute, "value": value}]}
        return scim(node, "PATCH", f"Users/{ids[name]}", body, key)

    def users_of(subject):
        """Returns the user that the subject's JWT stands for at each node, or an empty name."""
        cluster.wait()
        check = {
            "bearer_token": host.issuer.token(sub=subject),
            "action": "shop:Get",
            "resource": "*",
        }
        replies = [post(cluster, n, directory, "/v1/authorize", **check) for n in cluster.numbers()]
        assert all(reply.ok for reply in replies), [reply.text for reply in replies]
        return {(reply.json().get("principal") or "").rpartition("/")[2] for reply in replies}

    def grant(node, name, group):
        subject = ("--user", name, "--group", group, "--for", "1h")
        return ("grant", *subject, "--endpoint", cluster.grpc(node))

    ids = {
        name: scim(1, "POST", "Users", {"userName": name, "externalId": f"{name}-id"})["id"]
        for name in ("ada", "bob", "cy", "dee", "stays", "leaves")
    }
    team = {"displayName": "team", "members": [{"value": ids["cy"]}]}
    ids["team"] = scim(1, "POST", "Groups", team)["id"]
    cluster.wait()

    cuts.cut(cluster, 2)
    # Each of these commands saves its change, and then waits in vain for the other side.
    waiting = [
        cluster.begin_writ("user", "disable", "eve", "--endpoint", cluster.grpc(1)),
        cluster.begin_writ(*grant(2, "dee", "team")),
    ]
    patch(2, "ada", "externalId", "eve-id", eve)
    patch(2, "ada", "title", "Engineer")
    patch(2, "bob", "externalId", "new-id")
    patch(1, "bob", "title", "Engineer")
    patch(1, "cy", "title", "Engineer")
    patch(2, "cy", "title", "Manager", eve)
    scim(1, "PUT", f"Groups/{ids['team']}", team)
    members = [{"value": ids[name]} for name in ("stays", "leaves")]
    new = scim(1, "POST", "Groups", {"displayName": "new", "members": members})["id"]
    scim(2, "PUT", f"Groups/{new}", {"displayName": "new", "members": members[:1]}, refusal=404)
    for command in waiting:
        output = command.communicate(timeout=60)
        assert command.returncode == 3, output
    cuts.heal(cluster)
    return SimpleNamespace(scim=scim, patch=patch, users_of=users_of, grant=grant, ids=ids)


def conflicts(cluster, name):
    cluster.wait()
    listed = json.loads(succeeds(cluster.writ("conflicts", "list", "-o", "json")))["conflicts"]
    return [one for one in listed if one["name"] == name]


def grants(cluster):
    cluster.wait()
    listed = json.loads(succeeds(cluster.writ("grant", "list", "-o", "json")))["grants"]
    return {one["holder"].rpartition("/")[2]: one["status"] for one in listed}


def test_a_patch_does_not_confirm_an_id_that_a_disabled_user_set(cluster, site):
    assert site.users_of("eve-id") == {""}
    assert site.patch(1, "ada", "title", "Manager")["externalId"] == "ada-id"
    assert site.users_of("eve-id") == {""}
    [conflict] = conflicts(cluster, "ada")
    assert conflict["kind"] == "external_id" and conflict["withheld"].startswith("JWTs")
    side = [side["value"] for side in conflict["sides"]].index("ada-id") + 1
    succeeds(cluster.writ("conflicts", "resolve", conflict["id"], "--keep", str(side)))
    assert (site.users_of("ada-id"), site.users_of("eve-id")) == ({"ada"}, {""})


def test_a_patch_neither_withholds_a_new_id_nor_revives_the_old_one(cluster, site):
    for title in "Manager", "Director":
        assert (site.users_of("new-id"), site.users_of("bob-id")) == ({"bob"}, {""})
        assert conflicts(cluster, "bob") == []
        assert site.patch(1, "bob", "title", title)["externalId"] == "new-id"


def test_a_doubted_and_contested_title_leaves_the_jwt_working(cluster, site):
    assert site.users_of("cy-id") == {"cy"}
    assert [one["withheld"] for one in conflicts(cluster, "cy")] == ["nothing"]
    site.patch(1, "cy", "title", "Engineer")
    assert conflicts(cluster, "cy") == []


def test_a_replacement_of_members_leaves_a_concurrent_grant(cluster, site):
    assert grants(cluster)["dee"] == "active"
    assert conflicts(cluster, "dee") == []


def test_a_replacement_at_a_node_that_lacks_the_group_removes_the_omitted_member(cluster, site):
    assert [one["kind"] for one in conflicts(cluster, "leaves")] == ["membership"]
    assert conflicts(cluster, "stays") == []


@pytest.mark.parametrize("op", ["add", "replace"])
def test_a_member_that_the_directory_lists_is_permanent(cluster, site, op):
    user = site.scim(1, "POST", "Users", {"userName": op})["id"]
    group = site.scim(1, "POST", "Groups", {"displayName": op})["id"]
    succeeds(cluster.writ(*site.grant(1, op, op)))
    change = {"op": op, "path": "members", "value": [{"value": user}]}
    site.scim(1, "PATCH", f"Groups/{group}", {"Operations": [change]})
    assert op not in grants(cluster)
    assert [one["value"] for one in site.scim(1, "GET", f"Groups/{group}")["members"]] == [user]
