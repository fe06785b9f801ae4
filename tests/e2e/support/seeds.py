"""Forms a cluster from bootstrap seeds."""

from pathlib import Path

from support.cluster import START_SECONDS, eventually, metric_at
from support.servers import Server, Servers


def seeded(servers: Servers, count: int) -> tuple[list[Server], list[str | Path]]:
    """Returns writers that are not started, and the flags that all nodes share."""
    secret = servers.directory / "secret"
    assert servers.writ("secret", secret).returncode == 0
    writers = [servers.writer() for _ in range(count)]
    seeds = [f"localhost:{node.port + 1}" for node in writers]
    flags = ["--bootstrap-seeds", ",".join(seeds), "--bootstrap-secret-file", secret]
    for node, seed in zip(writers, seeds, strict=True):
        node.flags += [*flags, "--advertise-grpc", seed]
    return writers, flags


def members(node: Server) -> set[int]:
    return {one["node"] for one in node.status()["nodes"] if one["state"] != "removed"}


def one_cluster(writers: list[Server]) -> str:
    (cluster_id,) = {node.ready().identity()["cluster_id"] for node in writers}
    eventually(
        lambda: all(metric_at(node.ops, "writ_raft_voters") == len(writers) for node in writers),
        START_SECONDS,
        "all writers vote",
    )
    return cluster_id
