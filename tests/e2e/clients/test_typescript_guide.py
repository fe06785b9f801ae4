"""Compiles the recipes in the TypeScript library's README, and runs them on PostgreSQL."""

import re
import subprocess
from urllib.parse import urlencode

import pytest
import requests
from support import databases, programs
from support.cluster import ROOT, free_base_port
from support.gateways import allow, deny
from support.python_library import HOST, notes_node

PACKAGE = ROOT / "clients/typescript"
RECIPES = re.findall(
    r"## Declare a resource(.*)## Guard a WebSocket", (PACKAGE / "README.md").read_text(), re.DOTALL
)[0]
TABLES = """
CREATE TABLE folders (id integer PRIMARY KEY, org text);
CREATE TABLE members (folder_id integer, member text, expires_at timestamptz);
CREATE TABLE notes (id serial PRIMARY KEY, owner text, secret boolean, folder_id integer);
INSERT INTO folders VALUES (1, 'acme'), (2, 'acme'), (3, 'acme'), (4, 'globex');
INSERT INTO members VALUES (1, 'auth0|ada', NULL), (2, 'auth0|ada', '2999-01-01'),
  (3, 'auth0|ada', '2020-01-01'), (4, 'auth0|ada', NULL);
INSERT INTO notes VALUES (101, 'bob', false, 1), (102, 'bob', false, 2), (103, 'bob', false, 3),
  (104, 'bob', false, 4);
CREATE TABLE bills (id serial, price numeric(10, 2), level varchar(6), due timestamp);
"""
# The parts that the README leaves to its reader.
BEFORE = """
import { createRequire } from "node:module";
import express from "express";
import { Client } from "writ-client";
import { writMiddleware } from "writ-client/express";

const { Pool } = createRequire(import.meta.url)("pg");
type Queries = { query(sql: string, values?: unknown[]): Promise<{ rows: any[] }> };
const db: Queries & { connect(): Promise<Queries & { release(): void }> } = new Pool();
const endpoints = [process.env.NODE!];
const writ = new Client({ endpoints, apiKey: process.env.KEY!, timeoutMs: 60_000 });
"""
AFTER = """
const bills = new Resource({
  arn: "arn:aws:docs:::bill/{id}",
  variables: { id: { type: "integer", column: "id" } },
  attributes: {
    "docs:Price": { type: "number", column: "price" },
    "docs:Level": { type: "text", column: "level" },
    "docs:Due": { type: "time", column: "due" },
  },
});
const app = express();
app.post("/bills", async ({ headers, query }, response) => {
  const caller = { subject: { bearer_token: headers.authorization!.slice("Bearer ".length) } };
  const insert = "INSERT INTO bills (price, level, due) VALUES ($1, $2, $3) RETURNING *";
  await transaction((connection) => bills.checkCreate(writ, caller, "docs:Bill", {
    write: () => connection.query(insert, [query.price, query.level, query.due]),
    read: ({ rows }) => rows[0],
    rollback: () => connection.query("ROLLBACK"),
  }));
  response.json((await db.query("SELECT price FROM bills")).rows);
});
app.post("/predicted", async (_, response) => {
  const [caller, row] = [{ subject: { principal: "ada" } }, { id: 1 } as any];
  const created = bills.checkCreate(writ, caller, "docs:Bill", row);
  const updated = bills.checkUpdate(writ, caller, "docs:Bill", row, { ...row });
  response.json(await Promise.all([created, updated].map((one) => one.catch(String))));
});
app.use(writMiddleware({ client: writ, origin: "http://127.0.0.1", routes, refuse }));
app.get("/notes", async (request, response) => response.json(await firstPage(request.writ!)));
app.get("/notes/:id", (request, response) => response.json(request.writ!.row));
app.post("/notes", async ({ writ, query }, response) => {
  response.json(await create(writ!, Number(query.folder)));
});
app.patch("/notes/:id", async ({ writ, query }, response) => {
  response.json(await move(writ!, (writ!.row as Note).id, Number(query.folder)));
});
app.listen(Number(process.env.PORT), "127.0.0.1");
"""


def blocks(language):
    return "".join(re.findall(rf"```{language}\n(.*?)```", RECIPES, re.DOTALL))


