"""Instances and `writ agent`: enrolment, the metadata service, SDKs, revocation and conflicts."""

import contextlib
import json
import re
import socket
import time
from dataclasses import astuple
from datetime import UTC, datetime, timedelta

import boto3
import botocore.credentials
import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from support import network
from support.agents import (
    ASSUME,
    ENROL,
    ROLES,
    SDKS,
    TOKEN,
    TTL,
    Agent,
    create_profile,
    proof,
    register,
    run_sdk,
    trust,
)
from support.cluster import Credentials, end, eventually
from support.gateways import allow, document
from support.issuer import Host
from support.relays import Relays, relayed_cluster
from support.restored import Restored, fails, succeeds

IAM = "arn:aws:iam::123456789012"


@pytest.fixture(scope="module")
def relays():
    return Relays()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, relays):
    env = {"WRIT_AUDIT_FILE_EVERY_S": "1"}
    with relayed_cluster(tmp_path_factory.mktemp("writ"), relays, env) as cluster:
        create_profile(cluster.iam(1, prefix="~all"), "web")
        yield cluster


@pytest.fixture
def start(cluster, relays, tmp_path):
    """Starts agents that refresh every second."""
    with contextlib.ExitStack() as agents:

        def start(*flags, nodes=(1,), state="state", **options):
            endpoints = [cluster.endpoint(node) for node in nodes]
            agent = Agent(tmp_path / state, endpoints, "--refresh-every-s=1", *flags, **options)
            return agents.enter_context(agent)

        yield start
    relays.cut = False


def test_for_sets_the_lifetime_of_the_agents_credentials(cluster, start):
    flags, env = ("--for", "20m"), {"WRIT_AGENT_FOR": "1h"}
    agent = start("--token", register(cluster, "brief"), *flags, env=env)
    agent.credentials()
    expires = datetime.fromisoformat(agent.get(ROLES + "web").json()["Expiration"])
    assert expires.timestamp() == pytest.approx(time.time() + 1200, abs=120)


def test_scripts_can_read_the_agents_documents_line_by_line(cluster, start):
    agent = start("--token", register(cluster, "lines"))
    agent.credentials()
    identity = "/latest/dynamic/instance-identity/document"
    for path in [identity, "/latest/meta-data/iam/info", ROLES + "web"]:
        reply = agent.get(path)
        members = [f'  "{name}" : "{value}"' for name, value in reply.json().items()]
        assert reply.text == "{\n" + ",\n".join(members) + "\n}"


def test_the_agent_serves_dated_versions(cluster, start):
    agent = start("--token", register(cluster, "dated"))
    agent.credentials()
    for version in ["2019-10-01", "1.0", agent.get("/").text]:
        path = f"/{version}/meta-data/instance-id"
        assert agent.get(path).text == listed(cluster)["dated"]["id"]
        assert agent.send("GET", path, {}).status_code == 401
        assert agent.send("PUT", f"/{version}/api/token", {TTL: "1"}).status_code == 200
    for version in ["2019-10", "latest2", "2019-10-011"]:
        assert agent.get(f"/{version}/meta-data/instance-id").status_code == 404


