"""Nodes at new addresses, and at addresses that the writers cannot reach."""

import time

from cryptography import x509
from support.cluster import START_SECONDS, dev_cluster, eventually
from support.restored import users
from support.seeds import members, one_cluster, seeded


def test_nodes_that_all_moved_meet_at_the_new_seeds_also_with_expired_certificates(servers):
    old, flags = seeded(servers, 3)
    replica = servers.add("--role=replica", *flags).start()
    one_cluster([node.start("--cluster-certificate-lifetime-s=10") for node in old])
    old.append(replica.ready())
    old[0].create_account().iam("~all/").create_user(UserName="before")
    new, flags = seeded(servers, 3)
    new.append(servers.add("--role=replica", *flags))
    for before, after in zip(old, new, strict=True):
        before.kill()
        before.data_dir.rename(after.data_dir)
    for writer in new[:3]:
        writer.start()
    certificate = x509.load_pem_x509_certificate((new[3].data_dir / "node.pem").read_bytes())
    expiry = certificate.not_valid_after_utc.timestamp()
    eventually(lambda: time.time() > expiry + 1, START_SECONDS)
    new[3].start()
    new[0].ready().iam().create_user(UserName="after")
    new[0].write_context()

    def ports():
        return {int(one["grpc_address"].split(":")[1]) for one in new[0].status()["nodes"]}

    eventually(lambda: ports() == {node.port + 1 for node in new}, START_SECONDS, "the addresses")
    new[0].writ("wait", "--timeout=60s")
    assert all(users(node.iam()) == {"before", "after"} for node in new)
    assert members(new[3]) == {1, 2, 3, 4}


def test_writ_dev_starts_again_at_another_base_port(tmp_path):
    ports = set()
    for name in "ada", "bob":
        with dev_cluster(tmp_path) as cluster:
            ports.add(cluster.grpc(1))
            cluster.iam(2, prefix="~all").create_user(UserName=name)
            assert {"ada", name} <= users(cluster.iam(4))
    assert len(ports) == 2


def test_a_writer_logs_that_the_others_cannot_reach_it(servers):
    (first,), flags = seeded(servers, 1)
    first.start().ready()
    second = servers.writer(*flags)
    second.start("--advertise-grpc", f"127.0.0.1:{second.port + 3}")
    second.logs("cannot reach this node's advertised address")
