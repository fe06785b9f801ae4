"""Times SCIM provisioning in `writ dev`.

PYTHONPATH=tests/e2e python tests/bench/bench_scim.py [USERS [CONNECTIONS]]

As a directory does, it looks each user up and then creates it. Auditing is on.
"""

import http.client
import json
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import quote

from support.client_requests import create_api_key
from support.cluster import Cluster, dev_cluster

SAMPLES = 5


class Directory:
    """One connection to the first writer."""

    def __init__(self, cluster: Cluster, key: str) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", cluster.base_port)
        self.headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/scim+json"}

    def send(self, method: str, query: str, body: bytes = b"") -> Any:
        self.connection.request(method, f"/scim/v2/Users?{quote(query, '=&')}", body, self.headers)
        response = self.connection.getresponse()
        reply = json.load(response)
        assert response.status < 300, reply
        return reply

    def provision(self, numbers: range) -> None:
        for number in numbers:
            name = f"user{number}@example.com"
            assert self.send("GET", f'filter=userName eq "{name}"')["totalResults"] == 0
            user = {
                "userName": name,
                "externalId": str(number),
                "active": True,
                "name": {"givenName": "User", "familyName": str(number)},
                "emails": [{"type": "work", "value": name, "primary": True}],
            }
            self.send("POST", "", json.dumps(user).encode())


def run(cluster: Cluster, users: int, connections: int) -> None:
    key = create_api_key(cluster, "directory", "iam:*")
    started = time.perf_counter()
    with ThreadPoolExecutor(connections) as pool:
        shares = [range(first, users, connections) for first in range(connections)]
        list(pool.map(lambda share: Directory(cluster, key).provision(share), shares))
    cluster.wait()
    seconds = time.perf_counter() - started
    print(f"{users} users at every node, over {connections} connections: {seconds:.1f} s")
    directory = Directory(cluster, key)
    for query, total in [
        ('filter=userName eq "user0@example.com"', 1),
        ('filter=externalId eq "0"', 1),
        ('filter=name.familyName eq "0"', 1),
        (f"startIndex={users - 99}", users + 1),
    ]:
        started = time.perf_counter()
        for _ in range(SAMPLES):
            assert directory.send("GET", query)["totalResults"] == total
        print(f"{query:<42}{(time.perf_counter() - started) * 1000 / SAMPLES:>8.1f} ms (mean)")


def main(users: int = 10_000, connections: int = 4) -> None:
    with tempfile.TemporaryDirectory() as directory:
        quota = {"WRIT_QUOTAS": f"UsersPerAccount={users + 1}"}
        with dev_cluster(Path(directory), quota) as cluster:
            run(cluster, users, connections)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
