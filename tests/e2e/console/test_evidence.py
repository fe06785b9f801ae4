"""An auditor's evidence: states in reports, a range of the trail, and the access review."""

import csv
import io
import json

import pytest
import requests
from playwright.sync_api import expect
from support.calls import new_user_key
from support.check_clients import signed
from support.cluster import WRITER_NUMBERS, eventually
from support.console_pages import allow, fill_in, inspect, policy, press, row, signed_in
from support.cuts import cut, heal
from support.past_events import event, plant
from support.sign_in import PASSWORD, Client, add_user, alert, find

MANAGED = "arn:aws:iam::aws:policy/"
QUARTER = {"from": "2021-01-01", "to": "2021-03-31"}
BUSY_DAY = {"from": "2022-01-01", "to": "2022-01-01"}
FORMULA = '=HYPERLINK("a";"b"),é'
KEEP_DAYS = 9
OTHER_WRITER = 3


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_KEEP_DAYS": str(KEEP_DAYS), "WRIT_AUDIT_DIGEST_EVERY_S": "3"}


@pytest.fixture
def iam(site):
    return site.cluster.iam(1, prefix="~all")


@pytest.fixture(scope="module")
def client(site):
    return new_auditor(site.cluster, "ida")


@pytest.fixture
def auditor(site, client, new_page):
    return site.sign_in(site.visitor(new_page), "ida", PASSWORD)


@pytest.fixture(scope="module")
def quarter(site):
    """The quarter's events, oldest first. The nodes take turns."""
    times = [f"2021-02-01T10:00:{second:02}Z" for second in range(58)]
    times = ["2021-01-01T00:00:00Z", *times, "2021-03-31T23:59:59Z"]
    events = [event(at, f"hire-{n}", userAgent=f"{FORMULA}\r\n=2") for n, at in enumerate(times)]
    before, after = event("2020-12-31T23:59:59Z", "early"), event("2021-04-01T00:00:00Z", "late")
    for number in site.cluster.numbers():
        plant(site.cluster, number, [before, *events[number - 1 :: 4], after])
    plant(site.cluster, 1, [event(times[1], "stranger")], account="210987654321")
    # One page of a lookup reads fewer files than these.
    for _ in range(300):
        plant(site.cluster, 1, [event("2021-05-01T00:00:00Z", "later")])
    return events


@pytest.fixture(scope="module")
def busy_day(site):
    """The number of events. They exceed all buffers between node 2 and a client."""
    for hour in range(8):
        large = event(f"2022-01-01T0{hour}:00:00Z", "any", userAgent="a" * 50_000)
        plant(site.cluster, 2, [large] * 100)
    plant(site.cluster, 3, [event("2022-01-01T23:00:00Z", "last")])
    return 801


def new_auditor(cluster, name):
    iam = cluster.iam(1, prefix="~all")
    iam.create_user(UserName=name)
    iam.attach_user_policy(UserName=name, PolicyArn=f"{MANAGED}WritAuditor")
    iam.create_login_profile(UserName=name, Password=PASSWORD)
    return signed_in(cluster, name)


def call(site, name, key=None, **fields):
    cluster = site.cluster
    url, body = f"{cluster.endpoint(1)}/v1/{name}", json.dumps(fields).encode()
    headers = signed(key or cluster.administrator, url, body, "writ")["headers"]
    reply = requests.post(url, body, headers=headers, timeout=60)
    assert reply.ok, reply.text
    cluster.wait()
    return reply.json()


def download(page, label):
    with page.expect_download() as started:
        page.get_by_text(label, exact=True).click()
    assert "INCOMPLETE" not in started.value.suggested_filename
    return started.value.path().read_bytes().decode()


def table(text):
    rows = list(csv.DictReader(io.StringIO(text, newline="")))
    assert not [cell for it in rows for cell in it.values() if cell.startswith(tuple("=+-@"))]
    return rows


def wait_for_row(page, url, text):
    eventually(lambda: page.goto(url) and row(page, text).count(), 30, text)


