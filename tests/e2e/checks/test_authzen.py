"""The AuthZEN API, through an independent client (`decern`) and through plain HTTP."""

import decern
import pytest
import requests
from support.cluster import TOKEN_HEADER, token_of
from support.gateways import allow, deny, document, open_site

RECORD = "arn:aws:app:::record/"
ALICE = {"type": "user", "id": "alice"}
QUESTION = {"subject": ALICE, "action": {"name": "read"}, "resource": {"type": "record", "id": "1"}}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_site(tmp_path_factory.mktemp("site")) as site:
        conditions = {
            "Bool": {"action:soft": "true"},
            "StringEquals": {"resource:owner/name": "${aws:username}"},
            "NumericLessThan": {"context:risk": "5"},
            "IpAddress": {"aws:SourceIp": "192.0.2.0/24"},
        }
        site.alice = site.user(
            "alice",
            allow(["app:read", "app:write"], [RECORD + name for name in ("1", "2", "3", "x*")]),
            allow("app:delete", Condition=conditions),
            deny("app:*", RECORD + "2"),
        )
        site.user("bob", allow("app:read"))
        site.auditor = site.user("auditor", allow("writ:*"))
        yield site


def record(name, **more):
    return {"type": "record", "id": name, **more}


def decision(site, **changes):
    reply = site.post("/access/v1/evaluation", {**QUESTION, **changes})
    assert reply.status_code == 200, reply.text
    return reply.json()["decision"]


def search(site, kind, limit, **changes):
    found, page = [], {"limit": limit}
    while page.get("token") != "":
        body = {**QUESTION, **changes, "page": page}
        reply = site.post(f"/access/v1/search/{kind}", body, site.auditor).json()
        assert reply["page"]["count"] == len(reply["results"]) <= limit
        found += [result.get("id") or result["name"] for result in reply["results"]]
        page["token"] = reply["page"]["next_token"]
    return sorted(found)


def test_an_independent_client_gets_decisions_until_its_key_is_revoked(site):
    application = site.user("application", allow("writ:Check"))
    client = decern.Client(site.url, 60, token=application.api_key)
    assert client.evaluate(ALICE, "read", record("1")).allowed
    denied = client.evaluate(ALICE, "read", record("2"))
    assert (denied.allowed, denied.context["verdict"]) == (False, "explicit_deny")
    site.revoke(application)
    with pytest.raises(decern.DecernError, match="-> 401"):
        client.evaluate(ALICE, "read", record("1"))


def test_the_metadata_lists_working_endpoints_that_echo_the_request_id(site):
    metadata = requests.get(f"{site.url}/.well-known/authzen-configuration", timeout=60).json()
    assert metadata.pop("policy_decision_point") == site.url
    assert len(metadata) == 5
    for url in metadata.values():
        for caller, status in (site.auditor, 200), (site.alice, 403):
            reply = site.post(url.removeprefix(site.url), QUESTION, caller, {"X-Request-ID": "7"})
            assert (reply.status_code, reply.headers["X-Request-ID"]) == (status, "7")
        assert requests.post(url, json=QUESTION, timeout=60).status_code == 401


def test_subjects_resolve_in_the_callers_account_and_unknown_ones_are_denied(site):
    site.foreign_root()
    for kind, name, expected in [
        ("user", site.alice.arn, True),
        ("principal", site.alice.unique_id, True),
        ("user", site.alice.unique_id, False),
        ("user", "missing", False),
        ("role", "alice", False),
        ("robot", "\0 ü", False),
        ("principal", "arn:aws:iam::210987654321:root", False),
    ]:
        assert decision(site, subject={"type": kind, "id": name}, unknown_field=1) is expected, name


def test_an_id_that_looks_like_an_arn_keeps_its_type(site):
    root = site.alice.arn.replace("user/alice", "root")
    assert not decision(site, subject={"type": "user", "id": root})
    assert not decision(site, resource={"type": "invoice", "id": RECORD + "1"})


def test_properties_and_context_are_condition_keys(site):
    question = {
        "action": {"name": "delete", "properties": {"soft": True}},
        "resource": record("9", properties={"owner": {"name": "alice"}}),
        "context": {"risk": 1, "aws:SourceIp": "192.0.2.1"},
    }
    assert decision(site, **question)
    for change in {"action": {"name": "delete"}}, {"resource": record("9")}, {"context": {}}:
        assert not decision(site, **question | change)


