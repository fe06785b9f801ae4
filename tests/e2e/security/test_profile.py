"""The profile: the replicas' signing keys and leases, held by Raft."""

import json
import signal

import pytest
from botocore.exceptions import ClientError
from support import client_requests, clients
from support.check_clients import Http, make_api_key, make_user, signed
from support.cluster import START_SECONDS, Credentials, eventually, metric_at
from support.peer import Peer
from support.relays import Relays
from support.rpcs import key_request
from support.seeds import members, seeded
from support.servers import ACCOUNT, PERMIT_STATIC

OWN_SERVICES = "iam", "sts", "writ", "organizations", "cloudtrail"
OTHER_ACCOUNT = "222222222222"


def start(servers, *writer_flags):
    """Returns a writer, a replica, and the access key of `ada`, who may do everything."""
    (writer,), flags = seeded(servers, 1)
    writer.start(*writer_flags).ready().create_account()
    replica = servers.add("--role", "replica", *flags).start().ready()
    return writer, replica, make_user(writer.iam("~all/"), "ada", {"Action": "*"})[1]


def client(service, node, key):
    key = {name.lower(): value for name, value in key.environment().items()}
    return clients.client(service, endpoint_url=f"http://{node.aws}", **key)


def session_of(writer, key):
    return Credentials.of(client("sts", writer, key).get_session_token()["Credentials"])


def fetches_a_key(peer, writer, key, service):
    reply = peer.call(writer.grpc, "Peer/DeriveSigningKey", key_request(key, service))
    assert reply.service_refused != bool(reply.signing_key)
    return bool(reply.signing_key or reply.day_keys.keys or reply.session)


def day_keys(peer, writer, key):
    return peer.call(writer.grpc, "Peer/DeriveDayKeys", {"access_key_ids": [key.access_key_id]})


def test_a_replica_gets_no_key_that_signs_a_call(servers):
    writer, replica, key = start(servers)
    credentials = key, session_of(writer, key)
    with Peer(replica.data_dir) as peer:

        def granted():
            services = *OWN_SERVICES, "shop", "s3"
            return [
                s for s in services for one in credentials if fetches_a_key(peer, writer, one, s)
            ]

        assert granted() == [] and not day_keys(peer, writer, key).keys
        writer.writ("profile", "set", "production", "--services=shop", "--accounts", OTHER_ACCOUNT)
        assert granted() == [] and not day_keys(peer, writer, key).keys
        writer.writ("profile", "set", "production", "--accounts", ACCOUNT)
        assert granted() == ["shop", "shop"]
        reply = day_keys(peer, writer, key)
        assert reply.keys and [scope.service for scope in reply.scopes] == ["shop"]


def test_a_writer_verifies_each_signature_that_a_replica_cannot(servers):
    writer, replica, key = start(servers)
    http = Http(f"http://{replica.aws}", make_api_key(writer.iam("~all/"), "app")[0])
    for one in key, session_of(writer, key):
        assert client("sts", replica, one).get_caller_identity()["Arn"].endswith("/ada")
        assert http.check(one)["allowed"]
        forged = Credentials(one.access_key_id, "wrong", one.session_token)
        with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
            client("sts", replica, forged).get_caller_identity()
        assert not http.check(forged)["allowed"]
    arn = replica.iam().get_user(UserName="ada")["User"]["Arn"]
    replica.writ("check", "--principal", arn, "--action=s3:GetObject", "--resource=*")
    assert arn in replica.writ("access", "who-can", "--action=s3:GetObject", "--resource=*")
    writer.kill()
    body = {"request": signed(key), "action": "shop:Read", "resource": "*"}
    assert http.post("/v1/authorize", body)[0] == 503


def test_one_command_changes_the_terms_of_a_running_cluster(servers):
    writer, replica, _ = start(servers, "--profile-services=s3")

    def has_keys():
        return metric_at(replica.ops, "writ_offline_keys") > 0

    eventually(has_keys, START_SECONDS)
    for bad in "--services=iam", "--lease=61s", "--regions=writ-audit":
        assert "the profile's" in servers.writ("profile", "set", bad).stderr
    writer.writ("profile", "set", "--lease=4s", "--services")
    assert json.loads(replica.ready().writ("profile", "show", "-o", "json"))["lease_ms"] == 4000
    eventually(lambda: not has_keys(), START_SECONDS)
    replica.kill()
    assert headers(writer.iam("~all/").create_user(UserName="b"))["x-writ-fenced"] == "2"


def test_a_wait_outlasts_the_lease_of_a_removed_replica(servers):
    writer, replica, _ = start(servers)
    iam = writer.iam("~all/")
    replica.process.send_signal(signal.SIGSTOP)
    writer.writ("node", "remove", "2")
    assert headers(iam.delete_user_policy(UserName="ada", PolicyName="own"))["x-writ-fenced"] == "2"
    eventually(lambda: writer.writ("wait") == "propagated\n", START_SECONDS, "the recorded stop")


def test_the_leader_evicts_only_replicas_that_a_lease_stops(servers):
    flags = "--cluster-evict-replicas-after-s=10", PERMIT_STATIC
    writer, static, _ = start(servers, *flags)
    static.stop()
    leased = servers.add(*static.flags).start().ready()
    static.start_static().kill()
    done = servers.writ("profile", "set", "--lease=4s")
    assert (done.returncode, done.stderr) == (3, "node 2 has not applied the profile yet\n")
    leased.kill()
    eventually(lambda: 3 not in members(writer), START_SECONDS, "the eviction")
    assert members(writer) == {1, 2}


def headers(response):
    return response["ResponseMetadata"]["HTTPHeaders"]


def test_a_replica_that_is_cut_off_stops_before_a_revocation_of_sessions_returns(
    servers,
):
    (writer,), flags = seeded(servers, 1)
    # The replica dials the writer through the relay.
    writer.flags[writer.flags.index("--advertise-grpc") + 1] = f"127.0.0.1:{writer.port + 3}"
    writer.start("--profile-services=shop")
    writer.ready().create_account()
    replica, relay = servers.add("--role", "replica", *flags), Relays()
    iam = writer.iam("~all/")
    with relay.running(writer.port, nodes=1):
        replica.start().ready()
        session = session_of(writer, make_user(iam, "ada", {"Action": "*"})[1])
        http = Http(f"http://{replica.aws}", make_api_key(iam, "app")[0])

        def answer():
            request = client_requests.sign(session, "http://shop.example/", "shop")
            status, reply = http.post(
                "/v1/authorize", {"request": request, "action": "shop:Get", "resource": "*"}
            )
            return reply["allowed"] if status == 200 else status

        assert answer() is True
        relay.cut = True
        printed = writer.writ("keys", "rotate", "session", "--revoke-sessions", "-o", "json")
        assert answer() == 503
        assert json.loads(printed)["replicas_may_accept"] == []
        relay.cut = False
        eventually(lambda: answer() is False, START_SECONDS, "the refusal")
        login = servers.writ("login", "--no-browser", "--url", f"http://{replica.aws}")
        assert "use a writer's URL" in login.stderr