def test_the_agent_serves_imdsv2_and_refuses_other_requests(cluster, start):
    flags = ["--region", "eu-west-1", "--allow-host", "imds.test"]
    agent = start("--token", register(cluster, "meta"), *flags)
    short = agent.token(seconds=1)
    agent.credentials()
    assert agent.get(ROLES).text == "web"
    assert agent.get(ROLES + "other").status_code == 404
    assert agent.get("/latest/meta-data/placement/region").text == "eu-west-1"
    info = agent.get("/latest/meta-data/iam/info").json()
    assert info["InstanceProfileArn"] == f"{IAM}:instance-profile/web"
    identity = agent.get("/latest/dynamic/instance-identity/document").json()
    assert (identity["instanceId"], identity["region"]) == (
        listed(cluster)["meta"]["id"],
        "eu-west-1",
    )

    container = {"Authorization": (agent.directory / "container-token").read_text()}
    for method, path, valid in [
        ("PUT", "/latest/api/token", {TTL: "21600"}),
        ("GET", ROLES + "web", agent.token()),
        ("GET", "/v1/credentials", container),
    ]:
        for host in ["localhost", "[::1]:80", "IMDS.test:1"]:
            assert agent.send(method, path, valid | {"Host": host}).status_code == 200
        for header in ["X-Forwarded-For", "Forwarded", "Origin", "Host"]:
            assert agent.send(method, path, valid | {header: "localhost.test"}).status_code == 403
        for wrong in [{}, *(dict.fromkeys(valid, text) for text in ["", "0", "21601", "x"])]:
            assert agent.send(method, path, wrong).status_code == {"PUT": 400, "GET": 401}[method]
        assert agent.send("POST", path, valid).status_code == 405
    assert agent.send("GET", ROLES, {TOKEN: "B" + agent.token()[TOKEN][1:]}).status_code == 401
    eventually(lambda: agent.send("GET", ROLES, short).status_code == 401, 30, "the token expires")


def test_the_hop_limit_keeps_a_token_from_passing_a_router(cluster, start):
    if reason := network.why_unavailable():
        pytest.skip(reason)
    token, hosts = register(cluster, "routed"), network.Network(3)
    try:
        own, router, far = hosts.hosts
        settings = "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 | tee conf/*/send_redirects"
        network.run(*router.command("sh", "-ec", settings))
        network.run(*own.command("ip", "route", "add", far.address, "via", router.address))
        flags = ["--token", token, "--listen", f"{own.address}:0"]
        with start(*flags, wrapper=own.command()) as agent:
            assert router.call(agent.token)
            assert far.call(lambda: agent.send("GET", ROLES)).status_code == 401
            with pytest.raises(requests.Timeout):
                far.call(lambda: agent.send("PUT", "/latest/api/token", {TTL: "1"}, timeout=1))
        with start(*flags, "--hop-limit", "2", wrapper=own.command()) as agent:
            assert far.call(agent.token)
    finally:
        hosts.remove()


def test_a_token_enrols_one_machine_which_restarts_without_it(cluster, start, tmp_path):
    token, file = register(cluster, "once"), tmp_path / "token"
    assert listed(cluster)["once"]["status"] == "Pending"
    start().fails("the first start needs --token")
    start("--token", token[:40]).fails("malformed")
    start("--token-file", file).fails("No such file")
    file.write_text(token + "\n")
    with start("--token-file", file) as agent:
        key = agent.credentials()
        assert listed(cluster)["once"]["key_fingerprint"] == agent.logs(r"key=(\w+)")[1]
        assert not any(text in agent.log.read_text() for text in [token.split("_")[3], *key[1:]])
        start().fails("another agent is using it")
    assert {path.stat().st_mode & 0o777 for path in agent.directory.iterdir()} == {0o600}
    start(state="second", env={"WRIT_AGENT_TOKEN": token}).fails("already used")
    start("--token", re.sub("[A-Z2-7]{52}", "A" * 52, register(cluster, "typo"))).fails("not valid")
    file.unlink()
    for flags in [[], ["--token-file", file], ["--token", token]]:
        with start(*flags) as agent:
            agent.logs("received credentials")
    with start("--token", register(cluster, "anew")) as agent:
        agent.logs("received credentials")
    assert "assumed-role/web/anew" in call_as(cluster, 1, start().credentials()).text


