"""Drives the Python library. Arguments: `sync` or `async`, and a port.

`support/libraries.py` describes the commands.
"""

import asyncio
import dataclasses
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
    if name == "wait":
        fields["timeout"] = fields.pop("timeout_ms") / 1000
    if name == "changes":
        fields["wait"] = fields.pop("wait_ms") / 1000
    if name == "watch":
        return {"answer": watch(clients[client].watch(fields.get("after")), fields["events"])}
    answer = getattr(clients[client], "check" if name == "details" else name)(**fields)
    if inspect.iscoroutine(answer):
        answer = asyncio.run_coroutine_threadsafe(answer, LOOP).result()
    if name == "batch":
        return {"truthy": [bool(one) for one in answer]}
    if name in ("cursor", "call"):
        return {"answer": answer}
    return {"truthy": bool(answer), "answer": dataclasses.asdict(answer)}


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


def serve(client, routes, mount=None, **settings):
    async def echo(request):
        reply = {"body": (await request.body()).decode()}
        if access := request.scope.get("writ"):
            again = await clients[client].authorize(
                action="shop:Again", resource="*", context=access.context, **access.subject
            )
            reply |= {"principal": access.principal, "again": bool(again), "text": repr(access)}
        return JSONResponse(reply)

    rules = [Route.public(**one) if one.pop("public", False) else Route(**one) for one in routes]
    app = Starlette(routes=[Endpoint("/{path:path}", echo, methods=["GET", "POST", "DELETE"])])
    app.add_middleware(WritMiddleware, client=clients[client], routes=rules, **settings)
    app.build_middleware_stack()
    if mount:
        app = Starlette(routes=[Mount(mount, app)])
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, lifespan="on", log_level="warning"))
    asyncio.run_coroutine_threadsafe(server.serve([listener]), LOOP)
    return {"port": listener.getsockname()[1]}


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