def test_an_off_boarded_user_is_active_in_no_report(site, page, auditor, iam):
    def report():
        auditor.goto(site.url("report"))
        return {it["user"]: it for it in table(download(auditor, "Download .csv"))}["contractor"]

    def compliance():
        return site.cluster.writ("compliance", "report", "-o", "json").stdout

    iam.create_login_profile(UserName="contractor", Password=PASSWORD)
    columns = ["user_status", "password_enabled", "access_key_1_active"]
    assert list(map(report().get, columns)) == ["enabled", "true", "true"]
    assert "user/contractor" in compliance()
    page.goto(site.url("users/offboard", UserName="contractor"))
    press(page, "Off-board user")
    site.cluster.wait()

    shown = report()
    assert list(map(shown.get, columns)) == ["disabled", "false", "false"]
    expect(row(auditor, "contractor")).to_contain_text("Disabled")
    expect(row(auditor, "contractor").get_by_text("Inactive")).to_have_count(2)
    assert "user/contractor" not in compliance()
    iam.generate_credential_report()
    aws = table(iam.get_credential_report()["Content"].decode())
    [aws] = [it for it in aws if it["user"] == "contractor"]
    assert list(aws.items()) == list(shown.items())[:22]
    review = table(download(auditor, "Download access review"))
    own = [it for it in review if it["name"] == "contractor"]
    states = {(it["status"], it["active_keys"], it["access_status"]) for it in own}
    assert states == {("disabled", "0", "disabled")}
    press(auditor, "contractor", "link")
    press(auditor, "History", "link")
    wait_for_row(auditor, auditor.url, "Disable (off-board) the user")
    expect(row(auditor, "off-board").locator("summary b")).to_have_text("UpdateUser")
    inspect(auditor, "evidence/history")


def test_the_report_shows_locks_invitations_and_ends(site, auditor):
    for _ in range(10):
        Client(site.cluster).sign_in("dave", "wrong")
    call(site, "CreateSignInLink", user="carol")
    auditor.goto(site.url("report"))
    for user, state in [("dave", "Locked Until"), ("carol", "Invited Link"), ("bob", "grant ends")]:
        expect(row(auditor, user)).to_contain_text(state)
    inspect(auditor, "evidence/report")
    users = {it["user"]: it for it in table(download(auditor, "Download .csv"))}
    dave, carol = users["dave"], users["carol"]
    assert (dave["sign_in_status"], carol["sign_in_status"]) == ("locked", "invited")
    assert dave["locked_until"] < carol["link_expires"] != "N/A"
    assert carol["password_enabled"] == "false"


def test_histories_show_links_unlocks_requests_and_approvals(site, auditor, iam):
    key = new_user_key(site.cluster, "joiner")
    iam.attach_user_policy(UserName="joiner", PolicyArn=f"{MANAGED}AdministratorAccess")
    iam.create_login_profile(UserName="joiner", Password=PASSWORD)
    call(site, "UnlockUser", user="joiner")
    call(site, "CreateSignInLink", user="joiner")
    call(site, "GetSignInStatus", user="joiner")
    asked = call(site, "RequestAccess", key, group="on-call", duration_seconds=600, reason="Help")
    call(site, "ApproveAccessRequest", id=asked["request"]["id"])
    shared = {"RequestAccess", "ApproveAccessRequest"}
    own = shared | {"UnlockUser", "CreateSignInLink"}
    for path, name, expected in [("users", "joiner", own), ("groups", "on-call", shared)]:
        auditor.goto(site.url(path))
        press(auditor, name, "link")
        press(auditor, "History", "link")
        wait_for_row(auditor, auditor.url, "ApproveAccessRequest")
        names = set(row(auditor, "joiner").locator("summary b").all_inner_texts())
        assert names >= expected
        assert "GetSignInStatus" not in names


