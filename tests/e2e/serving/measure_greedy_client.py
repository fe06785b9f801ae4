"""Prints the 99th percentile of one account's checks beside a greedy one, and without it."""

import http.client
import json
import multiprocessing
import statistics
import time

from support.operation_requests import CHECK
from test_greedy_client import (  # noqa: F401
    OTHER,
    await_replies,
    dev_environment,
    request,
    site,
    wave,
)

SECONDS = 15


def p99_ms(site):  # noqa: F811
    check = CHECK | {"principal": f"arn:aws:iam::{OTHER}:user/app", "action": "writ:Check"}
    connection, times = http.client.HTTPConnection(*site.address), []
    body, key = json.dumps(check).encode(), {"Authorization": f"Bearer {site.other_key}"}
    end = time.perf_counter() + SECONDS
    while (start := time.perf_counter()) < end:
        connection.request("POST", "/v1/check", body, key)
        assert json.load(connection.getresponse())["allowed"]
        times.append((time.perf_counter() - start) * 1000)
        time.sleep(0.002)
    return statistics.quantiles(times, n=100)[98]


def be_greedy(site, name, repeats):  # noqa: F811
    while True:
        with wave(site, [request(site, name)]) as connections:
            await_replies(connections)
            time.sleep(0 if repeats else SECONDS)


def test_checks_beside_a_greedy_client(site):  # noqa: F811
    idle = p99_ms(site)
    print(f"\nidle: {idle:.2f} ms")
    for repeats in False, True:
        greedy = multiprocessing.Process(target=be_greedy, args=(site, "ListRoles", repeats))
        greedy.start()
        beside = p99_ms(site)
        greedy.kill()
        print(
            f"{'repeated waves' if repeats else 'one wave'}: {beside:.2f} ms, {beside / idle:.1f}"
        )