def test_a_batch_applies_defaults_and_its_semantic(site):
    for semantic, names, expected in [
        ("execute_all", "123", [True, False, True]),
        ("execute_all", "1" * 1000, [True] * 1000),
        ("deny_on_first_deny", "123", [True, False]),
        ("permit_on_first_permit", "231", [False, True]),
    ]:
        items = [{"resource": record(name)} for name in names]
        body = {**QUESTION, "evaluations": items, "options": {"evaluations_semantic": semantic}}
        answers = site.post("/access/v1/evaluations", body).json()["evaluations"]
        assert [answer["decision"] for answer in answers] == expected
    assert site.post("/access/v1/evaluations", QUESTION).json()["decision"] is True


@pytest.mark.parametrize("limit", [1, 100])
def test_searches_list_only_allowed_results(site, limit):
    assert search(site, "subject", limit, subject={"type": "user"}) == ["alice", "bob"]
    principals = search(site, "subject", limit, subject={"type": "principal"})
    assert [arn.split(":")[5] for arn in principals] == ["root", "user/alice", "user/bob"]
    assert search(site, "resource", limit, resource={"type": "record"}) == ["1", "3"]
    assert search(site, "action", limit, action=None) == ["read", "write"]
    assert search(site, "action", limit, subject={"type": "user", "id": "missing"}) == []


def test_a_search_continues_past_one_page_of_candidates(site):
    names = [f"n{number:03}" for number in range(205)]
    site.role("many", allow("app:read", [RECORD + name for name in names]))
    assert search(site, "resource", 1000, subject={"type": "role", "id": "many"}) == names


@pytest.mark.parametrize("kind", ["subject", "resource", "action"])
def test_a_search_needs_its_own_permission_and_its_own_page_token(site, kind):
    path = f"/access/v1/search/{kind}"
    assert site.post(path, QUESTION).status_code == 403
    page = site.post(path, {**QUESTION, "page": {"limit": 1}}, site.auditor).json()["page"]
    changed = {**QUESTION, "context": {"a": 1}, "page": {"token": page["next_token"]}}
    assert site.post(path, changed, site.auditor).json() == "`page.token` is not from this search"


def test_a_consistency_token_covers_a_new_policy(site):
    written = site.writer.iam().put_user_policy(
        UserName="alice", PolicyName="new", PolicyDocument=document(allow("app:share"))
    )
    path, body = "/access/v1/evaluation", {**QUESTION, "action": {"name": "share"}}
    assert site.post(path, body, headers={TOKEN_HEADER: token_of(written)}).json()["decision"]
    assert site.post(path, body, headers={TOKEN_HEADER: "wrong"}).status_code == 400


def test_a_subject_is_found_as_an_identity_and_under_any_path(site):
    site.user("clerk", allow("app:read"))
    site.iam.update_user(UserName="clerk", NewPath="/staff/")
    for kind, name in ("identity", "alice"), ("user", "clerk"), ("identity", "staff/clerk"):
        assert decision(site, subject={"type": kind, "id": name})
    for kind, name in ("robot", "alice"), ("user", "nobody"), ("user", "other/clerk"):
        reply = site.post(
            "/access/v1/evaluation", QUESTION | {"subject": {"type": kind, "id": name}}
        )
        assert not reply.json()["decision"]
        assert "no subject of this account" in reply.json()["context"]["error"]["message"]


def test_a_value_that_no_condition_can_represent_is_unknown(site):
    def tested(name, key, effect):
        condition = {"Condition": {"ForAnyValue:StringEquals": {key: "sales"}}}
        statements = [effect("app:read", **condition), *([allow("app:read")] * (effect is deny))]
        site.user(name, *statements)
        return {"type": "user", "id": name}

    denied = tested("denied", "resource:shares", deny)
    denied_below = tested("denied-below", "resource:shares/team", deny)
    granted, beside = (
        tested("granted", "resource:shares", allow),
        tested("beside", "resource:shares2", allow),
    )
    for value in [{"team": "sales"}], "x" * 3000, ["sales"] * 201, ["sales", None]:
        resource = record("1", properties={"shares": value, "shares2": "sales"})
        subjects = ALICE, beside, denied, denied_below, granted
        verdicts = [decision(site, subject=subject, resource=resource) for subject in subjects]
        assert verdicts == [True, True, False, False, False], value
    twice = record("1", properties={"shares": "sales", "SHARES": "other"})
    assert not any(decision(site, subject=it, resource=twice) for it in (denied, granted))
    deep = "sales"
    for _ in range(20):
        deep = {"a": deep}
    assert decision(site, context=deep)
    assert not decision(
        site, subject=tested("deep", "context:" + "/".join("a" * 20), deny), context=deep
    )


