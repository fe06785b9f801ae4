"""Measures the console's list pages in `writ dev`.

PYTHONPATH=tests/e2e python tests/bench/bench_console.py [USERS]
"""

import http.client
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support.cluster import Cluster, dev_cluster
from support.console_pages import signed_in
from support.sign_in import Client, add_user, find

CONNECTIONS = 32
SAMPLES = 10


def create_users(cluster: Cluster, numbers: range) -> None:
    """Signs its own requests, because a boto3 client is several times slower."""
    key = cluster.administrator
    signer = SigV4Auth(Credentials(key.access_key_id, key.secret_access_key), "iam", "us-east-1")
    connection = http.client.HTTPConnection("127.0.0.1", cluster.base_port)
    headers = {"Content-Type": "application/x-www-form-urlencoded"}
    for number in numbers:
        body = f"Action=CreateUser&Version=2010-05-08&UserName=user-{number:06}".encode()
        request = AWSRequest("POST", cluster.endpoint(1), headers, body)
        signer.add_auth(request)
        connection.request("POST", "/", body, dict(request.headers))
        response = connection.getresponse()
        reply = response.read()
        assert response.status == 200, reply


def measure(client: Client, label: str, path: str) -> None:
    times = []
    for _ in range(SAMPLES):
        started = time.perf_counter()
        assert client.get(path).status_code == 200, path
        times.append((time.perf_counter() - started) * 1000)
    print(f"{label:<32}{statistics.median(times):>10.1f}{max(times):>10.1f}")


def run(cluster: Cluster, users: int) -> None:
    add_user(cluster, "ada")
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        shares = [range(first, users, CONNECTIONS) for first in range(CONNECTIONS)]
        list(pool.map(lambda share: create_users(cluster, share), shares))
    client = signed_in(cluster, "ada")
    print(f"{f'{users} users, {SAMPLES} requests each':<32}{'p50 ms':>10}{'max ms':>10}")
    for label, path in {
        "style sheet (baseline)": "assets/console.css",
        "users": "users",
        "users, next page": find(client.get("users"), "//a[.='Next page']/@href"),
        "search, all users match": "users?q=user",
        "search, the last user matches": f"users?q={users - 1:06}",
        "search, no user matches": "users?q=absent",
        "users, last page": f"users?Marker={users - 50}",
        "users, in reverse": "users?sort=name&descending=true",
        "1,000 matches by last activity": "users?q=user-001&sort=last_active",
        "a picker of users": "groups/members/add?GroupName=any",
        "search of everything": "search?q=user",
        "groups": "groups",
        "roles": "roles",
        "policies": "policies",
        "dashboard": "",
        "audit trail": "audit",
        "credential report": "report",
    }.items():
        measure(client, label, path)


def main(users: int = 100_000) -> None:
    with tempfile.TemporaryDirectory() as directory:
        quota = {"WRIT_QUOTAS": f"UsersPerAccount={users + 1}"}
        with dev_cluster(Path(directory), quota) as cluster:
            run(cluster, users)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
