"""A peer with a replica's real key tries every RPC, and changes no other node."""

import base64
import datetime
import random
from unittest import mock

import pytest
import requests
from botocore.exceptions import ClientError
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from support.aged_account import report
from support.check_clients import make_user
from support.client_requests import (
    OFFLINE,
    REPLICA,
    authorize,
    create_api_key,
    create_user,
    sign,
    wait_for_day_keys,
)
from support.cluster import WRITER_NUMBERS, Credentials, dev_cluster, eventually, kill_writers
from support.peer import U64_MAX, Peer, message, raft, random_fields, schema, vector
from support.rpcs import DENIED, REFUSED, REQUESTS, derive, key_request, rpcs
from support.sign_in import Client
from support.statements import policy, trusts
from support.trail import validate

# Every RPC must be in one of these two tables. An open RPC needs a test of its own below.
OPEN = {
    "Peer": "DeriveSigningKey DeriveDayKeys NoteKeyUses NoteServiceUses Standing Members Latest",
    "Member": "Locate ListStarts FlushArchive",
    "Raft": "Propose",
    "AuditTrail": "ForwardLookup",
    "Sts": "Forward",
    "Replication": "Stream",
    "Fleet": "Follow Propose Tunnel",
    "Join": "Join",
    "Renewal": "Renew",  # Tested in test_certificates.py.
    "Discovery": "Discover",
}
SCOPES = [("eu-west-1", "notes"), ("eu-west-1", "s3")]
FORGED_TERM = 1_000_000

# Writers raise alarms about the forged messages, which come from node 4.
pytestmark = pytest.mark.expects_alarm(r'alarm what="(divergence: )?node 4 ')


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with dev_cluster(tmp_path_factory.mktemp("writ"), OFFLINE) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def writers(cluster):
    return {number: cluster.iam(number, prefix="~quorum") for number in WRITER_NUMBERS}


@pytest.fixture(scope="module")
def stolen(cluster):
    cluster.kill(REPLICA)
    with Peer(cluster.node(REPLICA).data_dir) as peer:
        yield peer


@pytest.fixture
def peer(cluster, writers, stolen):
    """After each test, the writers have the same data and members, and still take writes."""

    def state(number):
        details = writers[number].get_account_authorization_details(Filter=["User", "Role"])
        members = stolen.call(cluster.grpc(number), "Peer/Members", {}).members
        aliases = writers[number].list_account_aliases()["AccountAliases"]
        return details["UserDetailList"], aliases, [one for one in members if one.node != REPLICA]

    before = [state(number) for number in writers]
    yield stolen
    for iam in writers.values():
        iam.update_account_password_policy(MinimumPasswordLength=12)
    assert [state(number) for number in writers] == before
    assert all(cluster.metric(number, "writ_raft_term") < FORGED_TERM for number in writers)
    assert "panicked" not in cluster.output()


def latest(cluster, peer, number):
    reply = peer.call(cluster.grpc(number), "Peer/Latest", {})
    return {dot.node: dot.seq for dot in reply.durable.dots}


def propose(cluster, peer, command):
    def at_leader():
        for number in WRITER_NUMBERS:
            reply = peer.call(cluster.grpc(number), "Raft/Propose", {"command": command})
            if reply not in ("FAILED_PRECONDITION", "UNAVAILABLE"):
                return reply

    return eventually(at_leader, 60, "a leader")


def date_of(day):
    return f"{datetime.date(1970, 1, 1) + datetime.timedelta(day):%Y%m%d}"


def test_every_rpc_is_listed():
    assert sorted(rpcs(OPEN) + rpcs(REFUSED)) == sorted(schema()[1])


