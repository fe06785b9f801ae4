"""The commands that a new user tries first: the help, `writ dev`, names and the account list."""

import json
import re
import subprocess

import pytest
from support.calls import allow
from support.check_clients import make_user
from support.cluster import binary, eventually, free_base_port


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_CLUSTER_CERTIFICATE_LIFETIME_S": "7200", "WRIT_NODE_REGION": "north"}


def test_the_help_lists_the_commands_in_groups(cluster):
    found = re.findall(r"^ (\w+)\n((?:  .*\n)+)", cluster.writ("--help").stdout, re.M)
    groups = {title: re.findall(r"^  (\S+)", lines, re.M) for title, lines in found}
    assert {"status", "node"} <= set(groups["Cluster"])
    assert groups["Other"] == ["man", "completion", "version"]


def test_the_help_names_a_first_step_before_the_commands(cluster):
    assert "run `writ dev`" in cluster.writ("--help").stdout.partition("Commands:")[0]


def test_a_users_name_works_as_a_principal(cluster):
    def check(name, **options):
        question = ("--action", "shop:Get", "--resource", "*")
        return cluster.writ("check", "--principal", name, *question, **options)

    iam = cluster.iam(1, prefix="~all")
    iam.create_user(UserName="ada", Path="/r&d/")
    iam.put_user_policy(UserName="ada", PolicyName="p", PolicyDocument=allow("shop:Get"))
    assert check("ada").returncode == 0
    assert "shop:Get" in cluster.writ("access", "what-can", "--principal", "ada").stdout
    assert "eve cannot be found" in check("eve").stderr
    _, key = make_user(iam, "checker", {"Action": "writ:Check"})
    assert "iam:GetUser" in check("ada", env=key.environment()).stderr


def test_account_list_shows_every_page_to_the_first_account_only(cluster):
    others = [str(200_000_000_000 + n) for n in range(20)]
    printed = [cluster.writ("account", "create", account).stdout for account in others]
    cluster.iam(1).create_account_alias(AccountAlias="first")
    cluster.wait()
    at_first = ("account", "list", "--endpoint", cluster.grpc(1))
    listed = json.loads(cluster.writ(*at_first, "-o", "json").stdout)["accounts"]
    aliases = {account["id"]: account["alias"] for account in listed}
    assert aliases == {cluster.account_id: "first"} | dict.fromkeys(others)
    assert f"{cluster.account_id}  first  20" in cluster.writ(*at_first).stdout
    done = cluster.writ(*at_first, env=dict(line.split("=", 1) for line in printed[0].split()))
    assert (done.returncode, done.stdout) == (1, "") and "{" not in done.stderr


def test_dev_applies_a_setting_or_says_that_it_does_not(cluster):
    assert "WRIT_NODE_REGION" in cluster.output()
    eventually(lambda: cluster.metric(2, "writ_certificate_lifetime_seconds") == 7200, 30)


def test_a_second_dev_is_refused_and_changes_nothing(cluster, tmp_path):
    def files():
        names = ["dev.json", "env", "context.toml", "shape.json"]
        return [(cluster.directory / name).stat().st_mtime_ns for name in names]

    before = files()
    for directory, port, cause in [
        (cluster.directory, cluster.base_port, "another `writ dev` is running"),
        (cluster.directory, free_base_port(), "another `writ dev` is running"),
        (tmp_path, cluster.base_port, "choose another --base-port"),
    ]:
        done = cluster.writ("dev", "--data-dir", directory, "--base-port", port)
        assert (done.returncode, done.stdout) == (1, "") and cause in done.stderr
    assert files() == before
    cluster.wait()


@pytest.mark.parametrize("name", ["cut-short.json", "missing.json", ".", "-"])
def test_dev_refuses_a_bad_import_as_writ_import_does_before_any_node_starts(tmp_path, name):
    def run(*arguments):
        options = {"input": "{", "capture_output": True, "text": True, "timeout": 60}
        return subprocess.run([binary(), *arguments], cwd=tmp_path, check=False, **options)

    (tmp_path / "cut-short.json").write_text('{"UserDetailList": [')
    done = run("dev", "--base-port", str(free_base_port()), "--import", name)
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith(f"writ: cannot import `{name}`: ")
    assert done.stderr == run("import", name).stderr
    assert not (tmp_path / "writ-dev").exists()
