"""Times a plan for 100 statements, and a first page through a plan against a hand-written query.

PYTHONPATH=tests/e2e python tests/bench/bench_plans.py [ROWS]

The two queries of a pair alternate, so their ratio does not depend on the machine's load.
"""

import http.client
import json
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from support import databases
from support.check_clients import make_api_key, make_user, policy
from support.clients import Json
from support.cluster import Cluster, dev_cluster
from support.databases import Database

PLAN_SAMPLES = 2000
PAGE_SAMPLES = 300
ORDER = "arn:aws:shop:::order/"
ORDERS = {
    "action": "shop:GetOrder",
    "resource": ORDER + "{id}",
    "columns": {"id": "id", "aws:ResourceTag/team": "team", "shop:Owner": "owner"},
    "types": {"id": "integer"},
}
IN_TEAM = {"Action": "shop:*", "Condition": {"StringEquals": {"aws:ResourceTag/team": "team7"}}}
OWNS = {"Action": "shop:*", "Condition": {"StringEquals": {"shop:Owner": "user8"}}}
NOT_THEIRS = {**OWNS, "Effect": "Deny", "Condition": {"StringLike": {"shop:Owner": "user10*"}}}
# The statements of a user, with the condition that an engineer would write for them.
PAGES: dict[str, tuple[list[Json], str, list[str]]] = {
    "team": ([IN_TEAM], "team = {}", ["team7"]),
    "team-or-owner": ([IN_TEAM, OWNS], "team = {} OR owner = {}", ["team7", "user8"]),
    "team-with-deny": (
        [IN_TEAM, NOT_THEIRS],
        "team = {} AND owner NOT LIKE {}",
        ["team7", "user10%"],
    ),
}


class Client:
    """One connection to the first writer."""

    def __init__(self, cluster: Cluster) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", cluster.base_port)
        key, _ = make_api_key(cluster.iam(1), "application")
        self.headers = {"Authorization": f"Bearer {key}"}

    def post(self, path: str, body: bytes) -> bytes:
        self.connection.request("POST", path, body, self.headers)
        response = self.connection.getresponse()
        reply = response.read()
        assert response.status == 200, reply
        return reply


def medians_ms(samples: int, *calls: Callable[[], Any]) -> list[float]:
    times: list[list[float]] = [[] for _ in calls]
    for _ in range(samples):
        for call, own in zip(calls, times, strict=True):
            started = time.perf_counter()
            call()
            own.append(time.perf_counter() - started)
    return [statistics.median(own) * 1000 for own in times]


def statement(number: int) -> Json:
    """Every statement applies to the action, and adds its own tests to the filter."""
    in_team = {"StringEquals": {"aws:ResourceTag/team": f"team{number}"}}
    by_owner = {"StringLike": {"shop:Owner": f"user{number}*"}}
    return [
        {"Action": "shop:Get*", "Resource": f"{ORDER}{number}"},
        {"Action": "shop:*", "Resource": f"{ORDER}*", "Condition": in_team},
        {"Action": "shop:GetOrder", "Resource": f"{ORDER}{number}*", "Condition": in_team},
        {"Action": "shop:*", "Effect": "Deny", "Condition": by_owner},
    ][number % 4]


def time_plan(cluster: Cluster, client: Client) -> None:
    iam = cluster.iam(1)
    arn, _ = make_user(iam, "hundred")
    for first in range(0, 100, 20):
        document = policy(*map(statement, range(first, first + 20)))
        made = iam.create_policy(PolicyName=f"from{first}", PolicyDocument=document)
        iam.attach_user_policy(UserName="hundred", PolicyArn=made["Policy"]["Arn"])
    plan = json.dumps(ORDERS | {"principal": arn, "dialect": "postgres"}).encode()
    check = json.dumps({"principal": arn, "action": "shop:GetOrder", "resource": ORDER + "0"})
    plan_ms, check_ms = medians_ms(
        PLAN_SAMPLES,
        partial(client.post, "/v1/plan", plan),
        partial(client.post, "/v1/check", check.encode()),
    )
    print(f"plan for 100 statements, over HTTP: p50 {plan_ms:.3f} ms (a check: {check_ms:.3f} ms)")


def fill(database: Database, rows: int) -> None:
    """Creates orders of 100 teams and 10,007 owners."""
    database.query(
        "CREATE TABLE orders (id BIGINT PRIMARY KEY, team VARCHAR(20), owner VARCHAR(20))"
    )
    database.insert("orders", [(at, f"team{at % 100}", f"user{at % 10007}") for at in range(rows)])
    for column in "team", "owner":
        database.query(f"CREATE INDEX by_{column} ON orders ({column}, id)")
    database.query("ANALYZE TABLE orders" if database.dialect == "mysql" else "ANALYZE orders")


def time_pages(cluster: Cluster, client: Client, rows: int) -> None:
    users = {name: make_user(cluster.iam(1), name, *page[0])[0] for name, page in PAGES.items()}
    requests = [
        (name, dialect, ORDERS | {"principal": arn, "dialect": dialect})
        for name, arn in users.items()
        for dialect in ("postgres", "mysql", "sqlite")
    ]
    plans = {
        (name, dialect): json.loads(client.post("/v1/plan", json.dumps(body).encode()))
        for name, dialect, body in requests
    }
    page = "SELECT * FROM orders WHERE {} ORDER BY id LIMIT 50"
    with databases.all_three() as three:
        for database in three:
            fill(database, rows)
            for name, (_, condition, values) in PAGES.items():
                plan = plans[name, database.dialect]
                condition = condition.format(*database.placeholders(len(values)))
                planned = partial(database.query, page.format(plan["sql"]), plan["parameters"])
                written = partial(database.query, page.format(condition), values)
                assert planned() == written()
                plan_ms, hand_ms = medians_ms(PAGE_SAMPLES, planned, written)
                print(
                    f"first page of {rows} rows, {database.dialect}, {name}: "
                    f"{plan_ms:.3f} ms against {hand_ms:.3f} ms, ratio {plan_ms / hand_ms:.2f}"
                )


def main() -> None:
    rows = int(sys.argv[1]) if len(sys.argv) > 1 else 1_000_000
    with tempfile.TemporaryDirectory() as directory, dev_cluster(Path(directory)) as cluster:
        client = Client(cluster)
        time_plan(cluster, client)
        time_pages(cluster, client, rows)


if __name__ == "__main__":
    main()
