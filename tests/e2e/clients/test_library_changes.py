"""Each library's change feed, with replies that a healthy node does not give on demand.

`test_library_calls.py` and `test_library_failover.py` read the feed of a real cluster.
"""

import time

from support.scripted_node import allow, refusal

KEY = "writ_secret_of_the_service"
CHECK = {"principal": "ada", "action": "shop:Read", "resource": "*"}
EXPIRED = 410, {"error": {"code": "CursorExpired", "message": "too old"}}


def event(token):
    names = {"id": token, "cause": "call", "arn": "arn", "action": "CreateUser", "author": ""}
    return {**names, "token": token, "time_ms": 1}


def batch(cursor, *tokens):
    return 200, {"events": [event(token) for token in tokens], "cursor": cursor}


def in_turn(*replies):
    remaining = iter(replies)
    return lambda _: next(remaining)


def test_a_request_has_the_cursor_the_wait_and_the_limit(driver, scripted):
    node = scripted(lambda _: batch("next", "t"))
    client = driver.client([node.url], KEY)
    assert client.call("cursor")["answer"] == "next"
    reply = client.call("changes", after="a+b/c=&d", wait_ms=0, limit=7)
    assert reply["answer"] == batch("next", "t")[1]
    assert node.requests == [{}, {"after": "a+b/c=&d", "wait_ms": "0", "limit": "7"}]


def test_an_expired_cursor_is_an_error_only_after_every_node(driver, scripted):
    scripts = [EXPIRED, refusal(503), batch("next")]
    expired, down, good = (scripted(lambda _, reply=reply: reply).url for reply in scripts)
    request = {"after": "old", "wait_ms": 0}
    assert driver.client([expired, down, good], KEY).outcome("changes", **request) is True
    client = driver.client([expired, down], KEY)
    reply = client.call("changes", **request)
    assert reply["error"] == "cursor_expired" and down in reply["text"], reply
    assert client.outcome("watch", after="old", events=1) == "cursor_expired"


def test_a_malformed_batch_is_an_outage(driver, scripted):
    bodies = [{"events": []}, {"events": None, "cursor": "c"}, {"events": [{}], "cursor": "c"}]
    node = scripted(lambda request: (200, bodies[int(request["after"])]))
    client = driver.client([node.url], KEY)
    for index in range(len(bodies)):
        assert client.outcome("changes", after=str(index), wait_ms=0) == "unavailable"


def test_a_watch_outlasts_outages_but_not_a_refusal(driver, scripted):
    first, second = batch("1", "a"), batch("2", "b")
    outage = [refusal(503), refusal(503)]
    replies = [batch("0"), *outage, batch("0"), first, refusal(429), second, refusal(403)]
    node = scripted(in_turn(*replies))
    client = driver.client([node.url], KEY)
    assert client.call("watch", events=2)["answer"] == [batch("0")[1], first[1], second[1]]
    assert [one.get("after") for one in node.requests] == [None, "0", "0", "0", "0", "1", "1"]
    assert "scripted" in driver.log()
    assert client.call("watch", after="2", events=1)["status"] == 403


def test_a_check_carries_one_token_for_each_consumer(driver, scripted):
    feed = [batch("1", "a", "b"), batch("2"), batch("3", "c"), batch("4"), batch("y", "other")]
    node = scripted(in_turn(allow("own"), *feed, allow("merged"), allow()))
    client = driver.client([node.url], KEY)
    client.call("check", **CHECK)
    for after in "0", "1", "2", "3", "x":
        client.call("changes", after=after, wait_ms=0)
    for expected in {"own", "c", "other"}, {"merged"}:
        client.call("check", **CHECK)
        assert set(node.requests[-1]["consistency_token"].split(",")) == expected


def test_a_signal_ends_a_typescript_watch(drivers, scripted):
    def trickle():
        while True:
            time.sleep(0.05)
            yield b" "

    client = drivers("typescript").client([scripted(lambda _: (200, trickle())).url], KEY)
    assert client.call("watch", after="0", events=1, abort_ms=100) == {"answer": []}