def test_registration_needs_pass_role_and_a_role_that_trusts_the_instance(cluster, start):
    iam = cluster.iam(1)
    create_profile(iam, "db")
    iam.create_instance_profile(InstanceProfileName="empty")
    to_ec2 = {"StringEquals": {"iam:PassedToService": "ec2.amazonaws.com"}}
    rights = (
        allow("iam:RegisterInstance"),
        allow("iam:PassRole", f"{IAM}:role/db", Condition=to_ec2),
    )
    env = user(cluster, "deployer", *rights)

    def writ(*words):
        return cluster.writ("instance", *words, "--endpoint", cluster.grpc(1), env=env)

    token = succeeds(writ("register", "db-1", "--instance-profile=db")).strip()
    for words, cause in [
        ("register db-2 --instance-profile=web", "iam:PassRole"),
        ("register DB-1 --instance-profile=db", "already exists"),
        ("register db/2 --instance-profile=db", "instanceName"),
        ("register db-2 --instance-profile=none", "cannot be found"),
        ("register db-2 --instance-profile=empty", "has no role"),
        ("register db-2 --instance-profile=db --for=31d", "2592000"),
        ("list", "iam:ListInstances"),
        ("revoke db-1", "iam:RevokeInstance"),
    ]:
        done = writ(*words.split())
        assert done.returncode and not done.stdout and cause in done.stderr, done.stderr

    def only(name):
        return trust(Condition={"ArnLike": {"aws:SourceArn": f"{IAM}:instance/{name}"}})

    for policy in [trust(Principal={"Service": "lambda.amazonaws.com"}), only("web-*")]:
        iam.update_assume_role_policy(RoleName="db", PolicyDocument=policy)
        assert "trust policy" in post(cluster, proof(token, Ed25519PrivateKey.generate(), ENROL))
    iam.update_assume_role_policy(RoleName="db", PolicyDocument=only("db-*"))
    agent = start("--token", token)
    agent.credentials("db")
    iam.remove_role_from_instance_profile(InstanceProfileName="db", RoleName="db")
    agent.logs("has no role")
    iam.add_role_to_instance_profile(InstanceProfileName="db", RoleName="web")
    agent.credentials("web")


def test_a_proof_is_fresh_and_bound_to_its_request(cluster):
    late, token = register(cluster, "late", "--for", "1s"), register(cluster, "proven")
    key = Ed25519PrivateKey.generate()
    assert "InstanceNotEnrolled" in post(cluster, proof(token, key, ASSUME))
    # The second enrolment stands for a retry after a lost reply.
    for action in [ENROL, ENROL, ASSUME]:
        form = proof(token, key, action)
        assert "SecretAccessKey" in post(cluster, form)
        assert "already used" in post(cluster, form)
    for change in [
        {"Action": ASSUME, "EnrolmentSecret": None},
        {"InstanceId": late.split("_")[2]},
        {"DurationSeconds": 901},
        {"SignedAtMs": form["SignedAtMs"] - 1},
    ]:
        assert "does not match" in post(cluster, proof(token, key, ENROL) | change)
    for skew in [-400, 400]:
        assert "300 seconds" in post(cluster, proof(token, key, ASSUME, skew))
    assert "64 bytes" in post(cluster, form | {"Proof": "AAAA"})
    assert "another key" in post(cluster, proof(token, Ed25519PrivateKey.generate(), ASSUME))
    eventually(lambda: listed(cluster)["late"]["status"] == "Expired", 30)
    assert "has expired" in post(cluster, proof(late, key, ENROL))


def test_revocation_ends_sessions_and_the_audit_trail_names_the_instance(cluster, start):
    token = register(cluster, "doomed")
    agent = start("--token", token)
    key = agent.credentials()
    policy = trust(Principal={"AWS": f"{IAM}:role/web"})
    cluster.iam(1, prefix="~all").create_role(RoleName="next", AssumeRolePolicyDocument=policy)
    assumed = cluster.sts(1, *key).assume_role(RoleArn=f"{IAM}:role/next", RoleSessionName="hop")
    chained = astuple(Credentials.of(assumed["Credentials"]))
    assert statuses(cluster, key, chained) == {200}
    succeeds(cluster.writ("instance", "revoke", "doomed"))
    assert statuses(cluster, key, chained) == {403}
    assert "doomed" not in listed(cluster)
    agent.logs("was revoked")
    start("--token", token, state="second").fails("was revoked")

    trail = cluster._client("cloudtrail", 1, None, None, None, "")

    def records(name):
        by_name = [{"AttributeKey": "EventName", "AttributeValue": name}]
        events = trail.lookup_events(LookupAttributes=by_name)["Events"]
        return [event["CloudTrailEvent"] for event in events]

    [hop] = eventually(lambda: records("AssumeRole"), 60, "the audit file is closed")
    _, _, instance_id, secret, _ = token.split("_", 4)
    assert json.loads(hop)["userIdentity"]["sessionContext"]["instanceId"] == instance_id
    own = records(ENROL) + records("RegisterInstance")
    assert f"{IAM}:instance/doomed" in [json.loads(text)["userIdentity"].get("arn") for text in own]
    assert not any(hidden in text for text in own for hidden in [secret, *key[1:]])
    assert agent.get(ROLES + "web").status_code == 503


