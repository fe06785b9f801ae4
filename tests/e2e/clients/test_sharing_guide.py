"""Follows the manual's pages on resources and sharing, with 600 notes of which 500 are shared."""

import contextlib
import sqlite3
from datetime import datetime
from uuid import UUID

import pytest
from sqlalchemy import select
from sqlalchemy.orm import Session, selectinload
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.testclient import TestClient
from support.gateways import allow, deny
from support.python_library import notes_node, open_engine
from support.sharing_guide import TEXT, application, block, statement

ALL, SHARED = set(range(600)), set(range(500))
FOREIGN, SECRET, PUBLIC, EXPIRED, CROWDED = 1, 2, 3, 4, 599
DENY_SECRET = deny("docs:Read", Condition={"Bool": {"aws:ResourceTag/secret": "true"}})


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        yield node


@pytest.fixture(scope="module")
def names(node):
    user = node.add_user("ada", ["sales", "staff"], tenant="acme", limit="100")["UserId"]
    group = node.iam.get_group(GroupName="staff")["Group"]["GroupId"]
    grantees = {n: ["group/sales" if n % 2 else "user/ada"] for n in SHARED}
    grantees |= {500: [f"user/{user}"], 501: [f"group/{group}"], 502: ["team/red"]}
    grantees[CROWDED] = [*(f"user/{n}" for n in range(499)), "group/staff"]
    with open_engine("sqlite") as engine, Session(engine) as db:
        names = application(node, engine)
        db.add_all(
            names["Note"](
                id=UUID(int=n),
                tenant="other" if n == FOREIGN else "acme",
                secret=n == SECRET,
                public=n in (SECRET, PUBLIC),
                amount=n,
                expires_at={EXPIRED: datetime(2020, 1, 1), 5: datetime(2999, 1, 1)}.get(n),
                shares=[
                    names["Share"](grantee=one, level="read" if n else "edit")
                    for one in grantees.get(n, [])
                ],
            )
            for n in ALL
        )
        db.commit()
        yield names | {"db": db, "token": node.issuer.token(sub="ada", groups=["blue", "red"])}


@pytest.fixture
def allowed(node, names):
    """Returns the notes on which checks and the plan agree."""

    def allowed(*statements, action="docs:Read", user="ada"):
        node.set_policy("user", user, *statements)
        db, note, notes = names["db"], names["Note"], names["notes"]
        subject = {"bearer_token": node.issuer.token(sub=user, groups=["blue", "red"])}
        rows = db.scalars(select(note).options(selectinload(note.shares))).all()
        buttons = node.writ.allowed_actions(notes, ["docs:Other", action], rows, **subject)
        where = notes.filter(node.writ.plan(**notes.plan(action, **subject)))
        listed = set(db.scalars(select(note.id).where(where)))
        assert listed == {row.id for row, own in zip(rows, buttons, strict=True) if action in own}
        return {id.int for id in listed}

    return allowed


def test_shares_reach_users_and_groups_within_their_tenant(node, allowed):
    assert allowed(statement("Shares"), statement("Tenants")) == SHARED - {FOREIGN} | {CROWDED}
    node.add_user("untagged", [])
    assert allowed(allow("*"), statement("Tenants"), user="untagged") == set()


def test_shares_can_name_unique_ids_and_the_groups_of_a_token(allowed):
    values = [
        "user/${aws:userid}",
        "group/${writ:PrincipalGroupIds}",
        "team/${login.example.com:groups}",
    ]
    assert all(value in TEXT for value in values)
    condition = {"ForAnyValue:StringEquals": {"docs:Readers": values}}
    assert allowed(allow("*", Condition=condition)) == {500, 501, 502}


def test_a_row_expires_and_a_tag_limits_the_amount(node, allowed):
    assert allowed(allow("*"), statement("Until a row expires")) == ALL - {EXPIRED}
    limit = statement("Up to a user's limit")
    assert allowed(limit, action="docs:Approve") == set(range(101))
    node.add_user("junior", [], limit="10")
    assert allowed(limit, action="docs:Approve", user="junior") == set()


def test_the_lists_and_the_buttons(node, names):
    edits = allow("docs:Edit", Condition={"ForAnyValue:StringEquals": {"docs:Editors": "user/ada"}})
    node.set_policy("user", "ada", statement("Shares"), DENY_SECRET, edits)
    for title in "Shared with me", "Checks, buttons and lists":
        exec(block(title), names)
        assert {row.id.int for row in names["page"]} == set(range(51)) - {SECRET}
    assert names["decision"] and names["buttons"] == [{"docs:Edit"}] + [set()] * 49

    for more, count in ([], 501), ([DENY_SECRET], 0):
        node.set_policy("user", "ada", statement("Shares"), *more)
        exec(block("Without SQLAlchemy"), names)
        query = f"SELECT COUNT(*) FROM notes WHERE {names['plan'].sql}", names["plan"].parameters
        assert names["db"].connection().exec_driver_sql(*query).scalar() == count


