"""Beyond loopback, the AWS listener serves TLS with a certificate from the cluster's CA."""

import contextlib
import functools
import re
import socket
import ssl

import pytest
import requests
from cryptography import x509
from support import network, programs
from support.cluster import START_SECONDS, eventually
from support.runbooks import SECTIONS
from support.servers import ACCOUNT, Servers
from support.shell_blocks import paste, section

ADDRESS = network.Host(1).address
IAM, CHECKS = "iam.example.com", "checks.example.com"


@pytest.fixture(scope="module")
def host():
    if why := network.why_unavailable():
        pytest.skip(why)
    net = network.Network(1)
    yield net.hosts[0]
    net.remove()


def on_a_host(test):
    """Runs a test, and all that it starts, in a network namespace."""

    def run(host, tmp_path):
        def body():
            with Servers(tmp_path) as servers:
                test(servers)

        host.call(body)

    return run


@on_a_host
def test_clients_reach_a_writer_with_the_cas_certificate_as_the_manual_says(servers):
    node = exposed(servers.writer("--init")).start().ready().create_account()
    refusal = requests.get(f"http://{node.aws}/?Action=ListUsers&Version=2010-05-08", timeout=60)
    assert (refusal.status_code, "use an https:// URL" in refusal.text) == (400, True)

    script = "\n".join(SECTIONS["network: Trust the cluster's CA"].steps)
    script = script.replace("/var/lib/writ/data", str(node.data_dir))
    script = script.replace("a.example.com:7400", node.aws).replace("a.example.com:7401", node.grpc)
    done = paste(script, servers.directory, servers.env | {"AWS_DEFAULT_REGION": "us-east-1"})
    assert done.returncode == 0, done.stdout
    assert f"arn:aws:iam::{ACCOUNT}:root" in done.stdout
    assert f'"https://{node.aws}' in done.stdout
    with pytest.raises(requests.exceptions.SSLError):
        requests.get(f"https://{node.aws}", timeout=60)


@on_a_host
def test_a_wildcard_address_serves_tls_under_the_advertised_name(servers):
    node = servers.writer("--init", "--advertise-aws", f"{IAM}:7400")
    node.aws = f"0.0.0.0:{node.port}"
    ca = ca_of(node.start().ready())
    assert accepted(node, ca, IAM, "localhost", "127.0.0.1", "::1", CHECKS) == [1, 1, 1, 1, 0]


@on_a_host
def test_plain_http_takes_a_setting_and_is_logged(servers):
    node = exposed(servers.writer("--init")).start(env={"WRIT_TLS_ALLOW_PLAINTEXT": "true"})
    assert node.ready().create_account().iam().list_users()["Users"] == []
    assert re.search("WARN.*secrets travel over plain HTTP", node.log.read_text())
    node.stop()
    assert accepted(node.start("--tls-allow-plaintext=false").ready(), ca_of(node), ADDRESS) == [1]


@on_a_host
def test_the_certificate_follows_renewals_rotations_and_new_names(servers):
    node = exposed(servers.writer("--init", "--cluster-certificate-lifetime-s", "15"))
    ca = ca_of(node.start("--tls-names", IAM).ready().create_account())
    first = served(node, ca, IAM)
    eventually(lambda: served(node, ca, IAM) != first, 60, "a renewal")
    assert "can be destroyed" in node.writ("keys", "rotate", "ca")
    for trusted in ca, ca_of(node):
        assert accepted(node, trusted, IAM, ADDRESS) == [1, 1]
    node.stop()
    node.flags = node.flags[:-2]
    node.start("--tls-names", "*.a.test").ready().stop()
    node.start("--tls-names", "*.b.test").ready()
    assert accepted(node, ca, "x.b.test", "x.a.test", IAM) == [1, 0, 0]