def test_an_auditor_hands_over_a_quarter(site, auditor, quarter):
    auditor.goto(site.url("audit"))
    fill_in(auditor, {"From (UTC)": QUARTER["from"], "To (UTC, inclusive)": QUARTER["to"]})
    press(auditor, "Search")
    expect(row(auditor, "CreateUser")).to_have_count(50)
    press(auditor, "Next page", "link")
    expect(row(auditor, "CreateUser")).to_have_count(10)
    inspect(auditor, "evidence/audit")
    # nginx sends one of these to each writer.
    for _ in WRITER_NUMBERS:
        *rows, last = table(download(auditor, "Download .csv"))
        assert [it["event_id"] for it in rows] == [it["eventID"] for it in quarter]
        assert [it["node"] for it in rows] == list("1234" * 15)
        assert rows[0]["user_agent"] == f"'{FORMULA}\r\n'=2"
        assert last["event_name"] == "DownloadComplete"
    fill_in(auditor, {"Resource name": "hire-6"})
    file = json.loads(download(auditor, "Download .json"))
    assert file["Records"][0]["additionalEventData"].pop("node") == 3
    assert file == {"Records": [quarter[6]], "Complete": True, "Gaps": []}
    wait_for_row(auditor, site.url("audit", show="all", EventName="DownloadEvents"), "hire-6")
    records = json.loads(download(auditor, "Download .json"))["Records"]
    [record] = [it for it in records if "hire-6" in str(it["requestParameters"])]
    assert (record["userIdentity"]["userName"], record["readOnly"]) == ("ida", True)


def test_a_bad_range_is_refused(client):
    for query, message in [
        ({"from": "2021-02-30"}, "YYYY-MM-DD"),
        ({"to": '2021-01-01"\r\nX: y'}, "YYYY-MM-DD"),
        ({"from": "2021-01-02", "to": "2021-01-01"}, "before the first day"),
        ({"from": "2021-01-02", "hours": "1"}, "not both"),
    ]:
        for path in ("audit", "audit/events.csv"):
            reply = client.copy(OTHER_WRITER).get(path, **query)
            assert (reply.status_code, message in alert(reply)) == (400, True)


def test_the_access_review_names_each_source(site, auditor, iam):
    name, reader = "=a,=1", f"{MANAGED}IAMReadOnlyAccess"
    iam.create_user(UserName=name, PermissionsBoundary=reader)
    iam.attach_user_policy(UserName=name, PolicyArn=reader)
    iam.put_user_policy(UserName=name, PolicyName="@own", PolicyDocument=policy(allow("s3:Get*")))
    subject = {"user": name, "member_of": "on-call"}
    call(site, "CreateGrant", subject=subject, duration_seconds=3600, reason=FORMULA)
    # The review then has several parts.
    iam.create_group(GroupName="wide")
    for n in range(16):
        iam.put_group_policy(
            GroupName="wide", PolicyName=f"p{n}", PolicyDocument=policy(allow("a:B"))
        )
        iam.create_user(UserName=f"member-{n}")
        iam.add_user_to_group(UserName=f"member-{n}", GroupName="wide")
    iam.create_user(UserName="idle")
    auditor.goto(site.url("report"))
    *rows, last = table(download(auditor, "Download access review"))
    assert last["name"] == "DownloadComplete"
    principals = iam.list_users()["Users"] + iam.list_roles()["Roles"]
    assert {it["arn"] for it in rows if it["type"] != "root"} == {it["Arn"] for it in principals}
    assert sum(it["group"] == "wide" for it in rows) == 256

    def sources(name):
        return {it["source"]: it for it in rows if it["name"] == name}

    own = sources(f"'{name}")
    assert own["attached"]["policy"] == own["boundary"]["policy"] == reader
    assert (own["inline"]["policy"], own["inline"]["access"]) == ("'@own", "Allow s3:Get* on *")
    assert own["attached"]["access_status"] == "permanent"
    grant = own["group"]
    assert (grant["group"], grant["access_status"]) == ("on-call", "expiring")
    assert grant["reason"] == f"'{FORMULA}"
    assert grant["ends"] > grant["created"]
    assert sources("idle")["none"]["last_used"] == ""
    assert sources("ida")["attached"]["last_used"] >= sources("ida")["attached"]["created"]
    assert "githubusercontent" in sources("deploy")["trust"]["access"]


