"""The OpenAPI file describes the node, and the clients that two generators make of it work."""

import contextlib
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
import requests
from support import programs
from support.check_clients import make_user, signed
from support.client_requests import sign
from support.cluster import ROOT, dev_cluster
from support.operation_requests import CHECK, STATUSES, open_site, request
from support.operations import API, ROWS, create_key
from support.scripted_node import ScriptedNode

CALLERS = Path(__file__).parent / "generated_clients"
DESCRIPTION = ROOT / "proto/openapi.json"
SCHEMAS = API["components"]["schemas"]
# A CA rotation would change the replies of the other routes.
ROUTES = sorted(
    ((path, verb, entry) for path, verbs in API["paths"].items() for verb, entry in verbs.items()),
    key=lambda route: (route[0].endswith("Ca"), route[0]),
)
CONTEXT = {"context": {"a:list": ["x", "y"], "a:mixed": [1, True], "a:number": 1, "a:text": "x"}}
# Each needs one of several fields, which `required` cannot express.
NEED_ONE_OF = {"CompareAccess"}
# A release answers without these required fields, as if they were empty.
TOLERATED = "ListUnsharedWrites.node ResubmitWrites.node Query.form WhoCan.action WhoCan.resource"
generators = pytest.mark.soak("WRIT_PROGRAMS")


@pytest.fixture
def site(tmp_path):
    with dev_cluster(tmp_path) as cluster, open_site(cluster) as site:
        _, site.key = make_user(site.iam, "script", {"Action": "*"})
        site.api_key = create_key(cluster, "script")
        yield site


def name_of(entry):
    return entry.get("x-writ-method", "").partition("/")[2]


def fields_of(site, path, entry):
    if path == "/v1/authorize":
        signature = sign(site.key, "https://shop.example/", "shop")
        return {"action": "s3:Get", "resource": "*", "request": signature}
    if path == "/v1/plan":
        return CHECK | {"dialect": "sqlite", "columns": {"a:b": "b"}, "absent": ["s3:*"]}
    fields = request(site, name_of(entry), "script")
    return fields | CONTEXT if path == "/v1/check" else fields


def send(site, path, fields):
    """Signs a call, as a generated client's own hook would."""
    url, body = site.cluster.endpoint(1) + path, json.dumps(fields).encode()
    if "get" in API["paths"][path]:
        headers = {"Authorization": f"Bearer {site.api_key}"}
        reply = requests.get(url, fields, headers=headers, timeout=120)
    else:
        is_own = path in ("/v1/RequestAccess", "/v1/CancelAccessRequest", "/v1/GetOwnAccess")
        key = site.key if is_own else site.cluster.administrator
        headers = signed(key, url, body, "writ")["headers"]
        reply = requests.post(url, body, headers=headers, timeout=120)
    return reply.status_code, reply.json()


def call_every_route(site, command, env, line_of):
    """Returns each route's input line and reply."""
    calls, pipe = [], subprocess.PIPE
    with contextlib.ExitStack() as stack:
        relay = stack.enter_context(ScriptedNode(lambda fields: send(site, path, fields)))
        options = {"stdin": pipe, "stdout": pipe, "text": True, "env": os.environ | env}
        caller = stack.enter_context(subprocess.Popen([*command, relay.url], **options))
        for path, verb, entry in ROUTES:
            line = line_of(path, verb, entry, fields_of(site, path, entry))
            print(json.dumps(line), file=caller.stdin, flush=True)
            status, reply = json.loads(caller.stdout.readline())
            assert status == STATUSES.get(name_of(entry), 200), (path, reply)
            calls.append((line, status, reply))
    print(f"{len(calls)} routes")
    return calls


