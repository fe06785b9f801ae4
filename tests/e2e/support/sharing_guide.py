"""Runs the code blocks of the manual's pages on resources and sharing."""

import json
import re
from datetime import datetime
from typing import Any
from uuid import UUID, uuid4

import sqlalchemy
from sqlalchemy import orm

from support.cluster import ROOT
from support.python_library import NotesNode

TEXT = "\n".join(
    (ROOT / f"docs/integrate/{one}.md").read_text() for one in ("resources", "sharing")
)


def block(title: str) -> str:
    return re.findall(rf"# {title}\n.*?```\w+\n(.*?)```", TEXT, re.DOTALL)[0]


def statement(title: str) -> Any:
    return json.loads(block(title))


def application(node: NotesNode, engine: sqlalchemy.Engine) -> dict[str, Any]:
    """Creates the tables, and returns the names that the other blocks use."""

    class Base(orm.DeclarativeBase):
        pass

    names = {**vars(sqlalchemy), **vars(orm), "__name__": __name__, "Base": Base, "engine": engine}
    names |= {"UUID": UUID, "datetime": datetime, "writ": node.writ, "async_writ": node.async_writ}
    names["uuid4"] = uuid4
    titles = "The tables", "Declare a resource", "Access through a parent", "Your own refusals"
    exec("".join(map(block, titles)), names)
    Base.metadata.create_all(engine)
    return names