def test_a_limited_replica_verifies_only_its_services_also_without_writers(cluster):
    api_key, key = create_api_key(cluster, "gateway"), create_user(cluster, "ada")
    session = Credentials.of(cluster.sts(1).get_session_token()["Credentials"])

    def ask(key, service):
        return authorize(cluster, REPLICA, api_key, sign(key, service=service))

    assert ask(session, "s3") == "allowed"
    assert ask(key, "sqs") == "allowed"
    assert Client(cluster, REPLICA).get("signin").status_code == 403
    wait_for_day_keys(cluster, 3)
    kill_writers(cluster)
    assert {ask(one, service) for one in (key, session) for _, service in SCOPES} == {"allowed"}
    assert ask(key, "sqs") != "allowed"
    assert "SignatureDoesNotMatch" in ask(Credentials(key.access_key_id, "wrong"), "s3")
    with mock.patch.dict("os.environ", OFFLINE):
        cluster.restart_together(*WRITER_NUMBERS)


def test_lookups_and_compliance_reports_cover_a_limited_replica(cluster):
    trail = cluster._client("cloudtrail", REPLICA, None, None, None, "")
    eventually(lambda: report(cluster.writ)["tls"]["status"] == "pass", 60, "all nodes' reports")
    assert "LookupIncomplete" not in str(trail.lookup_events()["Events"])
    s3 = cluster._client("s3", REPLICA, None, None, None, "")
    with pytest.raises(ClientError, match="region writ-audit"):
        s3.list_objects(Bucket=f"writ-audit-{cluster.account_id}-{REPLICA}")


def test_a_replicas_keys_read_no_other_nodes_trail(cluster, peer):
    target = {"name": "x-amz-target", "value": b"CloudTrail_20131101.LookupEvents"}
    unsigned = {"method": "POST", "target": "/", "headers": [target], "body": b"{}"}
    assert peer.call(cluster.grpc(1), "AuditTrail/ForwardLookup", unsigned).status == 403
    reserved = key_request(cluster.administrator, "s3") | {"region": "writ-audit"}
    assert peer.call(cluster.grpc(1), "Peer/DeriveSigningKey", reserved).service_refused
    s3, bucket = (
        cluster._client("s3", 1, None, None, None, ""),
        f"writ-audit-{cluster.account_id}-1",
    )
    with pytest.raises(ClientError, match="region writ-audit"):
        s3.list_objects(Bucket=bucket)
    assert (done := validate(cluster, 1)).returncode == 0, done.stderr


def test_all_other_rpcs_refuse_a_replicas_certificate(cluster, peer):
    rng = random.Random(1)
    for rpc in rpcs(REFUSED):
        for number in WRITER_NUMBERS:
            request = random_fields(schema()[1][rpc].input_type, rng) if number > 1 else {}
            assert (
                peer.call(cluster.grpc(number), rpc, request | REQUESTS.get(rpc, {})) in DENIED
            ), rpc
    vote = raft(FORGED_TERM, REPLICA, 0, 1, FORGED_TERM, REPLICA, U64_MAX)
    assert peer.call(cluster.grpc(1), "Raft/Vote", vote) in DENIED


def test_forged_transactions_snapshots_and_repairs_close_the_stream(cluster, peer, writers):
    user = writers[1].create_user(UserName="victim")["User"]["UserId"]
    head = int(cluster.account_id).to_bytes(8) + user.encode() + (1).to_bytes(2)
    for origin in cluster.numbers():
        has = latest(cluster, peer, 1)
        deletion = message("Transaction")(
            dot={"node": origin, "seq": has.get(origin, 0) + 1},
            deps=vector(has),
            author={"principal": user, "node": origin},
            writes=[{"key": head}],
        )
        batch = {"batch": {"transactions": [deletion.SerializeToString()]}}
        is_open = peer.send(cluster.grpc(1), batch)
        assert writers[1].get_user(UserName="victim") and not is_open
    data = {
        "offer": {"hash": bytes(32), "bytes": 1},
        "piece": {"hash": bytes(32), "bytes": b"x"},
        "part": {"at": vector(has)},
        "kept": {"of": {"at": vector(has), "total": bytes(16)}},
        "slice": {"after": {"origin": 2, "seq": 1}, "length": 2, "bytes": b"x"},
        "forked": {"is_confirmed": True},
    }
    for kind, fields in data.items():
        assert not peer.send(cluster.grpc(1), {kind: fields}), kind
    harmless = {"hello", "subscribe", "heartbeat", "fetch", "compare", "ask_kept"}
    assert {"batch", *data, *harmless} == set(message("Frame").DESCRIPTOR.fields_by_name)
    writers[1].delete_user(UserName="victim")
    for number in writers:
        cluster.iam(number, prefix="~latest").list_users()


