"""Node certificates renew themselves, also after they have expired, and outlast a CA rotation."""

import json
import ssl
from pathlib import Path

import grpc
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from support import programs
from support.certificates import assert_clients_accept, call, has_expired, saved, served
from support.cluster import dev_cluster, eventually


def test_nodes_renew_without_a_quorum_and_reconnect_with_the_new_certificate(servers):
    short = ("--cluster-certificate-lifetime-s", "10")
    first = servers.writer("--init", *short).start().ready().create_account()
    second = join(servers.writer(*short), first, "writer")
    replica = join(servers.add("--role", "replica"), first, "replica")
    second.kill()
    before = saved(replica.data_dir)
    eventually(lambda: has_expired(before), 60, "the first expiry")
    for node in first, replica:
        assert served(node.grpc, ca_of(first)).not_valid_after_utc > before.not_valid_after_utc
    assert names(saved(replica.data_dir)) == names(before)
    assert "writer.writ" in names(saved(first.data_dir))
    second.start().ready()
    first.iam("~all").create_user(UserName="ada")
    first.writ("wait", "--stage", "confirmed", "--timeout", "60s")


def test_a_dev_cluster_starts_a_year_later(tmp_path):
    past = {
        "LD_PRELOAD": programs.libfaketime(),
        "FAKETIME": "-365d",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
    }
    with dev_cluster(tmp_path, past) as cluster:
        directories = [Path(cluster.node(number).data_dir) for number in cluster.numbers()]
        cluster.stop()
        assert all(has_expired(saved(directory)) for directory in directories)
        cluster.resume()
        cluster.iam(1, prefix="~all").create_user(UserName="ada")
        for number in cluster.numbers():
            assert cluster.metric(number, "writ_certificate_lifetime_seconds") == 7 * 86_400
            cluster.status(number)


def test_renewal_grants_only_a_members_own_identity(servers):
    writer = servers.writer("--init").start().ready().create_account()
    replica = join(servers.add("--role", "replica"), writer, "replica")
    key = serialization.load_pem_private_key((replica.data_dir / "node.key").read_bytes(), None)
    request = signing_request(key, names(saved(writer.data_dir)))
    reply = renew(writer, request)
    # RenewReply.certificate comes first, with a length of two bytes.
    issued = x509.load_der_x509_certificate(reply[3 : 3 + (reply[1] & 127 | reply[2] << 7)])
    assert names(issued) == [f"node-2.{writer.identity()['cluster_id']}.writ", "localhost", "writ"]
    for node, refused, code in [
        (writer, signing_request(ec.generate_private_key(ec.SECP256R1()), ["writ"]), "PERMISSION"),
        (writer, request[:-1] + bytes([request[-1] ^ 1]), "INVALID_ARGUMENT"),
        (replica, request, "FAILED_PRECONDITION"),
    ]:
        with pytest.raises(grpc.RpcError, match=code):
            renew(node, refused)

    replica.stop()
    writer.writ("node", "remove", "2")
    assert renew(writer, request) == b"\x08\x01", "only `removed` is set"
    # After a rotation, only the renewal call can tell the replica of its removal.
    writer.writ("keys", "rotate", "ca")
    replica.start().logs("this node is fenced")


def test_clients_tokens_and_backups_outlast_rotations(servers, tmp_path):
    writer = servers.writer("--init").start().ready().create_account()
    servers.env["XDG_CONFIG_HOME"] = str(tmp_path)
    add_context = ("context", "add", "test", "--ca-file", writer.data_dir / "ca.pem")
    writer.writ(*add_context)
    original = ca_of(writer)
    identity = tuple((writer.data_dir / name).read_bytes() for name in ("node.key", "node.pem"))
    assert_clients_accept(writer.grpc, original, identity)
    token = writer.writ("token", "create", "--role", "replica").strip()
    assert "can be destroyed" in writer.writ("keys", "rotate", "ca")
    with pytest.raises(grpc.RpcError):
        assert_clients_accept(writer.grpc, original, identity)
    replica = servers.add("--role", "replica", "--join", writer.grpc)
    replica.start(env={"WRIT_JOIN_TOKEN": token}).ready().stop()
    for _ in range(3):
        assert servers.writ("keys", "rotate", "ca", "--force", "--timeout", "2s").returncode == 3
    replica.start()
    eventually(lambda: status(writer)["previous"]["can_be_destroyed"], 60, "the replica's return")
    writer.iam("~all").create_user(UserName="ada")
    for ca in original, ca_of(writer):
        assert_clients_accept(replica.grpc, ca)
    writer.writ(*add_context)

    writer.writ("backup", "create", tmp_path / "backup")
    restored = servers.writer()
    target = ("--data-dir", restored.data_dir, "--kek-file", servers.kek)
    assert servers.writ("backup", "restore", tmp_path / "backup", *target).returncode == 0
    restored.start().ready().writ("keys", "rotate", "ca", "--as-node", restored.data_dir)
    with pytest.raises(ssl.SSLCertVerificationError):
        served(restored.grpc, original + ca_of(writer))


def test_a_delayed_rotation_publishes_the_ca_first_and_admits_seeded_nodes(servers, tmp_path):
    (tmp_path / "secret").write_text("s" * 32)
    writer = servers.writer()
    seeded = ("--bootstrap-seeds", writer.grpc, "--bootstrap-secret-file", tmp_path / "secret")
    before = saved(writer.start(*seeded).ready().create_account().data_dir)
    assert "at most 201600 s" in servers.writ("keys", "rotate", "ca", "--delay", "57h").stderr
    assert servers.writ("keys", "rotate", "ca", "--delay", "1h").returncode == 3
    eventually(lambda: ca_of(writer).count("BEGIN") == 2, 60, "both CAs in ca.pem")
    writer.stop()
    writer.start(*seeded).ready()
    servers.add("--role", "replica", *seeded).start().ready()
    assert served(writer.grpc, ca_of(writer)) == before
    assert status(writer)["previous"]["waiting_for"] == [1]
    servers.writ("keys", "rotate", "ca", "--force", "--timeout", "1s")
    eventually(lambda: status(writer)["previous"]["can_be_destroyed"], 60, "the retirement")
    writer.writ("keys", "rotate", "ca")
    servers.add("--role", "replica", *seeded).start().ready()


def join(node, member, role):
    token = member.writ("token", "create", "--role", role).strip()
    return node.start("--join", member.grpc, env={"WRIT_JOIN_TOKEN": token}).ready()


def ca_of(node):
    return (node.data_dir / "ca.pem").read_text()


def status(node):
    return json.loads(node.writ("keys", "status", "-o", "json"))["ca"]


def names(certificate):
    extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return extension.value.get_values_for_type(x509.DNSName)


def signing_request(key, wanted):
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name([]))
    builder = builder.add_extension(x509.SubjectAlternativeName(map(x509.DNSName, wanted)), False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.DER)


def renew(node, request):
    field = bytes([0x0A, len(request) & 127 | 128, len(request) >> 7])
    return call(node.grpc, ca_of(node), "/writ.v1.Renewal/Renew", field + request)