@pytest.fixture(scope="module")
def node(tmp_path_factory, installed):
    with notes_node(tmp_path_factory.mktemp("node"), installed("python")) as node:
        members = {"ForAnyValue:StringEquals": {"docs:Members": f"${{{HOST}:sub}}"}}
        foreign = {"StringNotEquals": {"docs:Org": f"${{{HOST}:org}}"}}
        statements = allow("docs:*", Condition=members), deny("docs:*", Condition=foreign)
        node.set_policy("role", "member", *statements)
        limits = [
            {"NumericGreaterThanEquals": {"docs:Price": "100"}},
            {"StringEquals": {"docs:Level": "secret"}},
            {"DateGreaterThan": {"docs:Due": "2030-01-01T12:00:00Z"}},
        ]
        node.add_user("clerk", [])
        node.set_policy("user", "clerk", allow("*"), *(deny("*", Condition=it) for it in limits))
        yield node


@pytest.fixture(scope="module")
def call(node, tmp_path_factory, installed):
    """Returns the status and the JSON of Ada's request."""
    directory, port = tmp_path_factory.mktemp("application"), free_base_port()
    (directory / "node_modules").symlink_to(installed("typescript") / "node_modules")
    (directory / "app.mts").write_text(BEFORE + blocks("ts") + AFTER)
    options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--types", "node"]
    tsc = PACKAGE / "node_modules/.bin/tsc"
    subprocess.run([tsc, *options, "app.mts"], cwd=directory, check=True)
    ada = node.issuer.token(sub="auth0|ada", aud="member", org="acme")

    def call(method, path, token=ada):
        headers = {"Authorization": f"Bearer {token}"}
        url = f"http://127.0.0.1:{port}{path}"
        reply = requests.request(method, url, headers=headers, timeout=120)
        return reply.status_code, reply.json()

    with databases.postgres(port + 1) as database:
        database.connection.execute(TABLES + blocks("sql"))
        env = {"NODE": node.url, "KEY": node.key, "PORT": str(port), "PGPORT": str(port + 1)}
        env |= {"PGHOST": "127.0.0.1", "PGUSER": "writ", "PGDATABASE": "postgres", "TZ": "UTC"}
        env["PGPASSWORD"] = database.connection.info.password
        env["NODE_PATH"] = str(programs.from_npm("pg@8.23.1"))
        with programs.running(["node", "app.mjs"], directory, port, env):
            yield call


def test_a_list_and_a_route_agree_on_parents_and_expired_members(call):
    _, page = call("GET", "/notes")
    assert [row["id"] for row in page["rows"] if row["id"] > 100] == [101, 102]
    assert [call("GET", f"/notes/{n}")[0] for n in range(101, 106)] == [200, 200, 404, 404, 404]


def test_the_application_shapes_its_refusals(call):
    assert call("GET", "/notes/103") == call("GET", "/notes/105") == (404, {"error": "not found"})
    status, body = call("GET", "/notes", token="bad")
    assert (status, list(body)) == (401, ["error"])


def test_a_note_is_created_and_moved_only_in_the_callers_folders(call):
    created = [call("POST", f"/notes?folder={n}")[1] for n in (1, 3, 4, 5)]
    assert created == [True, False, False, False]
    assert call("GET", "/notes/1")[1]["owner"] == "auth0|ada"
    moved = [call("PATCH", f"/notes/1?folder={n}")[1] for n in (2, 3, 4, 5)]
    assert moved == [True, False, False, False]
    assert call("GET", "/notes/1")[1]["folder_id"] == 2


def test_a_write_cannot_pass_a_deny_by_a_value_that_postgresql_converts(call, node):
    token = node.issuer.token(sub="clerk")
    good = {"price": "99.994", "level": "open", "due": "2030-01-01T11:00:00Z"}
    for change in {}, {"price": "99.999"}, {"level": "secret "}, {"due": "2030-01-01T13:00+14:00"}:
        assert call("POST", f"/bills?{urlencode(good | change)}", token)[1] == [{"price": "99.99"}]


def test_a_row_in_place_of_the_steps_is_an_error(call):
    for error in call("POST", "/predicted")[1]:
        assert error.startswith("TypeError") and "{ write, read, rollback }" in error