def test_forged_heartbeats_neither_fence_nor_stall_a_writer(cluster, peer, writers):
    address, ahead = cluster.grpc(1), vector({2: U64_MAX, 3: U64_MAX})
    assert not peer.send(address, {"hello": {**peer.hello, "node": 2}})
    assert not peer.send(address, {"subscribe": {"have": vector({1: U64_MAX}), "generation": 1}})
    own = {"node": REPLICA, "durable": vector({1: U64_MAX})}
    assert not peer.send(address, {"heartbeat": {"progress": [own]}})
    claim = {"received": ahead, "durable": ahead, "visible": ahead, "epoch": U64_MAX}
    progress = [{"node": node, **claim} for node in cluster.numbers()]
    digest = {"at": vector(latest(cluster, peer, 1)), "total": bytes(16)}
    with peer.stream(
        address,
        {"hello": {**peer.hello, "epoch": U64_MAX}},
        {"subscribe": {"have": ahead, "generation": U64_MAX}},
        {"heartbeat": {"progress": progress, "hlc": U64_MAX}},
        *({"heartbeat": {"digest": {**digest, "collected": number}}} for number in range(50)),
    ) as is_open:
        assert is_open
        writers[1].update_account_password_policy(MinimumPasswordLength=14)
        assert cluster.status(1)["nodes"]


def test_a_replicas_view_has_no_tokens_and_it_opens_no_unasked_tunnel(cluster, peer):
    events = peer.stub(cluster.grpc(1), "Fleet/Follow")(iter([{}]), timeout=60)
    view = next(events).update.state
    assert (view.viewer, list(view.answers), list(view.join_tokens)) == (REPLICA, [], [])
    tunnel = peer.stub(cluster.grpc(1), "Fleet/Tunnel")(iter([{"tunnel": 1}]), timeout=60)
    assert tunnel.code().name == "NOT_FOUND"
    for command in {"set_lease": {"node": 1}}, {"remove_node": {"node": 2}}, {"prune": {}}:
        assert peer.call(cluster.grpc(1), "Fleet/Propose", {"command": command}) in DENIED


def test_a_replica_proposes_nothing_about_other_nodes(cluster, peer):
    for field in message("ControlCommand").DESCRIPTOR.oneofs_by_name["command"].fields:
        own = "update_node", "remove_node", "set_lease", "note_stopped", "take_over"
        for node in [2] if field.name in own else [2, REPLICA]:
            fields = {"node": node} if "node" in field.message_type.fields_by_name else {}
            assert propose(cluster, peer, {field.name: fields}) in DENIED, field.name


