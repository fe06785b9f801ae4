"""Drives the Python library. Arguments: `sync` or `async`, and a port.

`support/libraries.py` describes the commands.
"""

import asyncio
import dataclasses
import datetime
import inspect
import json
import logging
import socket
import ssl
import sys
import threading
import traceback
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import uvicorn
import writ_client
from starlette.applications import Starlette
from starlette.requests import HTTPConnection
from starlette.responses import JSONResponse
from starlette.routing import Mount
from starlette.routing import Route as Endpoint
from writ_client.asgi import Route, WritMiddleware

KIND = {"sync": writ_client.Client, "async": writ_client.AsyncClient}[sys.argv[1]]
ERRORS = {
    writ_client.UnavailableError: "unavailable",
    writ_client.RefusedError: "refused",
    writ_client.TokenRefusedError: "token_refused",
    writ_client.CursorExpiredError: "cursor_expired",
    ValueError: "invalid",
}
NATIVES = {
    "a:time": datetime.datetime.fromtimestamp(86_400.123, datetime.UTC),
    "a:integer": 2**62 + 1,
    "a:number": 1e-7,
    "a:none": None,
    "a:nan": float("nan"),
    "a:list": [1, float("nan")],
}
LOOP = asyncio.new_event_loop()
clients = []


def new(endpoints, api_key, timeout_ms, failback_ms, ca=None):
    if isinstance(api_key, dict):
        api_key = writ_client.AccessKey(**api_key)
    tls = ca and ssl.create_default_context(cadata=ca)
    seconds = {"timeout": timeout_ms / 1000, "failback": failback_ms / 1000}
    clients.append(KIND(endpoints, api_key, tls=tls, **seconds))
    return {"client": len(clients) - 1, "text": repr(clients[-1])}


def call(client, name, fields):
    if name == "rows":
        return ask_about_rows(clients[client], **fields)
    if name == "write":
        return ask_about_write(clients[client], **fields)
    if name == "natives":
        name, fields["context"] = "check", NATIVES
    if name == "wait":
        fields["timeout"] = fields.pop("timeout_ms") / 1000
    if name == "changes":
        fields["wait"] = fields.pop("wait_ms") / 1000
    if name == "watch":
        return {"answer": watch(clients[client].watch(fields.get("after")), fields["events"])}
    answer = finish(getattr(clients[client], "check" if name == "details" else name)(**fields))
    if name == "batch":
        return {"truthy": [bool(one) for one in answer]}
    if name in ("cursor", "call"):
        return {"answer": answer}
    return {"truthy": bool(answer), "answer": dataclasses.asdict(answer)}


def finish(answer):
    is_pending = inspect.iscoroutine(answer)
    return asyncio.run_coroutine_threadsafe(answer, LOOP).result() if is_pending else answer


def declare(arn, variables, attributes, absent, rows=None):
    def field(source):
        if "relation" in source:
            keys = source.get("keys")
            return writ_client.Relation(source["field"], **source["relation"], keys=keys)
        kind, column = source["type"], source["column"]
        name = column.rpartition(".")[2]
        if kind == "json_text":
            return writ_client.Field(lambda row: parsed(row.get(name, "")), "json", column)
        return writ_client.Field(name, kind, column)

    def parsed(text):
        try:
            return json.loads(text)
        except (TypeError, ValueError):
            return text

    def load(id):
        if rows.get(str(id)) == "fails":
            raise OSError("the database is down")
        return rows.get(str(id))

    fields = {key: field(source) for key, source in (variables | attributes).items()}
    return writ_client.Resource(arn, fields, absent=absent, load=load)


def ask_about_rows(client, resource, actions, rows, **subject):
    declared = declare(**resource)
    allowed = finish(client.allowed_actions(declared, actions, rows, **subject))
    plan = finish(client.plan(**declared.plan(actions[0], **subject), dialect="sqlite"))
    return {"actions": [list(one) for one in allowed], "plan": dataclasses.asdict(plan)}


