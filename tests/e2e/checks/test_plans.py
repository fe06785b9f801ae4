"""On real databases, a row passes a plan's SQL exactly when a batch check allows it.

`WRIT_PLAN_PAIRS` sets the number of pairs of a principal and a row, and `WRIT_PLAN_SEED` the seed.
"""

import itertools
import json
import os
import re
from collections import Counter
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase

import pytest
import requests
from support import cuts, databases, plans
from support.calls import MEMBER
from support.check_clients import make_api_key, make_user, policy, signed
from support.clients import Json
from support.cluster import Cluster, Credentials
from support.databases import Database
from support.plans import Generator

PAIRS = int(os.environ.get("WRIT_PLAN_PAIRS", "6000"))
SEED = int(os.environ.get("WRIT_PLAN_SEED", "1"))
ROWS = 100
USERS_PER_TABLE = 100
REPLICA = 4


@pytest.fixture(scope="module")
def site(cluster):
    key, _ = make_api_key(cluster.iam(1, prefix="~all"), "application")
    with requests.Session() as http, databases.all_three() as three:
        yield Site(cluster, http, key, three)


@dataclass
class Site:
    cluster: Cluster
    http: requests.Session
    key: str
    databases: list[Database]
    rows: list[Json] = field(default_factory=list)

    def post(self, path: str, body: Json) -> Json:
        url, headers = (
            self.cluster.endpoint(REPLICA) + path,
            {"Authorization": f"Bearer {self.key}"},
        )
        reply = self.http.post(url, json=body, headers=headers, timeout=60)
        assert reply.ok, (reply.text, body)
        return reply.json()

    def fill(self, generator: Generator) -> None:
        self.rows = [generator.row() for _ in range(ROWS)]
        for database in self.databases:
            plans.create_table(database, self.rows)

    def compare(self, subject: Json, template: str) -> int:
        """Returns the number of rows that the checks and all databases allow."""
        checks = [subject | plans.check_fields(template, row) for row in self.rows]
        results = self.post("/v1/check/batch", {"checks": checks})["results"]
        assert not any("error" in result for result in results), results[0]
        allowed = {at for at, result in enumerate(results) if result["allowed"]}
        for database in self.databases:
            request = subject | plans.plan_fields(template) | {"dialect": database.dialect}
            plan = self.post("/v1/plan", request)
            sql, parameters = plan["sql"], plan["parameters"]
            assert re.findall(r"\$\d*|[?%:]", sql) == database.placeholders(len(parameters))
            passed = database.query(f"SELECT id FROM t WHERE {sql}", parameters)
            failed = database.prepared(f"SELECT id FROM t WHERE NOT {sql}", parameters)
            wrong = allowed ^ {at for (at,) in passed}
            wrong |= allowed ^ set(range(ROWS)) - {at for (at,) in failed}
            details = [(self.rows[at], at in allowed) for at in sorted(wrong)[:3]]
            assert not wrong, json.dumps([database.dialect, template, details, plan])
        return len(allowed)

    def compare_all(self, generator: Generator, subjects: list[Json]) -> None:
        counts = [self.compare(subject, generator.choice(plans.TEMPLATES)) for subject in subjects]
        assert any(0 < count < ROWS for count in counts), counts


def add_user(iam, generator: Generator, name: str) -> Json:
    fields = {"Tags": [{"Key": "team", "Value": generator.choice(["a", "A", "é", "a "])}]}
    if generator.one_in(6):
        made = iam.create_policy(PolicyName=name, PolicyDocument=generator.policy())
        fields["PermissionsBoundary"] = made["Policy"]["Arn"]
    arn = iam.create_user(UserName=name, **fields)["User"]["Arn"]
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=generator.policy())
    return {"principal": arn}