def test_a_node_waits_for_a_registration_that_it_lacks(cluster, relays, start):
    relays.cut = True
    agent = start("--token", register(cluster, "early"), nodes=[2])
    agent.logs("ServiceUnavailable")
    relays.cut = False
    agent.credentials()


def test_two_keys_conflict_across_a_partition_and_one_key_does_not(cluster, relays, start):
    env = user(cluster, "resolver", allow(["writ:*", "iam:RegisterInstance"]))
    twin, single = register(cluster, "twin"), register(cluster, "single")
    cluster.wait()
    relays.cut = True
    twins = [start("--token", twin, nodes=[node], state=f"twin{node}") for node in [1, 2]]
    kept, dropped = (agent.credentials() for agent in twins)
    for node in [1, 2]:
        with start("--token", single, nodes=[node]) as agent:
            agent.logs("received credentials")
            unharmed = agent.credentials()
    relays.cut = False
    for agent in twins:
        agent.logs("a conflict suspends")
    cluster.wait()
    assert (statuses(cluster, kept, dropped), statuses(cluster, unharmed)) == ({403}, {200})
    assert listed(cluster)["twin"]["status"] == "Conflict"

    [conflict] = json.loads(succeeds(cluster.writ("conflicts", "list", "-o", "json")))["conflicts"]
    assert (conflict["kind"], conflict["name"]) == ("instance_enrolment", "twin")
    assert [way["choice"] for way in conflict["ways_out"]] == ["1", "2", "remove"]
    assert conflict["sides"][0]["value"] == "key " + twins[0].logs(r"key=(\w+)")[1]
    resolve = ["conflicts", "resolve", conflict["id"], "--keep", "1"]
    fails(cluster.writ(*resolve, env=env), "iam:PassRole")
    succeeds(cluster.writ(*resolve))
    cluster.wait()
    assert statuses(cluster, kept, twins[0].credentials()) == {200}
    assert statuses(cluster, dropped) == {403}
    twins[1].logs("another key")


def test_a_restored_cluster_keeps_enrolments_tokens_and_revocations(cluster, start, tmp_path):
    tokens = {name: register(cluster, name) for name in ["kept", "gone", "unused"]}
    for name in ["kept", "gone"]:
        with start("--token", tokens[name], state=name) as agent:
            agent.credentials()
    succeeds(cluster.writ("instance", "revoke", listed(cluster)["gone"]["id"]))
    succeeds(cluster.writ("backup", "create", tmp_path / "backup"))
    with Restored(cluster, tmp_path / "new") as new:
        succeeds(new.writ("backup", "restore", tmp_path / "backup", *new.target))
        new.start()
        for name, token in tokens.items():
            with Agent(tmp_path / name, [new.endpoint(1)], "--token", token) as agent:
                agent.logs("was revoked" if name == "gone" else "received credentials")


