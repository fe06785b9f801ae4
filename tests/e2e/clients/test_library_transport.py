"""Each library's requests, and its handling of replies that a healthy node never gives."""

import itertools
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from support.cluster import eventually
from support.issuer import certificate
from support.scripted_node import allow, refusal

KEY = "writ_secret_of_the_service"
CHECK = {"principal": "ada", "action": "shop:Read", "resource": "*"}
UNUSED = "http://127.0.0.1:1"
PROPAGATED = {
    "propagated": True,
    "result": "propagated",
    "reason": "",
    "missing": [],
    "fenced": [],
    "not_in_effect": None,
}


@pytest.fixture
def hang():
    """A script that answers only after the test."""
    ended = threading.Event()
    yield lambda _: ended.wait() and refusal(503)
    ended.set()


def test_a_bad_reply_causes_a_failover_and_never_a_verdict(driver, scripted):
    good = scripted(lambda _: allow())
    for reply in [
        refusal(500),
        refusal(503, f"echoes {KEY}"),
        (502, b"<html>"),
        (404, b""),
        (307, b""),
        (201, allow()[1]),
        (200, b"<html>"),
        (200, b"null"),
        (200, b"[]"),
        (200, {**allow()[1], "allowed": "false"}),
        (200, {**allow()[1], "consistency_token": None}),
    ]:
        bad = scripted(lambda _, reply=reply: reply)
        assert driver.client([bad.url, good.url], KEY).outcome("check", **CHECK) is True, reply
        assert len(bad.requests) == 1
        failed = driver.client([bad.url], KEY).call("check", **CHECK)
        assert failed.get("error") == "unavailable" and bad.url in failed["text"], reply
        assert KEY not in failed["text"] + driver.log()


def test_each_call_passes_a_closed_port_a_503_and_a_silent_node(driver, scripted, hang):
    reply = {**allow()[1], **PROPAGATED, "results": [allow()[1]], "events": [], "cursor": "c"}
    reply |= {"kind": "all", "tree": {"op": "true"}}
    nodes = [scripted(script) for script in (lambda _: refusal(503), hang, lambda _: (200, reply))]
    calls = {
        "check": CHECK,
        "batch": {"checks": [CHECK]},
        "authorize": {"bearer_token": "token", "action": "shop:Read", "resource": "*"},
        "plan": {**CHECK, "columns": {}},
        "wait": {"consistency_token": "token", "timeout_ms": 1},
        "cursor": {},
        "changes": {"after": "c", "wait_ms": 0},
        "call": {"name": "ListGrants", "fields": {}},
    }
    with socket.socket() as closed, ThreadPoolExecutor(len(calls)) as pool:
        closed.bind(("127.0.0.1", 0))
        urls = [f"http://127.0.0.1:{closed.getsockname()[1]}", *(node.url for node in nodes)]
        writ = driver.client(urls, KEY, timeout_ms=6000, failback_ms=0)
        replies = pool.map(lambda name: (name, writ.call(name, **calls[name])), calls)
        assert {name: one for name, one in replies if "error" in one} == {}
    assert all(len(node.requests) >= len(calls) for node in nodes)


def test_a_wait_names_the_removed_nodes_that_may_still_serve(driver, scripted):
    removed = [{"node": 3, "lag": 0, "why": "it has not confirmed its stop"}]
    node = scripted(lambda _: (200, {**PROPAGATED, "may_still_serve": removed}))
    reply = driver.client([node.url], KEY).call("wait", consistency_token="token", timeout_ms=1000)
    assert reply["answer"]["may_still_serve"] == removed
    # Only Python's outcome has a truth value, which would hide the list.
    if driver.name.startswith("python"):
        assert "node 3 may still serve" in driver.log()


def test_a_batch_with_a_missing_result_is_an_outage(driver, scripted):
    node = scripted(lambda _: (200, {**allow()[1], "results": [allow()[1]]}))
    writ = driver.client([node.url], KEY)
    assert writ.outcome("batch", checks=[CHECK]) == [True]
    assert writ.outcome("batch", checks=[CHECK, CHECK]) == "unavailable"
    assert node.requests[-1]["checks"][0]["consistency_token"] == "token"


def test_a_refusal_is_final(driver, scripted):
    other = scripted(lambda _: allow())
    for status in 400, 401, 403, 413, 429:
        node = scripted(lambda _, status=status: refusal(status, f"echoes {KEY}"))
        reply = driver.client([node.url, other.url], KEY).call("check", **CHECK)
        assert (reply["error"], reply["status"]) == ("refused", status)
        assert KEY not in reply["text"]
    assert other.requests == []


