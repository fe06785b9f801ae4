"""Partitions of a `writ dev` cluster."""

import subprocess

from support.cluster import Cluster, eventually


def dev(cluster: Cluster, *arguments: object) -> subprocess.CompletedProcess[str]:
    """Runs a subcommand of `writ dev`."""
    return cluster.writ("dev", *arguments, "--data-dir", cluster.directory)


def cut(cluster: Cluster, number: int) -> None:
    """Cuts a node off from all other nodes. Clients still reach it."""
    done = dev(cluster, "cut", number)
    assert done.returncode == 0, done.stderr


def heal(cluster: Cluster) -> None:
    """Ends all cuts, and waits until every node has every write."""
    done = dev(cluster, "heal")
    assert done.returncode == 0, done.stderr
    eventually(lambda: all(len(peers(cluster, n)) == 3 for n in cluster.numbers()), 30, "all links")
    cluster.wait("--timeout", "30s")


def peers(cluster: Cluster, number: int) -> set[int]:
    """The nodes to which a node has a replication stream."""
    nodes = cluster.status(number)["nodes"]
    return {node["node"] for node in nodes if node["connected"]} - {number}
