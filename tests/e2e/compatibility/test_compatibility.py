"""This build keeps the names of the latest release, and reads the data of each in tests/released.

The data tests of one release share a cluster. The tests that write come last.
"""

import json
import time
from pathlib import Path

import interface
import pytest
import released
from client_interface import CLIENT_KINDS
from support import http_routes, totp
from support.calls import refusal
from support.certificates import assert_clients_accept
from support.cluster import ROOT, WRITERS, eventually, token_of
from support.restored import Restored, succeeds, users


def test_the_changelog_has_each_name_that_the_latest_release_had_and_this_build_lacks(own_cluster):
    current = interface.entries(own_cluster, ROOT)
    # test_released_clients.py checks the entries of the libraries.
    entries = [it for it in released.entries() if not it.startswith(CLIENT_KINDS)]
    missing = [entry for entry in entries if entry not in current]
    assert interface.unannounced(missing, (ROOT / "CHANGELOG.md").read_text()) == []


def test_only_its_whole_name_in_the_newest_changes_excuses_a_missing_entry():
    excused = [
        "cli writ gone",
        "cli writ gone --flag",
        "cli writ kept --valid-for",
        "cli writ kept --output=yaml",
        "grpc writ.v1.Kept/Gone",
        "grpc writ.v1.Kept/Gone request.name = 1",
        "metric writ_gone counter",
        "python writ_client.Kept.method argument row",
    ]
    others = ["cli writ kept --valid", "config older", "env PROSE", "rust writ-client Kept.field"]
    newest = (
        "`writ gone`, `--valid-for`, `-o yaml`, `Gone`, `writ_gone_total`, `row`, `Kept`, PROSE"
    )
    changelog = f"# Changelog\n## Unreleased\n{newest}\n## 0.5.0\n`older`"
    assert interface.unannounced(excused + others, changelog) == others


def test_the_probe_finds_no_route_that_is_absent(own_cluster):
    absent = [route.replace(" /", " /absent/") for route in http_routes.ROUTES]
    absent += [f"{route}-absent" for route in http_routes.ROUTES if not route.endswith("}")]
    assert list(http_routes.served(own_cluster, absent)) == []
    assert not interface.demands_credential(own_cluster, "/v1/Absent")


# Members that AWS always sends and the release omitted.
ADDED_MEMBERS = {"get_open_id_connect_provider": {"Tags": []}}


def test_reads_of_released_data_return_the_recorded_answers(upgraded, expected):
    for number in upgraded.numbers():
        iam = upgraded.iam(number)
        for call, parameters, recorded in released.reads(expected):
            current = {**ADDED_MEMBERS.get(call, {}), **recorded}
            answer = released.answer_as_recorded(iam, call, parameters, recorded)
            assert answer == current, (number, call)
    upgraded.assert_equal_digests()


def test_checks_on_released_data_return_the_recorded_decisions(upgraded, expected):
    for number in upgraded.numbers():
        for principal, action, recorded in expected["decisions"]:
            decision = released.decision(upgraded, number, principal, action)
            assert decision == recorded, (number, principal, action)


def test_released_snapshots_load_without_damage(upgraded, expected):
    for number in expected.get("nodes_with_snapshot", upgraded.numbers()):
        assert upgraded.metric(number, "writ_snapshot_lsn") > 0
        assert upgraded.metric(number, "writ_snapshots_damaged_total") == 0


def test_a_released_access_key_authenticates_only_if_active(upgraded, expected):
    for number in upgraded.numbers():
        caller = upgraded.sts(number, *expected["active_key"]).get_caller_identity()
        assert caller["Arn"] == f"arn:aws:iam::{upgraded.account_id}:user/eng/ada"
        inactive = upgraded.sts(number, *expected["inactive_key"])
        assert refusal(inactive.get_caller_identity)[:2] == ("InvalidClientTokenId", 403)


def test_a_released_password_hash_accepts_only_its_password(upgraded, expected):
    upgraded.iam(1).update_account_password_policy(AllowUsersToChangePassword=True)
    change = upgraded.iam(1, *expected["active_key"]).change_password
    new = "Test-only-password-2"
    assert refusal(change, OldPassword="Wrong-password-1", NewPassword=new)[1] == 403
    change(OldPassword=expected["password"], NewPassword=new)