def add_conflicts(cluster: Cluster, generator: Generator, names: list[str]) -> None:
    """Gives each user conflicting documents, a conflicting tag or an uncertain attachment."""
    here, there = cluster.iam(1), cluster.iam(2)
    attachments = {}
    for name in names[2::3]:
        made = here.create_policy(PolicyName=f"{name}-extra", PolicyDocument=generator.policy())
        attachments[name] = {"UserName": name, "PolicyArn": made["Policy"]["Arn"]}
        here.attach_user_policy(**attachments[name])
    cluster.wait()
    cuts.cut(cluster, 2)
    for iam, team in (here, "a"), (there, "b"):
        for name in names[0::3]:
            iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=generator.policy())
        for name in names[1::3]:
            iam.tag_user(UserName=name, Tags=[{"Key": "team", "Value": team + "b"}])
    for attachment in attachments.values():
        here.detach_user_policy(**attachment)
        there.detach_user_policy(**attachment)
        there.attach_user_policy(**attachment)
    cuts.heal(cluster)
    listed = cluster.writ("conflicts", "list").stdout
    assert all(name in listed for name in names[:3]), listed


def test_plans_agree_with_batch_checks(site):
    generator, iam, kinds = Generator(SEED), site.cluster.iam(1), Counter()
    all_names = (f"user{number:05}" for number in range(-(-PAIRS // ROWS)))
    while names := list(itertools.islice(all_names, USERS_PER_TABLE)):
        site.fill(generator)
        subjects = [add_user(iam, generator, name) for name in names]
        add_conflicts(site.cluster, generator, names[::3])
        for subject in subjects:
            count = site.compare(subject, generator.choice(plans.TEMPLATES))
            kinds.update(pairs=ROWS, allowed=count, mixed=ROWS * (0 < count < ROWS))
    print("{pairs} pairs agree on 3 databases: {allowed} allowed".format_map(kinds))
    assert kinds["mixed"] > kinds["pairs"] / 3, kinds


def test_plans_agree_for_signed_requests_with_session_policies(site):
    generator, iam = Generator(SEED), site.cluster.iam(1, prefix="~all")
    site.fill(generator)
    principal = {"AWS": site.cluster.account_id}
    trust = {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}}
    role = iam.create_role(RoleName="clerk", AssumeRolePolicyDocument=json.dumps(trust))["Role"]
    own = policy({"Action": "*", "Condition": {"StringNotLike": {"shop:Owner": "a*"}}})
    iam.put_role_policy(RoleName="clerk", PolicyName="own", PolicyDocument=own)
    _, key = make_user(iam, "assumer", {"Action": "sts:AssumeRole"})
    sts = site.cluster.sts(1, key.access_key_id, key.secret_access_key, prefix="~all")
    subjects = [{"principal": role["Arn"]}]
    for _ in range(6):
        made = sts.assume_role(RoleArn=role["Arn"], RoleSessionName="s1", Policy=generator.policy())
        subjects.append({"request": signed(Credentials.of(made["Credentials"]))})
    site.compare_all(generator, subjects)


def test_the_largest_plans_run_on_every_database(site):
    iam = site.cluster.iam(1)
    site.fill(Generator(SEED))
    arn, _ = make_user(iam, "large")
    for number in range(10):
        values = [f"{number}{at}*" for at in range(480)] + ["a*"]
        document = policy({"Action": "*", "Condition": {"StringLike": {"shop:Owner": values}}})
        made = iam.create_policy(PolicyName=f"large{number}", PolicyDocument=document)
        iam.attach_user_policy(UserName="large", PolicyArn=made["Policy"]["Arn"])
    site.cluster.wait()
    assert 0 < site.compare({"principal": arn}, "o/{a}") < ROWS


@pytest.mark.parametrize(
    ("name", "operator", "key", "value"),
    [
        ("equal", "StringEquals", "shop:Name", "n7-"),
        ("accented", "StringEquals", "shop:Name", "é7"),
        ("prefix", "StringLike", "shop:Name", "n777*"),
        ("number", "NumericLessThan", "shop:Size", "3"),
    ],
)
def test_an_index_serves_the_filter(site, name, operator, key, value):
    statement = {"Action": "*", "Condition": {operator: {key: value}}}
    arn, _ = make_user(site.cluster.iam(1, prefix="~all"), name, statement)
    columns = {"shop:Name": "name", "shop:Size": "size"}
    request = {"principal": arn, "action": "shop:Get", "resource": "*", "columns": columns}
    request["types"] = {"size": "integer"}
    for database in site.databases:
        database.query("DROP TABLE IF EXISTS big")
        database.query("CREATE TABLE big (name VARCHAR(40), size BIGINT, rest TEXT)")
        names = [f"n{at}-" for at in range(2000)] + ["n777\U0001f600", "n777\t", "é7", "É7"]
        database.insert("big", [(one, at, "x" * 100) for at, one in enumerate(names)])
        is_postgres = database.dialect == "postgres"
        class_of = "text_pattern_ops" if is_postgres and name == "prefix" else ""
        database.query(f"CREATE INDEX by_name ON big (name {class_of})")
        database.query("CREATE INDEX by_size ON big (size)")
        database.query("ANALYZE TABLE big" if database.dialect == "mysql" else "ANALYZE big")
        plan = site.post("/v1/plan", request | {"dialect": database.dialect})
        query, parameters = f"SELECT * FROM big WHERE {plan['sql']}", plan["parameters"]
        explain = "EXPLAIN QUERY PLAN" if database.dialect == "sqlite" else "EXPLAIN"
        steps = str(database.query(f"{explain} {query}", parameters))
        assert re.search(r"Index Cond|SEARCH big|'(range|ref)'", steps), (database.dialect, steps)
        expected = {"prefix": 3, "number": 3}.get(name, 1)
        assert len(database.query(query, parameters)) == expected, database.dialect


def test_an_index_of_mariadb_loses_no_row_under_any_collation(site):
    starts = ["n7", "xc", "xch", "aa", "a b", "n/", "né"]
    ends = ["", " ", "\t", "\0", "h", "a", "\u0301", "\ufffd", "\uffff", "\U0001f600"]
    rows = [(start + end, "") for start in starts for end in ends]
    rows += [(f"z{at}", "") for at in range(500)]
    iam, cases = site.cluster.iam(1), []
    for number, pattern in enumerate([*(start + "*" for start in starts), "né", "n7 "]):
        statement = {"Action": "*", "Resource": plans.PREFIX + pattern}
        cases.append((make_user(iam, f"collated{number}", statement)[0], pattern))
    site.cluster.wait()
    request = {"action": "shop:Get", "resource": plans.PREFIX + "{n}", "columns": {"n": "n"}}
    [database] = [one for one in site.databases if one.dialect == "mysql"]
    collations = "general_ci bin nopad_bin unicode_ci uca1400_ai_ci czech_ci danish_ci"
    for collation in [*(f"utf8mb4_{name}" for name in collations.split()), "utf16_bin"]:
        column = f"n VARCHAR(40) COLLATE {collation}"
        database.query(f"CREATE OR REPLACE TABLE names ({column}, rest TEXT, INDEX by_n (n))")
        database.insert("names", rows)
        for arn, pattern in cases:
            plan = site.post("/v1/plan", request | {"principal": arn, "dialect": "mysql"})
            query = f"SELECT * FROM names FORCE INDEX (by_n) WHERE {plan['sql']}"
            expected = {row for row in rows if fnmatchcase(row[0], pattern)}
            assert set(database.query(query, plan["parameters"])) == expected, (collation, pattern)


def test_plans_agree_under_service_control_policies(site):
    generator, cluster = Generator(SEED), site.cluster
    site.fill(generator)
    printed = cluster.writ("account", "create", MEMBER, "--endpoint", cluster.grpc(1)).stdout
    root = dict(line.split("=", 1) for line in printed.split())
    iam = cluster.iam(1, root["AWS_ACCESS_KEY_ID"], root["AWS_SECRET_ACCESS_KEY"], prefix="~all")
    subjects = [add_user(iam, generator, f"member{number}") for number in range(5)]
    subjects.append({"principal": f"arn:aws:iam::{MEMBER}:root"})
    condition = {"StringLike": {"aws:ResourceTag/team": "a*"}}
    deny = policy({"Effect": "Deny", "Action": "shop:*", "Condition": condition})
    organizations = cluster.organizations(1)
    made = organizations.create_policy(
        Name="teams", Description="", Content=deny, Type="SERVICE_CONTROL_POLICY"
    )
    organizations.attach_policy(PolicyId=made["Policy"]["PolicySummary"]["Id"], TargetId=MEMBER)
    key, _ = make_api_key(iam, "application")
    cluster.wait()
    member = replace(site, key=key)
    member.compare_all(generator, subjects)
    assert 0 < member.compare(subjects[-1], "o/{a}") < ROWS
