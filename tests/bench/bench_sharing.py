"""Times the first page of "shared with me" through plans, against a hand-written query.

PYTHONPATH=tests/e2e python tests/bench/bench_sharing.py [ROWS]

The tables and the policies are those of docs/integrate/sharing.md. Each sample builds its query
with SQLAlchemy and loads 50 objects. The hand-written query is given the user's tenant and groups.
"""

import sys
import tempfile
from pathlib import Path
from random import Random
from typing import Any
from uuid import UUID

from bench_plans import medians_ms
from sqlalchemy import Engine, select
from sqlalchemy.orm import Session
from support import sharing_guide
from support.cluster import ROOT
from support.databases import Database
from support.python_library import NotesNode, notes_node, open_engine

SAMPLES = 200
GROUPS = ["g0", "g10", "g20", "g30"]
GRANTEES = ["user/u0", *(f"group/{name}" for name in GROUPS)]


def fill(engine: Engine, rows: int) -> None:
    """A tenth of the notes have a share, each with one of 1,000 grantees in 10 tenants."""
    random = Random(1)
    ids = [UUID(int=random.getrandbits(128), version=4).hex for _ in range(rows)]
    grantees = [f"{kind}{number}" for kind in ("user/u", "group/g") for number in range(500)]
    notes = [(id, f"t{at % 10}", False, False) for at, id in enumerate(ids)]
    shares = [
        (ids[at], grantees[at % 1000], "read") for at in random.sample(range(rows), rows // 10)
    ]
    with engine.connect().execution_options(isolation_level="AUTOCOMMIT") as connection:
        raw: Any = connection.connection.driver_connection
        tables = "notes (id, tenant, secret, public)", "shares (note_id, grantee, level)"
        for table, values in zip(tables, (notes, shares), strict=True):
            if engine.name == "sqlite":
                Database("sqlite", raw).insert(table, values)
                continue
            with raw.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                for row in values:
                    copy.write_row(row)
        raw.execute("ANALYZE" if engine.name == "sqlite" else "VACUUM ANALYZE")


def time_page(node: NotesNode, names: dict[str, Any], arn: str, actions: list[str]) -> str:
    note, share, notes = names["Note"], names["Share"], names["notes"]

    def page(*conditions: Any) -> list[UUID]:
        with Session(names["engine"]) as db:
            query = select(note).where(*conditions).order_by(note.id).limit(50)
            return [row.id for row in db.scalars(query)]

    def by_hand() -> list[UUID]:
        shared = select(share.note_id).where(share.grantee.in_(GRANTEES))
        return page(note.id.in_(shared), note.tenant == "t0")

    def plans() -> list[Any]:
        return [node.writ.plan(**notes.plan(action, principal=arn)) for action in actions]

    ready = plans()
    assert page(*map(notes.filter, ready)) == by_hand() != []
    hand, without, whole = medians_ms(
        SAMPLES,
        by_hand,
        lambda: page(*map(notes.filter, ready)),
        lambda: page(*map(notes.filter, plans())),
    )
    return (
        f"{hand:.2f} ms by hand; ratio {without / hand:.2f} without the plan call, "
        f"{whole / hand:.2f} with it"
    )


def main() -> None:
    rows = int(sys.argv[1]) if len(sys.argv) > 1 else 1_000_000
    with (
        tempfile.TemporaryDirectory() as directory,
        notes_node(Path(directory), ROOT / "clients/python/src") as node,
    ):
        arn = node.add_user("u0", GROUPS, tenant="t0")["Arn"]
        node.set_policy("user", "u0", *map(sharing_guide.statement, ["Tenants", "Shares"]))
        for database in "postgres", "sqlite":
            with open_engine(database) as engine:
                names = sharing_guide.application(node, engine)
                fill(engine, rows)
                for actions in ["docs:ListShared"], ["docs:ListShared", "docs:Read"]:
                    result = time_page(node, names, arn, actions)
                    print(
                        f"first page of {rows} rows, {database}, {' and '.join(actions)}: {result}"
                    )


if __name__ == "__main__":
    main()