def test_an_invalid_item_of_a_batch_is_denied_by_itself(site):
    items = [{"resource": record("1")}, {}, {"resource": record("2")}, {"resource": record("3")}]
    reply = site.post("/access/v1/evaluations", QUESTION | {"resource": None, "evaluations": items})
    answers = reply.json()["evaluations"]
    assert [answer["decision"] for answer in answers] == [True, False, False, True]
    error = {"status": 400, "message": "`evaluations[1].resource.type` is missing"}
    assert answers[1]["context"]["error"] == error


def test_a_body_of_another_media_type_is_refused(site):
    def status(media_type):
        headers = {"Content-Type": media_type}
        return site.post("/access/v1/evaluation", QUESTION, headers=headers).status_code

    assert [status("text/plain"), status("Application/JSON; charset=utf-8")] == [400, 200]


def test_a_search_says_whether_a_pattern_may_allow_more(site):
    def is_complete(kind, **changes):
        reply = site.post(f"/access/v1/search/{kind}", QUESTION | changes, site.auditor).json()
        assert reply["context"]["complete"] or "/v1/plan" in reply["context"]["reason"]
        return reply["context"]["complete"]

    listed = {
        "type": "user",
        "id": site.user(
            "listed", allow("app:read", RECORD + "1"), allow("s3:*", "arn:aws:s3:::*")
        ).name,
    }
    assert all(is_complete(kind, subject=listed) for kind in ("resource", "action", "subject"))
    assert not is_complete("resource")
    for name, statement in [
        ("wild", allow("app:*", RECORD + "?")),
        ("short", allow("*", "arn:aws:app")),
        ("inverse", {"Effect": "Allow", "NotAction": "app:write", "NotResource": RECORD + "2"}),
    ]:
        subject = {"type": "user", "id": site.user(name, statement).name}
        assert not any(is_complete(kind, subject=subject) for kind in ("resource", "action")), name


def test_bad_input_gets_an_error_that_names_the_field_and_the_limit(site):
    for change, message in [
        (b"{", "`body` is not valid JSON"),
        (b"[]", "`body` must be an object"),
        (b"[" * 100_000, "`body` is over its limit of 127 levels"),
        ({"subject": "alice"}, "`subject` must be an object"),
        ({"subject": {"id": "alice"}}, "`subject.type` is missing"),
        ({"action": {"name": 1}}, "`action.name` must be a string"),
        ({"resource": record("x" * 2049)}, "`resource.id` is over its limit of 2048 bytes"),
        ({"context": {"a": [1] * 200, "b": 1}}, "`context` is over its limit of 200 values"),
        ({"evaluations": [{}] * 1001}, "`evaluations` is over its limit of 1000 items"),
        ({"evaluations": [{}] * 1000, "context": {"a": "x" * 2048}}, "limit of 1048576 bytes"),
        ({"options": {"evaluations_semantic": "x"}}, "`options.evaluations_semantic` must be"),
    ]:
        body = change if isinstance(change, bytes) else {**QUESTION, **change}
        reply = site.post("/access/v1/evaluations", body)
        assert (reply.status_code, message in reply.json()) == (400, True), reply.text
    oversized = site.post("/access/v1/evaluation", b" " * (2**20 + 1))
    assert (oversized.status_code, "1048576" in oversized.text) == (413, True), oversized.text


def test_a_stale_or_unreachable_writ_gives_no_decision(site):
    client = decern.Client(site.url, 60, token=site.gateway.api_key)
    site.make_stale()
    with pytest.raises(decern.DecernError, match="-> 503"):
        client.evaluate(ALICE, "read", record("1"))
    for path in ["evaluations", "search/subject", "search/resource", "search/action"]:
        assert site.post(f"/access/v1/{path}", QUESTION, site.auditor).status_code == 503
    site.replica.kill()
    with pytest.raises(decern.DecernError, match="refused"):
        client.evaluate(ALICE, "read", record("1"))
