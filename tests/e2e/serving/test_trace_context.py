"""One trace follows a write from its caller to every node. Node 4 is a replica."""

import secrets
from pathlib import Path

import grpc
import pytest
from support.cluster import eventually
from support.collector import Collector

CALLER = "00f067aa0ba902b7"
SERVER_KIND = 2
EXPORT_SECONDS = 60


@pytest.fixture(scope="module")
def collector():
    with Collector("grpc") as collector:
        yield collector


@pytest.fixture(scope="module")
def dev_environment(collector):
    # Restarted nodes read the environment of this process.
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("WRIT_OTLP_ENDPOINT", collector.url)
        patch.setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
        yield {}


def test_an_http_write_is_traced_to_every_node(cluster, collector):
    cluster.iam(1).create_user(UserName="canary")
    trace = secrets.token_hex(16)
    key = iam(cluster, f"00-{trace}-{CALLER}-01").create_access_key(UserName="canary")["AccessKey"]
    assert_traced(collector, "aws", trace, [1, 2, 3, 4])
    assert key["SecretAccessKey"] not in repr(collector.spans)
    assert "canary" not in repr(collector.spans)
    cluster.assert_equal_digests()


def test_a_grpc_write_is_traced_to_every_node(cluster, collector):
    trace = secrets.token_hex(16)
    directory = Path(cluster.node(1).data_dir)
    files = [(directory / name).read_bytes() for name in ("ca.pem", "node.key", "node.pem")]
    credentials = grpc.ssl_channel_credentials(*files)
    override = [("grpc.ssl_target_name_override", "writ")]
    with grpc.secure_channel(cluster.grpc(1), credentials, override) as channel:
        create = channel.unary_unary("/writ.v1.Cluster/CreateAccount")
        # CreateAccountRequest.account_id, 12 bytes long.
        create(b"\x0a\x0c210987654321", metadata=[("traceparent", f"00-{trace}-{CALLER}-01")])
    assert_traced(collector, "grpc", trace, [1, 2, 3, 4])


def test_an_unsampled_write_leaves_no_span(cluster, collector):
    unsampled, later = secrets.token_hex(16), secrets.token_hex(16)
    iam(cluster, f"00-{unsampled}-{CALLER}-00").create_group(GroupName="unsampled")
    iam(cluster, f"00-{later}-{CALLER}-01").create_user(UserName="later")
    assert_traced(collector, "aws", later, [1, 2, 3, 4])
    assert all(span.attributes.get("action") != "CreateGroup" for span in collector.spans)


@pytest.mark.parametrize("header", ["", "00-x-y-01", f"00-{'0' * 32}-{CALLER}-01", "-" * 513])
def test_a_malformed_traceparent_starts_a_new_trace(cluster, collector, header):
    request = iam(cluster, header).list_users()["ResponseMetadata"]["RequestId"]
    [span] = eventually(
        lambda: [s for s in collector.named("aws") if s.attributes["request_id"] == request],
        EXPORT_SECONDS,
    )
    assert not span.parent and int(span.trace, 16)


def test_a_relayed_write_stays_in_its_trace(cluster, collector):
    trace = secrets.token_hex(16)
    cluster.kill(3)
    cluster.kill(4)
    iam(cluster, f"00-{trace}-{CALLER}-01").create_user(UserName="relayed")
    assert_traced(collector, "aws", trace, [1, 2])
    # Only the log of node 2 can supply the write. Replaying that log must add no span.
    cluster.kill(1)
    cluster.kill(2)
    for number in (2, 3, 4):
        cluster.start_again(number)
    assert_traced(collector, "aws", trace, [1, 2, 3, 4])


def iam(cluster, traceparent: str):
    def add_header(request, **_):
        request.headers["traceparent"] = traceparent

    client = cluster.iam(1)
    client.meta.events.register("before-send", add_header)
    return client


def assert_traced(collector, name: str, trace: str, nodes: list[int]):
    [call] = eventually(lambda: collector.named(name, trace), EXPORT_SECONDS, "the call's span")
    assert (call.parent, call.kind) == (CALLER, SERVER_KIND)
    eventually(lambda: len(collector.named("apply", trace)) >= len(nodes), EXPORT_SECONDS)
    applies = collector.named("apply", trace)
    assert sorted(span.attributes["writ.node"] for span in applies) == nodes
    assert {(span.parent, span.attributes["writ.origin"]) for span in applies} == {(call.id, 1)}
