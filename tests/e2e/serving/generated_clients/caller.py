"""Calls a node through the client of openapi-python-client. Argument: the node's URL.

Each input line has an operation's id and its fields. Each output line has the status and the reply.
"""

import importlib
import json
import sys
import typing
from pathlib import Path

from generated import Client, api

for line in sys.stdin:
    operation, fields = json.loads(line)
    name = "".join(f"_{it.lower()}" if it.isupper() else it for it in operation).lstrip("_")
    [module] = Path(api.__path__[0]).glob(f"*/{name}.py")
    call = importlib.import_module(f"generated.api.{module.parent.name}.{name}").sync_detailed
    if kind := typing.get_type_hints(call).get("body"):
        fields = {"body": (typing.get_args(kind) or [kind])[0].from_dict(fields)}
    reply = call(client=Client(sys.argv[1]), **fields)
    print(json.dumps([reply.status_code, reply.parsed.to_dict()]), flush=True)