@generators
def test_the_client_of_openapi_python_client_calls_every_route(site, tmp_path):
    env = {"PYTHONPATH": f"{programs.from_pypi('openapi-python-client==0.29.1')}:{tmp_path}"}
    (tmp_path / "settings.json").write_text('{"post_hooks": []}')
    generate = [sys.executable, "-m", "openapi_python_client", "generate", "--path", DESCRIPTION]
    generate += ["--meta=none", "--output-path=generated", "--config=settings.json"]
    subprocess.run([*generate, "--fail-on-warning"], cwd=tmp_path, env=os.environ | env, check=True)
    command = [sys.executable, CALLERS / "caller.py"]
    call_every_route(
        site, command, env, lambda _path, _verb, it, fields: [it["operationId"], fields]
    )


@generators
def test_the_client_of_openapi_typescript_calls_every_route(site, tmp_path):
    generator = Path(programs.from_npm("openapi-typescript@7.13.0")) / ".bin"
    modules = Path(programs.from_npm("openapi-fetch@0.17.0"))
    options = ["--default-non-nullable=false", "-o", tmp_path / "api.d.ts"]
    subprocess.run([generator / "openapi-typescript", DESCRIPTION, *options], check=True)

    def line_of(path, verb, _, fields):
        return [verb.upper(), path, {"body": fields} if verb == "post" else {}]

    command = ["node", CALLERS / "caller.cjs"]
    # The same calls and their replies must fit the generated types.
    source = ['import create from "openapi-fetch";', 'import type { paths } from "./api.js";']
    source.append("const client = create<paths>();")
    for line, status, reply in call_every_route(site, command, {"NODE_PATH": modules}, line_of):
        call = f"await client.{line[0]}({json.dumps(line[1:])[1:-1]})"
        part = "data" if status == 200 else "error"
        source.append(f"{{ let {{ {part} }} = {call}; {part} = {json.dumps(reply)}; }}")
    (tmp_path / "calls.mts").write_text("\n".join(source))
    (tmp_path / "node_modules").symlink_to(modules)
    flags = ["--strict", "--noEmit", "--module", "nodenext", "--target", "es2022"]
    subprocess.run([generator / "tsc", *flags, "calls.mts"], cwd=tmp_path, check=True)


def test_a_field_is_required_if_the_node_refuses_a_request_without_it(site):
    wrong = []
    for path, verb, entry in ROUTES:
        if verb == "post" and name_of(entry) not in STATUSES:
            required = body_of(entry).get("required", [])
            assert set(required) <= set(fields_of(site, path, entry)), path
            for name in required:
                fields = dict(fields_of(site, path, entry))
                del fields[name]
                status = send(site, path, fields)[0]
                if (status == 200) != (f"{name_of(entry)}.{name}" in TOLERATED.split()):
                    wrong.append((path, name, status))
            if not required and ROWS[name_of(entry)].has_message_form:
                status, reply = send(site, path, {})
                if (status == 200) == (name_of(entry) in NEED_ONE_OF):
                    wrong.append((path, reply))
    assert not wrong, str(wrong)


def test_sending_a_default_equals_omitting_it(site):
    for path, verb, entry in ROUTES:
        described = body_of(entry).get("properties", {}) if verb == "post" else {}
        found = {name: resolved(it) for name, it in described.items()}
        if defaults := {name: it["default"] for name, it in found.items() if "default" in it}:
            assert send(site, path, defaults | fields_of(site, path, entry))[0] == 200, path
    assert send(site, "/v1/plan", CHECK | {"first_parameter": 1})[0] == 200
    assert send(site, "/v1/check", CHECK | {"wait_ms": 100.0})[0] == 200


def test_a_reply_may_gain_fields():
    replies = {name: it for name, it in SCHEMAS.items() if name.endswith("Reply")}
    assert len(replies) > 50
    assert [name for name, it in replies.items() if it.get("additionalProperties") is False] == []


def test_each_proto_has_a_go_package():
    for path in (ROOT / "proto/writ").rglob("*.proto"):
        assert "\noption go_package = " in path.read_text(), path


def resolved(described):
    return (
        resolved(SCHEMAS[described["$ref"].rpartition("/")[2]])
        if "$ref" in described
        else described
    )


def body_of(entry):
    return resolved(entry["requestBody"]["content"]["application/json"]["schema"])
