"""One person and one row get one verdict, for each token shape, column type and database."""

import json
import os
from collections import Counter
from random import Random

import boto3
import pytest
from botocore.credentials import Credentials
from sqlalchemy import select
from sqlalchemy.orm import Session
from starlette.responses import Response
from starlette.routing import Router
from starlette.testclient import TestClient
from support import typed_notes
from support.gateways import allow, deny, send, sign
from support.python_library import DATABASES, NOTE, ROLE, notes_node, open_engine
from support.typed_notes import COLUMNS, IDS, ROW_TESTS, Level, Note, Share

SEED = os.environ.get("WRIT_VERDICT_SEED", "1")
POLICIES = int(os.environ.get("WRIT_VERDICT_POLICIES", 2 * len(ROW_TESTS)))
READ = "docs:Read"


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        node.ada = node.add_user("ada", ["red", "blue"])["Arn"]
        node.sts = boto3.client("sts", "us-east-1", endpoint_url=node.url)
        yield node


@pytest.fixture(
    scope="module",
    # MariaDB stands for MySQL in `./test all`.
    params=[
        pytest.param(name, marks=pytest.mark.soak("WRIT_PROGRAMS")) if name == "mysql" else name
        for name in DATABASES
    ],
)
def db(request):
    with open_engine(request.param) as engine, Session(engine) as db:
        typed_notes.Base.metadata.create_all(engine)
        db.add_all([*typed_notes.rows(Random(SEED)), Share(grantee="group/hr")])
        db.commit()
        yield db


class Application:
    """Asks about the notes in each way that the library has."""

    def __init__(self, node, db):
        self.node, self.writ, self.db = node, node.writ, db
        self.rows = {row.id: row for row in db.scalars(select(Note))}
        related, asgi = node.library.sqlalchemy.Related, node.library.asgi
        where = {Share.level: Level.SECRET, Share.active: True}
        self.fields = COLUMNS | {
            "id": Note.id,
            "docs:readers": related(Note.shares, Share.grantee),
            "docs:editors": related(Note.shares, Share.grantee, where),
        }
        self.notes = self.declare(self.fields)
        routes = [asgi.Route("GET", "/notes/{id}", READ, self.notes)]
        self.http = TestClient(
            asgi.WritMiddleware(
                Router(default=Response()), client=node.async_writ, origin=node.url, routes=routes
            )
        )

    def declare(self, fields):
        return self.node.library.sqlalchemy.ModelResource(
            self.db.bind.dialect, NOTE, fields, absent=["docs:gone*"], load=lambda id: self.rows[id]
        )

    def allowed(self, notes, **subject):
        """Returns the rows on which a batch and a plan agree."""
        buttons = self.writ.allowed_actions(notes, [READ], self.rows.values(), **subject)
        allowed = {id for id, actions in zip(self.rows, buttons, strict=True) if actions}
        plan = self.writ.plan(**notes.plan(READ, **subject))
        assert plan.error is None
        assert set(self.db.scalars(select(Note.id).where(notes.filter(plan)))) == allowed
        return allowed

    def exchange(self, token):
        """Returns a request that the token's STS session signed."""
        key = self.node.sts.assume_role_with_web_identity(
            RoleArn=ROLE + "member", RoleSessionName="other", WebIdentityToken=token
        )["Credentials"]
        credentials = Credentials(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])
        headers = sign(credentials, self.node.port, "GET", "/", "docs")
        return {"method": "GET", "url": self.node.url + "/", "headers": headers}

    def assert_row(self, token, id, is_allowed):
        """Returns the gateway's status."""
        check = self.notes.check(READ, self.rows[id], bearer_token=token)
        assert self.writ.check(**check).allowed == is_allowed
        path, headers = f"/notes/{id}", {"Authorization": f"Bearer {token}"}
        assert self.http.get(path, headers=headers).status_code == (200 if is_allowed else 403)
        forwarded = {"Method": "GET", "Proto": "http", "Host": "docs.example", "Uri": path}
        headers |= {f"X-Forwarded-{name}": value for name, value in forwarded.items()}
        headers |= {"X-Writ-Gateway-Key": self.node.key, "X-Forwarded-For": "127.0.0.1"}
        status = send(self.node.port, "GET", "/v1/forward-auth/docs", headers).status
        assert status in ((200, 403) if is_allowed else (403,))
        return status