def ask_about_write(client, resource, action, rows, **subject):
    declared, live, steps = declare(**resource), rows[0], []
    stored = writ_client.Stored(read=lambda: live, rollback=lambda: steps.append("rollback"))
    try:
        if len(rows) == 1:
            call = client.check_create(declared, action, stored, **subject)
        else:
            before = declared.snapshot(live)
            overwrite(live, rows[1])
            call = client.check_update(declared, action, before, stored, **subject)
        decision = finish(call)
    except (ValueError, writ_client.WritError) as error:
        return {"error": ERRORS[type(error)], "rolled_back": bool(steps)}
    return {"truthy": bool(decision), "claims": decision.claims, "rolled_back": bool(steps)}


def overwrite(live, row):
    lists = {name: live[name] for name in row if isinstance(live.get(name), list)}
    for name, items in lists.items():
        items[:] = row[name]
    live.clear()
    live.update(row | lists)


def watch(batches, count):
    async def receive():
        return await anext(batches)

    seen = []
    while sum(len(batch.events) for batch in seen) < count:
        if inspect.isasyncgen(batches):
            seen.append(asyncio.run_coroutine_threadsafe(receive(), LOOP).result())
        else:
            seen.append(next(batches))
    return [dataclasses.asdict(batch) for batch in seen]


def serve(client, routes, mount=None, cookies=False, refusals=False, **settings):
    peer, root = settings.pop("peer", None), settings.pop("root_path", None)

    async def echo(request):
        reply = {"body": (await request.body()).decode()}
        if access := request.scope.get("writ"):
            method = "check" if "principal" in access.subject else "authorize"
            again = await getattr(clients[client], method)(
                action="shop:Again",
                resource="*",
                absent=["*"],
                context=access.context,
                **access.subject,
            )
            reply |= {"principal": access.principal, "again": bool(again), "text": repr(access)}
            reply |= {"row": access.row, "claims": access.claims}
        return JSONResponse(reply)

    if cookies:
        settings["subject"] = lambda scope: HTTPConnection(scope).cookies or None
    if refusals:
        settings["refuse"] = lambda refusal, _: JSONResponse(dataclasses.asdict(refusal), 418)
    rules = [make_rule(**one) for one in routes]
    app = Starlette(routes=[Endpoint("/{path:path}", echo, methods=["GET", "POST", "DELETE"])])
    app.add_middleware(WritMiddleware, client=clients[client], routes=rules, **settings)
    app.build_middleware_stack()
    if mount:
        app = Starlette(routes=[Mount(mount, app)])

    async def outermost(scope, receive, send):
        """FastAPI sets `root_path` like this. Behind a Unix socket, a scope has no client."""
        scope |= {"root_path": root} if root else {}
        await app(scope | ({"client": None} if peer == "none" else {}), receive, send)

    trusted = ["127.0.0.1", "10.0.0.2"] if peer == "proxy" else []
    options = {"lifespan": "on", "log_level": "warning", "forwarded_allow_ips": trusted}
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(outermost, **options))
    asyncio.run_coroutine_threadsafe(server.serve([listener]), LOOP)
    return {"port": listener.getsockname()[1]}


def make_rule(public=False, authenticated=None, **route):
    if isinstance(route.get("resource"), dict):
        route["resource"] = declare(**route["resource"])
    if authenticated is not None:
        return Route.authenticated(**route, service=authenticated)
    return Route.public(**route) if public else Route(**route)


class Commands(BaseHTTPRequestHandler):
    def do_POST(self):
        arguments = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            reply = {"/new": new, "/call": call, "/serve": serve}[self.path](**arguments)
        except tuple(ERRORS) as error:
            text = repr(error) + "".join(traceback.format_exception(error))
            reply = {"error": ERRORS[type(error)], "status": getattr(error, "status", None)}
            reply["text"] = text
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())


logging.basicConfig(level=logging.DEBUG)
threading.Thread(target=LOOP.run_forever, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 64
ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Commands).serve_forever()