def client(names):
    """Outside a `with` block, each request has an event loop of its own."""

    def show(request):
        return JSONResponse([request.scope["writ"].principal, request.scope["writ"].row.amount])

    app = Starlette()
    app.add_route("/notes/{id}", show)
    app.add_route("/notes", lambda request: JSONResponse(request.scope["writ"].claims))
    exec(block("Routes"), names | {"app": app})

    def get(n=None, **headers):
        return TestClient(app).get(
            "/notes" if n is None else f"/notes/{UUID(int=n)}", headers=headers
        )

    return get


def test_a_route_serves_cookies_and_visitors(node, names):
    node.set_policy("user", "ada", statement("Shares"), DENY_SECRET)
    node.set_policy("role", "visitor", statement("A public link"))
    get = client(names)
    assert get(PUBLIC).json() == ["anonymous", PUBLIC]
    for headers, statuses in [
        ({}, [401, 200, 401, 401]),
        ({"cookie": f"token={names['token']}"}, [200, 200, 404, 404]),
        ({"cookie": f"token={node.issuer.token(sub='nobody')}"}, [403] * 4),
        ({"cookie": "token=bad"}, [401] * 4),
        ({"authorization": "Basic bad"}, [401] * 4),
    ]:
        assert [get(n, **headers).status_code for n in (0, PUBLIC, SECRET, 600)] == statuses


def test_the_fake_client_serves_the_middleware(names):
    exec(block("Test your application"), names)
    get = client(names | {"async_writ": names["fake"]})
    assert get(SECRET, authorization="Bearer ada").json() == ["ada", SECRET]
    assert names["fake"].requests[0]["context"]["aws:ResourceTag/secret"] is True
    names["fake"].allows = lambda check: False
    assert get(SECRET, authorization="Bearer ada").json() == {"error": "not found"}


def test_a_list_needs_only_a_valid_caller_and_gets_its_claims(node, names):
    get, token = client(names), node.issuer.token(sub="auth0|bob", aud="member")
    assert get(cookie=f"token={token}").json()["sub"] == "auth0|bob"
    refused = get()
    assert (refused.status_code, refused.headers["WWW-Authenticate"]) == (401, "Bearer")
    assert refused.json() == {"error": "the request has no credential"}


def test_a_share_expires(names, allowed):
    db = names["db"]
    for n, year in (10, 2020), (11, 2999):
        db.get(names["Note"], UUID(int=n)).shares[0].expires_at = datetime(year, 1, 1)
    db.flush()
    assert allowed(statement("Shares")) == SHARED - {10} | {CROWDED}
    db.rollback()


def test_a_note_is_created_and_stays_in_its_tenant(node, names):
    node.set_policy("user", "ada", allow("docs:*"), statement("Tenants"))
    db, own = names["db"], dict(names)
    with pytest.raises(PermissionError):
        exec(block("Create and update"), own | {"tenant": "other"})
    own["tenant"] = "acme"
    exec(block("Create and update") + block("Update a row"), own)
    for note, tenant in (own["note"], "other"), (db.get(names["Note"], UUID(int=FOREIGN)), "acme"):
        with pytest.raises(PermissionError):
            exec(block("Update a row"), own | {"note": note, "tenant": tenant})
        assert note.tenant != tenant
    db.delete(own["note"])
    db.commit()


def test_a_write_without_sqlalchemy_is_committed_or_rolled_back(node, names):
    node.set_policy("user", "ada", statement("Shares") | {"Action": "docs:*"})
    id, shares = UUID(int=1).hex, [("user/ada",), ("user/bob",)]
    with contextlib.closing(sqlite3.connect(":memory:")) as connection:
        connection.execute("CREATE TABLE shares (note_id, grantee)")
        connection.executemany(f"INSERT INTO shares VALUES ('{id}', ?)", shares)
        connection.commit()
        for grantee, left in ("user/ada", shares), ("user/bob", shares[:1]):
            own = names | {"connection": connection, "id": id, "grantee": grantee}
            exec(block("Without SQLAlchemy") + block("Writes without SQLAlchemy"), own)
            assert not connection.in_transaction
            assert connection.execute("SELECT grantee FROM shares").fetchall() == left