def test_every_way_agrees_and_an_unknown_fact_never_allows_more(node, db):
    application, counts, keys = Application(node, db), Counter(), list(ROW_TESTS)
    with application.http:
        for number in range(POLICIES):
            random = Random(f"{SEED} {db.bind.name} {number}")
            claim, claims = typed_notes.claims(random)
            statements = typed_notes.policy(random, keys[number % len(keys)], claim)
            try:
                counts += compare(application, random, statements, claim, claims)
            except Exception as error:
                error.add_note(f"seed {SEED}, policy {number}: {json.dumps([statements, claims])}")
                raise
    pairs = POLICIES * len(IDS)
    print(f"{pairs} verdicts agree on {db.bind.name}: {dict(counts)}")
    assert pairs / 4 < counts["allowed"] < pairs * 3 / 4
    assert min(counts["mixed"], counts["narrowed by a key"]) > POLICIES / 2
    assert counts["sessions"] > POLICIES / 4
    assert counts["gateway 200"] and counts["narrowed by a claim"]


def compare(application, random, statements, claim, claims):
    node, notes = application.node, application.notes
    kind, name, audience = random.choice([("user", "ada", "web"), ("role", "member", "member")])
    node.set_policy(kind, name, *statements)
    claims = {"sub": "ada", "aud": audience, **claims}
    token = node.issuer.token(**claims)
    allowed = application.allowed(notes, bearer_token=token)
    counts = Counter(allowed=len(allowed), mixed=int(0 < len(allowed) < len(IDS)))
    named = [id for id in IDS if str(id) in str(statements)]
    for id in named + random.sample(IDS, 3):
        counts[f"gateway {application.assert_row(token, id, id in allowed)}"] += 1
    if kind == "role":
        assert application.allowed(notes, request=application.exchange(token)) == allowed
        counts["sessions"] += 1
    else:
        assert application.allowed(notes, principal=node.ada) <= allowed

    for key in (key for key in ROW_TESTS if repr(key) in str(statements)):
        fields = {name: one for name, one in application.fields.items() if name != key}
        unknown = random.choice([[], [key]])
        fewer = application.allowed(
            application.declare(fields), bearer_token=token, unknown=unknown
        )
        assert fewer <= allowed, key
        counts["narrowed by a key"] += fewer < allowed
    token = node.issuer.token(**claims | typed_notes.withheld(claim.removesuffix("/role")))
    fewer = application.allowed(notes, bearer_token=token)
    assert fewer <= allowed
    counts["narrowed by a claim"] += fewer < allowed
    return counts


@pytest.mark.parametrize(
    ("name", "operator", "value", "is_denied"),
    [
        ("labels", "ForAnyValue:StringEquals", "hr", lambda it: "hr" in it),
        ("levels", "ForAnyValue:StringEquals", "secret", lambda it: Level.SECRET in it),
        ("level", "StringEquals", "secret", lambda it: it is Level.SECRET),
        ("tenant", "StringEquals", str(IDS[1]), lambda it: it == IDS[1]),
        ("country", "StringEquals", ["de", "deut"], lambda it: it in ("de", "deut")),
        ("due", "DateLessThan", "2030-01-02T00:00:00Z", lambda it: it.utctimetuple()[2] < 2),
        ("day", "DateEquals", "2030-01-02T00:00:00Z", lambda it: it.day == 2),
        ("day", "StringLike", "*-01-02", lambda it: it.day == 2),
        ("price", "StringEquals", "0.10", lambda it: str(it) == "0.10"),
        ("price", "NumericLessThan", "1", lambda it: it < 1),
        ("single", "NumericEquals", "0.1", lambda it: it == 0.1),
        ("double", "NumericGreaterThan", "0.3", lambda it: it > 0.3),
    ],
)
def test_columns_agrees_with_checks_of_the_attribute(node, db, name, operator, value, is_denied):
    key, ask = f"docs:{name}", {"principal": node.ada, "action": READ}
    denies = deny("*", Condition={operator: {key: value}}), deny("*", NOTE.format(id=IDS[0]))
    node.set_policy("user", "ada", allow("docs:*"), *denies)
    values = dict(db.execute(select(Note.id, COLUMNS[key])).all())
    expected = {id for id in IDS[1:] if values[id] is None or not is_denied(values[id])}
    assert 0 < len(expected) < len(IDS) - 1

    columns = node.library.sqlalchemy.Columns(db.bind.dialect, {"id": Note.id, **COLUMNS})
    where = columns.filter(node.writ.plan(**ask, resource=NOTE, **columns.fields))
    assert set(db.scalars(select(Note.id).where(where))) == expected
    assert set(db.scalars(select(Note.id).where(~where))) == set(IDS) - expected
    checks = [ask | {"resource": NOTE.format(id=id), "context": {key: values[id]}} for id in IDS]
    assert [one.allowed for one in node.writ.batch(checks)] == [id in expected for id in IDS]