def test_a_limited_replica_gets_no_key_that_signs_at_a_writer(cluster, peer):
    address, key = cluster.grpc(1), cluster.administrator
    session = Credentials.of(cluster.sts(1).get_session_token()["Credentials"])
    for one in key, session:
        for service in "iam", "sts", "writ", "organizations", "cloudtrail", "S3":
            reply = peer.call(address, "Peer/DeriveSigningKey", key_request(one, service))
            assert reply == message("DeriveSigningKeyReply")(
                service_refused=True,
                s3_keys_shared=True,
                verification="VERIFICATION_WRONG_SIGNATURE",
            )
    [of_key] = peer.call(
        address, "Peer/DeriveDayKeys", {"access_key_ids": [key.access_key_id]}
    ).keys
    reply = peer.call(address, "Peer/DeriveSigningKey", key_request(session, "s3"))
    for one, granted in (key, of_key), (session, reply.day_keys):
        secret = f"AWS4{one.secret_access_key}".encode()
        days = [date_of(granted.first_day + day) for day in range(len(granted.keys) // 64)]
        final = [derive(secret, day, *scope, "aws4_request") for day in days for scope in SCOPES]
        assert final and granted.keys == b"".join(final)

    # A correct signature for a listed service is no signature for an IAM call.
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    body = "Action=CreateUser&Version=2010-05-08&UserName=intruder"
    for _, service in SCOPES:
        call = sign(key, cluster.endpoint(1) + "/", service, method="POST", data=body, headers=form)
        assert "scoped to correct service" in requests.request(**call, data=body, timeout=60).text


def test_a_replica_cannot_move_a_writer(cluster, peer):
    reply = peer.call(cluster.grpc(1), "Member/Locate", {"grpc_address": cluster.grpc(REPLICA)})
    assert reply.writers == [cluster.grpc(number) for number in WRITER_NUMBERS]


def test_a_replica_learns_only_the_times_and_positions_of_a_writers_starts(cluster, peer):
    first, *_ = peer.call(cluster.grpc(1), "Member/ListStarts", {}).starts
    assert [field.name for field in first.DESCRIPTOR.fields] == ["seq", "at_ms"]
    assert first.seq == 0 and first.at_ms > 0


def test_a_replica_cannot_make_a_writer_without_an_archive_confirm_one(cluster, peer):
    assert peer.call(cluster.grpc(1), "Member/FlushArchive", {}) == "FAILED_PRECONDITION"


def test_a_replica_cannot_mint_a_session(cluster, peer):
    session = Credentials.of(cluster.sts(1).get_session_token()["Credentials"])
    reply = peer.call(cluster.grpc(1), "Peer/DeriveSigningKey", key_request(session, "s3"))
    claims = message("SessionClaims").FromString(reply.session)
    assert claims.principal and not claims.secret_access_key
    claims.secret_access_key = b"chosen"
    genuine = base64.b64decode(session.session_token)
    for header in range(0, 24, 4):
        token = base64.b64encode(genuine[:header] + claims.SerializeToString()).decode()
        forged = Credentials(session.access_key_id, "chosen", token)
        reply = peer.call(cluster.grpc(1), "Peer/DeriveSigningKey", key_request(forged, "s3"))
        assert not reply.signing_key
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        cluster.sts(1, session.access_key_id, "chosen", token).get_caller_identity()


@pytest.fixture(scope="module")
def key(cluster):
    return make_user(cluster.iam(1, prefix="~node:1,2,3"), "client", {"Action": "*"})[1]


def test_a_forwarded_call_needs_its_client_and_gains_nothing_by_claims(cluster, peer, writers, key):
    def forward(body, service="sts", key=key, seen=None):
        form = {"Content-Type": "application/x-www-form-urlencoded", "Host": "writ"}
        signed = sign(key, "http://writ/", service, method="POST", data=body, headers=form)
        headers = [{"name": name, "value": it.encode()} for name, it in signed["headers"].items()]
        request = {"method": "POST", "target": "/", "headers": headers, "body": body.encode()}
        request |= {"source_ip": "10.0.0.1", "secure": True}
        reply = peer.call(cluster.grpc(1), "Sts/Forward", {"request": request, "seen": seen})
        return getattr(reply, "status", reply)

    session = "Action=GetSessionToken&Version=2011-06-15"
    assert forward(session) == 200
    assert forward(session, key=Credentials(key.access_key_id, "wrong")) == 403
    assert forward(session, "s3") != 200
    assert forward("Action=CreateUser&Version=2010-05-08&UserName=x", "iam") == "INVALID_ARGUMENT"
    # The writer may lack a revocation that the replica has.
    assert forward(session, seen=vector({2: U64_MAX})) == "UNAVAILABLE"
    for name, condition, status in [
        ("open", {}, 200),
        ("office", {"IpAddress": {"aws:SourceIp": "10.0.0.1"}}, 403),
        ("tls", {"Bool": {"aws:SecureTransport": "true"}}, 403),
    ]:
        trust = policy(trusts({"AWS": cluster.account_id}, Condition=condition))
        arn = writers[1].create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        call = f"Action=AssumeRole&Version=2011-06-15&RoleSessionName=ab&RoleArn={arn}"
        assert forward(call) == status, name


def test_usage_reports_create_no_entity(cluster, peer):
    account, address = int(cluster.account_id), cluster.grpc(1)
    key = {"account": account, "access_key_id": "AKIA" + "A" * 16, "service": "s3"}
    service = {"principal": "AIDA" + "A" * 17, "action": "s3:GetObject", "used_ms": U64_MAX}
    assert not peer.call(address, "Peer/NoteKeyUses", {"uses": [key]}).ByteSize()
    report = {"account": account, "uses": [service]}
    assert not peer.call(address, "Peer/NoteServiceUses", report).ByteSize()


def test_a_usage_report_cannot_make_a_user_look_inactive(cluster, peer, writers):
    iam = writers[1]
    user = iam.get_user(UserName="ada")["User"]
    long_ago = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=100)
    use = {
        "principal": user["UserId"],
        "action": "iam:GetUser",
        "used_ms": int(long_ago.timestamp()) * 1000,
    }
    report = {"account": int(cluster.account_id), "uses": [use]}
    peer.call(cluster.grpc(1), "Peer/NoteServiceUses", report)

    def last_use():
        job = iam.generate_service_last_accessed_details(Arn=user["Arn"])["JobId"]
        services = iam.get_service_last_accessed_details(JobId=job)["ServicesLastAccessed"]
        return {one["ServiceNamespace"]: one.get("LastAuthenticated") for one in services}.get(
            "iam"
        )

    assert (eventually(last_use, 30, "the recorded use") - long_ago).days >= 98


def test_no_join_token_admits_a_writer_without_the_key_encryption_key(cluster, peer):
    request = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    request = request.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    for role in "replica", "writer":
        join = {
            "token": cluster.writ("token", "create", "--role", role).stdout.strip(),
            "role": "ROLE_WRITER",
            "grpc_address": cluster.grpc(REPLICA),
            "certificate_request": request.public_bytes(serialization.Encoding.DER),
            "feature_level": 1000,
        }
        assert join["token"].startswith("writ-join-")
        assert peer.call(cluster.grpc(1), "Join/Join", join) in DENIED
    assert peer.call(cluster.grpc(1), "Join/Join", {**join, "feature_level": 1}) in DENIED


def test_malformed_messages_crash_no_node(cluster, peer):
    rng, address = random.Random(2), cluster.grpc(1)
    for rpc in sorted(set(schema()[1]) - {"Replication/Stream"}):
        peer.call(address, rpc, rng.randbytes(40))
        # A well-formed join with a bad token waits for seconds.
        for _ in range(15 if rpc in rpcs(OPEN) and rpc != "Join/Join" else 0):
            peer.call(address, rpc, random_fields(schema()[1][rpc].input_type, rng))
    for field in message("Frame").DESCRIPTOR.fields:
        for _ in range(15):
            peer.send(address, {field.name: random_fields(field.message_type, rng)})


def test_a_replica_cannot_flood_raft_and_its_removal_ends_its_access(cluster, stolen):
    def move(number):
        addresses = {"grpc_address": cluster.grpc(REPLICA), "aws_address": f"moved-{number}"}
        update = {"node": REPLICA, "feature_level": 1000, **addresses}
        return propose(cluster, stolen, {"update_node": update})

    assert "RESOURCE_EXHAUSTED" in map(move, range(100))
    assert cluster.writ("node", "remove", REPLICA, "--endpoint", cluster.grpc(1)).returncode == 0
    eventually(lambda: stolen.call(cluster.grpc(1), "Peer/Standing", {}).removed, 30, "the removal")
    for rpc in rpcs({name: OPEN[name] for name in ("Peer", "Raft", "Replication", "Sts")}):
        assert rpc == "Peer/Standing" or stolen.call(cluster.grpc(1), rpc, {}) in DENIED, rpc
