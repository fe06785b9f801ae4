"""A cluster is safe without any setting, and a node never ignores a setting in silence."""

import pytest
import requests
from botocore.exceptions import ClientError
from support.check_clients import Http, make_api_key, make_user
from support.client_requests import REPLICA, client
from support.cluster import START_SECONDS

FOREIGN = "arn:aws:sqs:us-east-1:222222222222:queue"


def test_a_replica_of_writ_dev_that_is_cut_off_signs_nothing_and_stops(own_cluster):
    cluster, iam = own_cluster, own_cluster.iam(1, prefix="~all")
    http = Http(cluster.endpoint(REPLICA), make_api_key(iam, "app")[0])
    arn, key = make_user(iam, "eve", {"Action": "*"})
    check = {"principal": arn, "action": "shop:Read", "resource": "*"}
    assert http.post("/v1/check", check)[1]["allowed"]
    assert cluster.writ("dev", "cut", str(REPLICA), "--data-dir", cluster.directory).returncode == 0
    with pytest.raises(ClientError, match="ServiceUnavailable"):
        client(cluster, "iam", REPLICA, key).get_account_authorization_details()
    disabled = cluster.writ("user", "disable", "eve")
    assert disabled.returncode == 0, disabled.stdout + disabled.stderr
    assert http.post("/v1/check", check)[0] == 503


def test_a_check_by_name_needs_the_consent_of_the_resource(cluster):
    iam = cluster.iam(1)
    http = Http(cluster.endpoint(1), make_api_key(iam, "application")[0])
    arn = make_user(iam, "ada", {"Action": "*"})[0]
    key = f"arn:aws:kms:us-east-1:{cluster.account_id}:key/1"
    own = FOREIGN.replace("222222222222", cluster.account_id)
    assert http.check(arn, "sqs:SendMessage", own)["allowed"]
    assert not http.check(arn, "kms:Decrypt", key)["allowed"]


def test_settings_that_cannot_change_the_profile_end_the_node(servers):
    writer = (
        servers.writer("--init", "--detailed-exit-status")
        .start("--profile-lease-ms=4000")
        .ready()
        .create_account()
    )
    writer.stop()
    writer.start("--profile-lease-ms=4000", "--profile-deadline=all", "--profile-name=production")
    assert writer.process.wait(START_SECONDS) == 2
    assert "from `profile.deadline`, and" in writer.log.read_text()
    assert "lease: 4000 ms" in writer.start().ready().writ("profile", "show")
    writer.writ("profile", "set", "--lease=6s")
    writer.stop()
    writer.start("--profile-lease-ms=4000").ready().logs("has overridden these settings")
    assert "lease: 6000 ms" in writer.writ("profile", "show")


@pytest.mark.parametrize(
    ("key", "value", "step"),
    [
        ("profile.name", '"compatible"', "--static-for"),
        ("checks.resource_ownership", "true", "every check"),
        ("signing_keys.services", '["s3"]', "--services"),
        ("signing_keys.regions", '["eu-west-1"]', "--regions"),
        ("signing_keys.trusted_replicas", "[4]", "no replica is exempt"),
    ],
)
def test_a_removed_setting_names_its_upgrade_step(servers, tmp_path, key, value, step):
    (tmp_path / "writ.toml").write_text(f"{key} = {value}\n")
    name, text = key.replace(".", "_"), value.strip('"[]')
    for flags, env in [
        (["--config", tmp_path / "writ.toml"], {}),
        (["--config", tmp_path / "writ.toml"], {"WRIT_PROFILE_NAME": "production"}),
        ([f"--{name.replace('_', '-')}={text}"], {}),
        ([], {f"WRIT_{name.upper()}": text}),
    ]:
        done = servers.writ("server", "--data-dir", tmp_path / "node", *flags, env=env)
        assert done.returncode == 1
        assert f"remove `{key}`" in done.stderr and step in done.stderr


def test_the_profile_compatible_names_its_upgrade_step(cluster):
    done = cluster.writ("profile", "set", "compatible")
    assert done.returncode == 2 and "--static-for" in done.stderr
    assert cluster.writ("profile", "set", "production").returncode == 0


def test_a_replica_serves_no_console(cluster):
    reply = requests.get(f"{cluster.endpoint(REPLICA)}/console/signin", timeout=START_SECONDS)
    assert reply.status_code == 403 and "Open the console at a writer" in reply.text
