"""A release's sessions, grants, links and expiring keys work until they end, and not afterwards.

A recording's `moments` are answers that depend on the date. For each, the nodes and the clients
run with shifted clocks on a fresh copy of the data, and on each restore of it.
"""

import pytest
import released
from support.calls import of, refusal
from support.change_feed import Consumer, Refused
from support.cluster import START_SECONDS, Credentials, eventually
from support.people import link_fields
from support.restored import succeeds
from support.sign_in import NEW_PASSWORD, Client

MOMENTS = [
    (release, name)
    for release in released.RELEASES
    for name in released.expected(release).get("moments", ())
]


@pytest.mark.parametrize(("release", "name"), MOMENTS)
def test_released_data_gives_the_recorded_answers_at_a_moment(release, name, tmp_path):
    expected = released.expected(release)
    moment = expected["moments"][name]
    with released.clocks_at(moment["time"]), released.upgraded(release, tmp_path) as upgraded:
        keys, feed = expected["api_keys"], moment.get("feed")
        released.assert_http_answers(upgraded, keys, moment.get("http_unrestored", []))
        assert_moment(upgraded, expected, moment)
        if feed:
            assert_feed_resumes(Consumer(upgraded, keys["active"]), feed, expected)
        for source in released.sources(release):
            with released.restored(release, source, upgraded, tmp_path / f"from-{source}") as node:
                assert_moment(node, expected, moment)
                if feed:
                    with pytest.raises(Refused):
                        Consumer(node, keys["active"]).drain(feed["cursor"], 1)


def assert_moment(cluster, expected: dict, moment: dict):
    """The commands and the link come last, because they write."""
    assert_sessions(cluster, expected["sessions"], moment["callers"])
    released.assert_http_answers(cluster, expected["api_keys"], moment["http"])
    await_removal_of_ended_grants(cluster)
    released.assert_commands(cluster, expected | moment)
    if link := expected.get("link"):
        assert_link(cluster, link, moment["link_works"])


def assert_link(cluster, link: dict, works: bool):
    typed = {"password": NEW_PASSWORD, "confirm": NEW_PASSWORD}
    reply = Client(cluster).post("set-password", **link_fields(link["url"]), **typed)
    assert reply.status_code == (303 if works else 403), reply.text
    browser = Client(cluster)
    browser.sign_in(link["user"], NEW_PASSWORD)
    assert browser.name() == (link["user"] if works else None)


def assert_sessions(cluster, sessions: dict, callers: dict[str, str]):
    for number in cluster.numbers():
        for name, arn in callers.items():
            sts = of(cluster, "sts", number, Credentials.of(sessions[name]))
            if arn:
                assert sts.get_caller_identity()["Arn"] == arn, (number, name)
            else:
                assert refusal(sts.get_caller_identity)[1] in (400, 403), (number, name)


def await_removal_of_ended_grants(cluster):
    def is_removed():
        return '"ended"' not in succeeds(cluster.writ("grant", "list", "-o", "json"))

    eventually(is_removed, START_SECONDS, "the Raft leader's removal of ended grants")


def assert_feed_resumes(consumer: Consumer, feed: dict, expected: dict):
    for number in consumer.cluster.numbers():
        events, _ = consumer.drain(feed["cursor"], number)
        # The writers have trimmed the log that the absent node lacks.
        if number == expected.get("absent_node") and "reset" in {it["cause"] for it in events}:
            continue
        assert "reset" not in {event["cause"] for event in events}, number
        for recorded in feed["events"]:
            assert recorded in [released.recorded_part(it, recorded) for it in events], number
