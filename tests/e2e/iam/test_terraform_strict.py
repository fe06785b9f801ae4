"""OpenTofu behind a round-robin nginx and `/~strict/`, with distant writers and a second job."""

import itertools
import json
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import cuts, programs
from support.cluster import WRITERS, Credentials, free_base_port
from support.relays import Relays, relayed_cluster
from support.sign_in import ADMINISTRATOR
from support.terraform import Terraform

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")

# The configuration has ten resources for each.
SERVICES = 20
DELAY_SECONDS = 0.04
NGINX = """
daemon off;
pid nginx.pid;
events {{}}
http {{
    log_format upstream $upstream_addr;
    access_log upstreams.log upstream;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    upstream writ {{ {servers} }}
    server {{
        listen 127.0.0.1:{port};
        proxy_set_header Host $http_host;
        location / {{ proxy_pass http://writ; }}
    }}
}}
"""


@pytest.fixture
def relays():
    return Relays()


@pytest.fixture
def distant(tmp_path_factory, relays):
    with relayed_cluster(tmp_path_factory.mktemp("writ"), relays) as cluster:
        yield cluster


def test_tofu_applies_and_destroys_while_another_job_tags_its_role(distant, relays, tmp_path):
    session, port = deployer(distant), free_base_port()
    before = distant.iam(1).get_account_summary()["SummaryMap"]
    writers = range(1, WRITERS + 1)
    servers = "".join(f"server {distant.endpoint(n).removeprefix('http://')};" for n in writers)
    (tmp_path / "nginx.conf").write_text(NGINX.format(servers=servers, port=port))
    tofu = Terraform(tmp_path, {"services": SERVICES}, session.environment(), "strict/main.tf")
    tofu.at(f"http://127.0.0.1:{port}/~strict/")
    relays.delay, done = DELAY_SECONDS, threading.Event()

    def tag():
        iam = distant.iam(WRITERS)
        for run in itertools.count():
            iam.tag_role(RoleName="deployer", Tags=[{"Key": "run", "Value": str(run)}])
            if done.wait(0.2):
                return run

    with programs.running(programs.nginx(tmp_path), tmp_path, port), ThreadPoolExecutor() as pool:
        tagging = pool.submit(tag)
        try:
            assert f"{10 * SERVICES} added" in tofu.run("apply", "-auto-approve")
            assert conflicts(distant) == []
            assert f"{10 * SERVICES} destroyed" in tofu.run("destroy", "-auto-approve")
        finally:
            done.set()
    assert tagging.result() > SERVICES
    assert len(set((tmp_path / "upstreams.log").read_text().split())) == WRITERS
    assert conflicts(distant) == []
    for number in distant.numbers():
        assert distant.iam(number).get_account_summary()["SummaryMap"] == before


def test_tofu_destroys_nothing_at_a_cut_off_node_and_says_so(own_cluster, tmp_path):
    cluster = own_cluster
    variables = {"services": 1}
    tofu = Terraform(tmp_path, variables, cluster.administrator.environment(), "strict/main.tf")
    cuts.cut(cluster, 3)
    tofu.at(cluster.endpoint(1, "~quorum")).run("apply", "-auto-approve")
    tofu.at(cluster.endpoint(3, "~strict")).run("destroy", "-auto-approve", ends=1)
    cuts.heal(cluster)
    assert "10 destroyed" in tofu.run("destroy", "-auto-approve")


def deployer(cluster):
    """Returns a session of a new administrator's role."""
    trust = {
        "Effect": "Allow",
        "Action": "sts:AssumeRole",
        "Principal": {"AWS": cluster.account_id},
    }
    document = json.dumps({"Version": "2012-10-17", "Statement": trust})
    iam = cluster.iam(1)
    role = iam.create_role(RoleName="deployer", AssumeRolePolicyDocument=document)["Role"]["Arn"]
    iam.attach_role_policy(RoleName="deployer", PolicyArn=ADMINISTRATOR)
    user = iam.create_user(UserName="ci")["User"]["UserName"]
    iam.attach_user_policy(UserName=user, PolicyArn=ADMINISTRATOR)
    key = iam.create_access_key(UserName=user)["AccessKey"]
    sts = cluster.sts(1, key["AccessKeyId"], key["SecretAccessKey"])
    made = sts.assume_role(RoleArn=role, RoleSessionName="tofu")["Credentials"]
    cluster.wait()
    return Credentials(made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"])


def conflicts(cluster):
    cluster.wait()
    return json.loads(cluster.writ("conflicts", "list", "-o", "json").stdout)["conflicts"]