def test_one_deadline_covers_all_nodes(driver, scripted, hang):
    def trickle():
        for _ in range(600):
            yield b" "
            time.sleep(0.05)

    nodes = [scripted(script) for script in (lambda _: (200, trickle()), hang, hang, hang)]
    writ, start = (
        driver.client([node.url for node in nodes], KEY, timeout_ms=1600),
        time.monotonic(),
    )
    reply = writ.call("check", **CHECK)
    assert 1.5 < time.monotonic() - start < 4 * 1.6
    assert reply["error"] == "unavailable" and "timed out" in reply["text"]
    assert [node.requests[0]["wait_ms"] for node in nodes[:2]] == [320, 320]


def test_a_wait_outlasts_the_timeout_of_a_check_and_survives_a_hung_node(driver, scripted, hang):
    hung, good = scripted(hang), scripted(lambda _: (200, PROPAGATED))
    writ, start = driver.client([hung.url, good.url], KEY, timeout_ms=1600), time.monotonic()
    assert writ.outcome("wait", consistency_token="token", timeout_ms=1000) is True
    assert time.monotonic() - start > 1.7
    assert hung.requests[0]["timeout_ms"] > good.requests[0]["timeout_ms"] == 400


def test_the_client_stays_with_a_working_node_until_the_failback(driver, scripted):
    for failback_ms, tries in (600_000, 1), (0, 3):
        first, second = scripted(lambda _: refusal(503)), scripted(lambda _: allow())
        writ = driver.client([first.url, second.url], KEY, failback_ms=failback_ms)
        assert [writ.outcome("check", **CHECK) for _ in range(3)] == [True] * 3
        assert (len(first.requests), len(second.requests)) == (tries, 3)


def test_a_late_answer_of_the_second_node_does_not_undo_a_failback(driver, scripted):
    failures, release = [refusal(503)], threading.Event()

    def answer(request):
        assert request["action"] != "shop:Slow" or release.wait(60)
        return allow()

    first = scripted(lambda request: failures.pop() if failures else answer(request))
    second = scripted(answer)
    writ = driver.client([first.url, second.url], KEY, failback_ms=500)
    assert writ.outcome("check", **CHECK) is True
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(writ.outcome, "check", **CHECK | {"action": "shop:Slow"})
        eventually(lambda: len(first.requests + second.requests) == 3, 60, "the slow call")
        eventually(lambda: writ.outcome("check", **CHECK) and first.requests[1:], 60, "a failback")
        release.set()
        assert slow.result() is True
    second.requests.clear()
    assert writ.outcome("check", **CHECK) is True and second.requests == []


def test_the_tokens_of_concurrent_calls_merge_within_the_limit(driver, scripted):
    calls, numbers, covered = 12, itertools.count(), {}
    together = threading.Barrier(calls)

    def script(request):
        number = next(numbers)
        if number < calls:
            together.wait(60)
        token = f"{number:x>2000}"
        sent = filter(None, request["consistency_token"].split(","))
        covered[token] = {number}.union(*(covered[one] for one in sent))
        return allow(token)

    node = scripted(script)
    writ = driver.client([node.url], KEY)
    with ThreadPoolExecutor(calls) as pool:
        assert all(pool.map(lambda _: writ.outcome("check", **CHECK) is True, range(calls)))
    token = writ.call("check", **CHECK)["answer"]["consistency_token"]
    assert covered[token] >= set(range(calls))
    assert max(len(one["consistency_token"]) for one in node.requests) <= 8192
    assert writ.outcome("check", **CHECK) is True
    assert node.requests[-1]["consistency_token"] == token


def test_tls_needs_a_trusted_certificate(driver, scripted, certificates, tmp_path):
    ca = (certificates / "ca.pem").read_text()
    for files, outcome in (certificates, True), (certificate(tmp_path / "other"), "unavailable"):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(files / "chain.pem", files / "key.pem")
        node = scripted(lambda _: allow(), tls)
        assert driver.client([node.url], KEY, ca=ca).outcome("check", **CHECK) == outcome


def test_bad_settings_fail_at_once_without_a_secret(driver):
    for endpoints, key, settings in [
        ([], KEY, {}),
        ([KEY], UNUSED, {}),
        (["127.0.0.1:1"], KEY, {}),
        ([f"http://user:{KEY}@127.0.0.1:1"], KEY, {}),
        ([UNUSED], "", {}),
        ([UNUSED], f"{KEY}\nx", {}),
        ([UNUSED], KEY, {"timeout_ms": 0}),
    ]:
        reply = driver.try_client(endpoints, key, **settings)
        assert reply.get("error") == "invalid" and KEY not in reply["text"], (endpoints, key)