@on_a_host
def test_a_replica_gets_only_the_names_that_the_writers_list(servers):
    first = exposed(servers.writer("--init", "--tls-names", IAM))
    ca = ca_of(first.start().ready().create_account())
    second = join(exposed(servers.writer("--tls-names", IAM)), first, "writer")
    assert accepted(second, ca, IAM, ADDRESS) == [1, 1]
    # This replica advertises the writers' name, and listens on their address.
    replica = exposed(servers.add("--role", "replica", "--advertise-aws", f"{IAM}:7400"))
    join(replica, first, "replica").logs("set `tls.replica_names` on the writers")
    names = IAM, ADDRESS, "writer.writ", CHECKS, "localhost"
    assert accepted(replica, ca, *names) == [0, 0, 0, 0, 1]

    for writer in first, second:
        writer.stop()
        writer.start("--tls-replica-names", CHECKS).ready()
    replica.stop()
    assert replica.start("--tls-names", IAM).process.wait(60) == 1
    replica.logs("a replica cannot choose its names")
    replica.start().ready().logs("renewed the node certificate")
    joined = join(exposed(servers.add("--role", "replica")), first, "replica")
    for node in replica, joined:
        assert accepted(node, ca, *names) == [0, 0, 0, 1, 1]


@on_a_host
def test_a_node_without_a_certificate_yet_serves_no_plain_http(servers):
    (servers.directory / "secret").write_text("s" * 32)
    node, absent = exposed(servers.writer()), servers.writer()
    seeds = ("--bootstrap-seeds", f"{node.grpc},{absent.grpc}")
    node.start(*seeds, "--bootstrap-secret-file", servers.directory / "secret")

    def refusal():
        with contextlib.suppress(requests.ConnectionError):
            return requests.get(f"http://{node.aws}", timeout=60).text

    assert "use an https:// URL" in eventually(refusal, START_SECONDS, "an answer")
    with pytest.raises(requests.ConnectionError):
        requests.get(f"https://{node.aws}", timeout=60)


@on_a_host
def test_the_manuals_nginx_verifies_writers_and_refuses_a_replica(servers):
    directory, writer = servers.directory, exposed(servers.writer("--init"))
    (directory / "ca.pem").write_text(ca_of(writer.start().ready().create_account()))
    for _ in range(4):
        writer.writ("keys", "rotate", "ca")
    replica = join(exposed(servers.add("--role", "replica")), writer, "replica")
    # Any certificate for 127.0.0.1 suits nginx's own port.
    (directory / "chain.pem").symlink_to(writer.data_dir / "node.pem")
    (directory / "key.pem").symlink_to(writer.data_dir / "node.key")
    manual = section("docs/operate/network.md", "Run behind a proxy")
    (lines,) = re.findall(r"```nginx\n(.*?)```", manual, re.DOTALL)
    kinds = "client_body", "proxy", "fastcgi", "uwsgi", "scgi"
    paths = "".join(f"{kind}_temp_path tmp;" for kind in kinds)
    get = functools.partial(requests.get, verify=str(directory / "ca.pem"), timeout=60)
    for node, status in (writer, 200), (replica, 502):
        own = re.sub(r"writ-\d:7400", node.aws, lines)
        (directory / "nginx.conf").write_text(
            f"daemon off; pid nginx.pid; events {{}} http {{ access_log off; {paths}\n{own} }}"
        )
        with programs.running(programs.nginx(directory), directory, 7400):
            url = "https://127.0.0.1:7400/.well-known/authzen-configuration"
            assert get(url).status_code == status, (directory / "nginx.log").read_text()


def exposed(node):
    node.aws = f"{ADDRESS}:{node.port}"
    return node


def join(node, member, role):
    token = member.writ("token", "create", "--role", role).strip()
    return node.start("--join", member.grpc, env={"WRIT_JOIN_TOKEN": token}).ready()


def ca_of(node):
    return (node.data_dir / "ca.pem").read_text()


def served(node, ca, name):
    context = ssl.create_default_context(cadata=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    with (
        socket.create_connection((ADDRESS, node.port), 30) as tcp,
        context.wrap_socket(tcp, server_hostname=name) as tls,
    ):
        return x509.load_der_x509_certificate(tls.getpeercert(binary_form=True))


def accepted(node, ca, *names):
    """For each name, whether a client that expects it accepts the node."""

    def accepts(name):
        try:
            return bool(served(node, ca, name))
        except ssl.SSLCertVerificationError as error:
            assert "mismatch" in error.verify_message
            return False

    return [accepts(name) for name in names]
