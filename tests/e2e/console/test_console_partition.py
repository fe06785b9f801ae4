"""The console during a partition of `writ dev`: propagation, the cluster page and the inbox."""

import pytest
from playwright.sync_api import expect
from support.cluster import WRITER_NUMBERS, eventually
from support.console_pages import (
    MARKUP,
    allow,
    inspect,
    page_of,
    policy,
    press,
    signed_in,
    type_policy,
)
from support.relays import Relays, relayed_cluster
from support.sign_in import add_user, console, find


@pytest.fixture(scope="module")
def relays():
    return Relays()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, relays):
    with relayed_cluster(tmp_path_factory.mktemp("writ"), relays) as cluster:
        add_user(cluster, "ada")
        yield cluster


def test_the_next_page_shows_a_change_at_any_node(cluster, relays):
    client = signed_in(cluster, "ada")
    relays.delay = 0.2
    for node in WRITER_NUMBERS:
        created = client.post("groups/new", GroupName=f"group{node}")
        assert client.copy(node).get(created.headers["location"]).status_code == 200
    relays.delay = 0


def test_a_form_does_not_write_back_a_value_that_the_user_left_alone(cluster):
    client, iam = signed_in(cluster, "ada"), cluster.iam(1)
    iam.create_user(UserName="mover", Path="/admins/")
    opened = find(client.get("users/edit", UserName="mover"), "//*[@name='opened']/@value")
    iam.update_user(UserName="mover", NewPath="/leavers/")
    fields = {"UserName": "mover", "NewUserName": "moved", "NewPath": "/admins/", "opened": opened}
    assert client.post("users/edit", **fields).is_redirect
    assert iam.get_user(UserName="moved")["User"]["Path"] == "/leavers/"


def test_a_conflict_from_a_partition_is_resolved_in_the_inbox(cluster, relays, new_page):
    named = {"UserName": "grace", "PolicyName": "reports"}
    ours, theirs = (
        policy(allow(action, resource=f"arn:aws:s3:::{MARKUP}"))
        for action in ("s3:Get*", "s3:Put*")
    )
    cluster.iam(1, prefix="~confirmed").create_user(UserName="grace")
    page = page_of(signed_in(cluster, "ada"), new_page)
    cluster.wait()

    relays.cut = True
    cluster.iam(2).put_user_policy(**named, PolicyDocument=theirs)
    page.goto(console(cluster, 1, "users/inline?UserName=grace"))
    page.get_by_label("Policy name").fill("reports")
    type_policy(page, ours)
    press(page, "Review changes")
    press(page, "Save changes")
    expect(page.locator(".notice")).to_contain_text("On 1 of 4 nodes")
    inspect(page, "partition-saved")
    page.goto(console(cluster, 2, "cluster"))
    expect(page.get_by_text("has not received your last change")).to_be_visible()
    expect(page.get_by_text("Partition or outage")).to_be_visible()
    inspect(page, "partition-cluster")
    page.goto(console(cluster, 1, "propagation"))

    relays.cut = False
    expect(page.locator("#progress")).to_contain_text("On 4 of 4 nodes")
    cluster.wait("--timeout", "60s")
    page.goto(console(cluster, 3, "conflicts"))
    inspect(page, "partition-inbox")
    press(page, "Review", "link")
    expect(page.locator("mark")).to_have_count(2)
    inspect(page, "partition-conflict")
    expect(
        page.locator("section", has_text="If you keep side").get_by_text("Gained")
    ).to_have_count(2)
    page.locator("section", has_text="s3:Put*").get_by_role("button").click()
    expect(page.get_by_text("No open conflicts")).to_be_visible()
    expect(page.locator(".notice")).to_contain_text("On 4 of 4 nodes")
    for node in cluster.numbers():
        document = cluster.iam(node).get_user_policy(**named)["PolicyDocument"]
        assert document["Statement"][0]["Action"] == ["s3:Put*"]


def test_a_name_conflict_leads_to_the_user_that_lost_the_name(cluster, relays):
    client = signed_in(cluster, "ada")
    relays.cut = True
    for node in (1, 2):
        cluster.iam(node).create_user(UserName="twin")
    relays.cut = False

    def decided_conflict():
        page = client.get(find(client.get("conflicts"), "//a[.='Review']/@href"))
        return "has lost the name" in page.text and page

    conflict = eventually(decided_conflict, 90, "a decision on the name")
    loser = find(conflict, "//a[contains(@href, 'users/show')]")
    assert f"{loser}, has lost the name" in conflict.text
    assert client.get("users/show", UserName=loser).ok
    assert client.post("users/edit", UserName=loser, NewUserName="other").is_redirect
    assert "No open conflicts" in client.get("conflicts").text