def test_a_report_needs_the_permission_for_grants(site, iam):
    add_user(site.cluster, "partial")
    denial = policy(allow("writ:ListGrants") | {"Effect": "Deny"})
    iam.put_user_policy(UserName="partial", PolicyName="no", PolicyDocument=denial)
    client = signed_in(site.cluster, "partial")
    assert "writ:ListGrants" in alert(client.get("report/access.csv"))
    assert "Grants unknown" in find(client.get("report", q="bob"), "//tbody")


@pytest.mark.parametrize(("node", "lost"), [(1, "permission"), (OTHER_WRITER, "session")])
def test_a_revocation_ends_a_download(site, iam, busy_day, node, lost):
    client = new_auditor(site.cluster, lost).copy(node)
    reply = client.send("GET", "audit/events.json", params=BUSY_DAY, stream=True)
    if lost == "permission":
        iam.detach_user_policy(UserName=lost, PolicyArn=f"{MANAGED}WritAuditor")
    else:
        call(site, "DisableUser", user=lost)
    pieces = []
    with pytest.raises(requests.exceptions.ChunkedEncodingError):
        pieces.extend(reply.iter_content(None))
    file = json.loads(b"".join(pieces))
    assert len(file["Records"]) < busy_day
    assert not file["Complete"]
    reason, status = ("LookupEvents", 403) if lost == "permission" else ("session has ended", 303)
    assert reason in file["Gaps"][0]
    assert client.get("audit/events.json").status_code == status


def test_a_node_runs_four_downloads_and_frees_an_abandoned_one(client, busy_day):
    def start():
        return client.send("GET", "audit/events.json", params=BUSY_DAY, stream=True)

    replies = [start() for _ in range(5)]
    assert [it.status_code for it in replies] == [200] * 4 + [503]
    for reply in replies:
        reply.close()
    eventually(lambda: client.get("report/access.csv").ok, 30, "a free turn")


def test_a_cut_off_node_is_named_and_hides_no_other_node(site, client, quarter, busy_day):
    running = client.send("GET", "audit/events.json", params=BUSY_DAY, stream=True)
    cut(site.cluster, 2)
    try:
        file, reply = running.json(), client.get("audit/events.csv", **QUARTER)
    finally:
        heal(site.cluster)
    assert file["Records"][-1]["requestParameters"] == {"userName": "last"}
    assert (file["Complete"], file["Gaps"][0][:14]) == (False, "Node 2 was not")
    assert "INCOMPLETE" in reply.headers["Content-Disposition"]
    *rows, last = table(reply.text)
    assert [it["node"] for it in rows] == list("134" * 15)
    assert (last["event_name"], last["summary"][:14]) == ("DownloadIncomplete", "Node 2 was not")


def test_deleted_and_damaged_files_make_a_range_incomplete(site, client, quarter):
    def gaps(**query):
        file = client.get("audit/events.json", **query).json()
        assert file["Complete"] == (not file["Gaps"])
        return " ".join(file["Gaps"])

    days = range(1, KEEP_DAYS + 2)
    old = [plant(site.cluster, 3, [event(f"2019-01-{day:02}T00:00:00Z", "old")]) for day in days]
    eventually(lambda: not old[0].exists(), 30, "retention")
    assert "Retention at node 3 has deleted events up to 2019-01" in gaps(to="2019-12-31")
    assert gaps(**QUARTER) == ""
    old[-1].write_bytes(old[-1].read_bytes()[:-20])
    assert (
        gaps(**{"from": "2019-01-10", "to": "2019-01-10"}) == "Node 3 cannot read 1 of its files."
    )