def test_a_released_mfa_device_accepts_only_a_current_code(upgraded, expected):
    start_session = upgraded.sts(2, *expected["active_key"]).get_session_token
    serial, seed = expected["mfa"]["serial"], expected["mfa"]["seed"].encode()
    stale = totp.code(seed, 0)
    assert refusal(start_session, SerialNumber=serial, TokenCode=stale)[0] == "AccessDenied"
    current = totp.code(seed, int(time.time()) // totp.STEP_SECONDS)
    start_session(SerialNumber=serial, TokenCode=current)


def test_a_released_conflict_stays_open_until_it_is_resolved(upgraded, expected):
    recorded = [expected["conflict"]] if "conflict" in expected else expected.get("conflicts", [])
    for number in upgraded.numbers():
        assert released.conflicts(upgraded, number) == recorded
    previews = ""
    causes = json.loads(interface.output_of(upgraded, "conflicts", "causes", "-o", "json"))
    for cause in causes["causes"]:
        decision = ["reject"] if cause["kind"] == "doubt" else ["keep", "--side", "1"]
        previews += interface.output_of(upgraded, "conflicts", *decision, cause["id"])
    for conflict in recorded:
        assert conflict["name"] in previews
        # The removal of an access key also ends the conflict over its status.
        if conflict["kind"] != "access_key_status":
            resolve = "conflicts", "resolve", conflict["id"], "--remove"
            upgraded.wait("--token", interface.output_of(upgraded, *resolve).strip())
    for number in upgraded.numbers():
        assert released.conflicts(upgraded, number) == []
    # A secret in conflict holds up a rotation of the data key.
    interface.output_of(upgraded, "keys", "status", "--wait", "--timeout", "100s")


def test_released_certificates_become_short_lived_and_their_ca_rotates(upgraded):
    def lifetimes():
        return {upgraded.metric(n, "writ_certificate_lifetime_seconds") for n in upgraded.numbers()}

    eventually(lambda: lifetimes() == {7 * 86_400}, 60, "short-lived certificates")
    ca = (Path(upgraded.node(1).data_dir) / "ca.pem").read_text()
    interface.output_of(upgraded, "keys", "rotate", "ca")
    for number in upgraded.numbers():
        assert_clients_accept(upgraded.grpc(number), ca)


def test_new_writes_on_released_data_reach_every_node_and_survive_a_restart(
    upgraded, expected, tmp_path
):
    created = []
    for number in range(1, WRITERS + 1):
        reply = upgraded.iam(number).create_user(UserName=f"new-at-{number}")
        # Confirming a name appends to the released Raft log.
        upgraded.wait("--token", token_of(reply), "--stage", "confirmed", "--timeout", "60s")
        created.append(reply["User"])
    assert_users_everywhere(upgraded, created)
    if expected.get("has_archive"):
        assert_the_archive_continues(upgraded, tmp_path / "restored")
    upgraded.stop()
    upgraded.resume()
    assert_users_everywhere(upgraded, created)


def assert_the_archive_continues(cluster, directory):
    cluster.wait("--stage", "archived", "--timeout", "60s")
    with Restored(cluster, directory) as restored:
        archive = cluster.directory / "archive"
        succeeds(restored.writ("backup", "restore", "--archive", archive, *restored.target))
        restored.start()
        assert users(restored.iam(1)) == users(cluster.iam(1))


def assert_users_everywhere(cluster, created):
    for number in cluster.numbers():
        iam = cluster.iam(number)
        assert [iam.get_user(UserName=user["UserName"])["User"] for user in created] == created
    cluster.assert_equal_digests()


@pytest.fixture(scope="module", params=released.RELEASES)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def expected(release):
    return released.expected(release)


@pytest.fixture(scope="module")
def upgraded(release, tmp_path_factory):
    with released.upgraded(release, tmp_path_factory.mktemp("released")) as cluster:
        yield cluster