def test_the_agent_passes_over_a_node_that_never_answers(cluster, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoints = [f"http://127.0.0.1:{silent.getsockname()[1]}", cluster.endpoint(1)]
        with Agent(tmp_path / "state", endpoints, "--token", register(cluster, "patient")) as agent:
            agent.logs("timed out")
            assert call_as(cluster, 1, agent.credentials()).ok


def test_the_agent_verifies_a_tls_endpoint(servers, tmp_path):
    Host(tmp_path).stop()
    tls = ["--tls-cert", tmp_path / "chain.pem", "--tls-key", tmp_path / "key.pem"]
    node = servers.writer("--init", *tls).start().ready().create_account()
    url, ca_file = f"https://{node.aws}", str(tmp_path / "ca.pem")
    create_profile(servers.client(url, verify=ca_file), "web")
    token = node.writ("instance", "register", "secure", "--instance-profile", "web")
    with Agent(tmp_path / "state", [url], "--token", token) as agent:
        agent.logs("UnknownIssuer")
    with Agent(tmp_path / "state", [url], "--ca-file", ca_file) as agent:
        agent.credentials()


def test_sdks_act_as_the_role_across_rotations_and_node_failures(cluster, start, monkeypatch):
    """Runs last, because it kills the writers."""
    agent = start("--token", register(cluster, "app"), "--for", "15m", nodes=[4, 1, 2])
    first = agent.credentials()
    cluster.wait()

    def keys_of_sdks(variables):
        for sdk in SDKS:
            done = run_sdk(sdk, cluster.endpoint(2), variables)
            assert ":assumed-role/web/app" in succeeds(done)
            yield re.search(r"\bASIA\w{16}\b", done.stdout + done.stderr)[0]

    old = set(keys_of_sdks(agent.imds_variables()))
    cluster.kill(1)
    last = agent.credentials()
    eventually(lambda: agent.credentials() != last, 60, "the agent fails over")
    for variables in [agent.imds_variables(), agent.container_variables()]:
        assert not old & set(keys_of_sdks(variables))
    assert call_as(cluster, 2, first).ok

    # A running boto3 client picks up new credentials when its clock nears their expiry.
    for name, value in agent.container_variables().items():
        monkeypatch.setenv(name, value)
    session = boto3.Session()
    running = session.client("sts", endpoint_url=cluster.endpoint(3))
    before = session.get_credentials().access_key
    eventually(lambda: agent.credentials()[0] != before, 60, "the agent rotates")
    later = datetime.now(UTC) + timedelta(minutes=12)
    monkeypatch.setattr(session.get_credentials(), "_time_fetcher", lambda: later)
    eventually(lambda: session.get_credentials().access_key != before, 60, "boto3 refreshes")

    cluster.kill(2)
    assert running.get_caller_identity()["Arn"].endswith("/web/app")
    # The replica passes the agent's calls to the last writer.
    cluster.kill(3)
    agent.logs("every endpoint failed")
    cached = agent.credentials()
    end(agent.process)
    with start() as agent:
        assert agent.credentials() == cached
    [cache] = agent.directory.glob("*.session")
    cache.write_text(re.sub(r'(?<="Expiration":)\d+', str(int(time.time()) + 2), cache.read_text()))
    agent = start()
    eventually(lambda: agent.get(ROLES + "web").status_code == 503, 30, "the credentials expire")


def listed(cluster):
    done = cluster.writ("instance", "list", "-o", "json", "--endpoint", cluster.grpc(1))
    return {instance["name"]: instance for instance in json.loads(succeeds(done))["instances"]}


def user(cluster, name, *statements):
    """Creates a user, and returns its credentials as environment variables."""
    iam = cluster.iam(1, prefix="~all")
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="p", PolicyDocument=document(*statements))
    return Credentials.of(iam.create_access_key(UserName=name)["AccessKey"]).environment()


def call_as(cluster, node, key):
    url = f"{cluster.endpoint(node)}/?Action=GetCallerIdentity&Version=2011-06-15"
    request = AWSRequest("GET", url)
    SigV4Auth(botocore.credentials.Credentials(*key), "sts", "us-east-1").add_auth(request)
    return requests.get(url, headers=dict(request.headers), timeout=60)


def statuses(cluster, *keys):
    """The HTTP statuses that all nodes, including the read replica, give these credentials."""
    return {call_as(cluster, node, key).status_code for node in cluster.numbers() for key in keys}


def post(cluster, form):
    return requests.post(cluster.endpoint(1), form, timeout=60).text
