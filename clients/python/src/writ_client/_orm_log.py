"""Watches the loads and the writes of SQLAlchemy's sessions, of which an object shows nothing.

INVARIANT: a value counts as whole only if a listener saw its load. No listener changes a session.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import count
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

from sqlalchemy import Connection, Engine, Table, event
from sqlalchemy.orm import (
    InstanceState,
    LoaderCriteriaOption,
    Mapper,
    QueryContext,
    RelationshipProperty,
    Session,
    SessionTransaction,
)
from sqlalchemy.orm.attributes import instance_state

State = InstanceState[Any]
Tables = frozenset[str]
EVERY_TABLE = "*"
WRITE = re.compile(r"\b(INSERT|(?<!FOR )UPDATE|DELETE|REPLACE(?!\()|MERGE|TRUNCATE|CALL)\b", re.I)
now = count(1).__next__


@dataclass(eq=False)
class Log:
    """The times of one session's events, by a table's name or by a row's identity key."""

    doubted: dict[str, int] = field(default_factory=dict)
    """The last write of each table, or the last relationship load that may have lacked rows."""
    committed: dict[str, int] = field(default_factory=dict)
    written: dict[object, int] = field(default_factory=dict)
    """The first write of each table and row in the open transaction."""
    unchecked: dict[object, int] = field(default_factory=dict)
    """The rows that the open transaction has updated since their last check."""
    savepoints: WeakKeyDictionary[SessionTransaction, int] = field(
        default_factory=WeakKeyDictionary
    )


@dataclass
class _Loads:
    """The time of each attribute's load, and the tables that it cut. `None` is for all others."""

    logs: set[Log]
    of: dict[str | None, tuple[int, Tables]]


_logs: WeakKeyDictionary[Session, Log] = WeakKeyDictionary()
_sessions: WeakKeyDictionary[Connection, WeakSet[Session]] = WeakKeyDictionary()
_loads: WeakKeyDictionary[State, _Loads] = WeakKeyDictionary()
_commits: WeakKeyDictionary[State, int] = WeakKeyDictionary()
_mappers: WeakSet[Mapper[Any]] = WeakSet()
_tables: set[str] = set()


def watch(mapper: Mapper[Any], tables: Tables = frozenset()) -> Tables:
    """Watches a model, and the other tables that its attributes read. Returns all their names."""
    if (base := mapper.base_mapper) not in _mappers:
        _mappers.add(base)
        event.listen(base, "load", _on_load, raw=True, propagate=True)
        event.listen(base, "refresh", _on_refresh, raw=True, propagate=True)
    _tables.update(tables := tables | names(mapper.tables))
    return tables


def names(tables: Iterable[Any]) -> Tables:
    return frozenset(it.name.lower() for it in tables if hasattr(it, "name"))


def log_of(session: Session) -> Log:
    return _logs.get(session) or _logs.setdefault(session, Log())


def is_whole(state: State, name: str, tables: Tables) -> bool:
    """Returns true if an attribute was loaded from all rows of `tables`, and is not stale."""
    if (loads := _loads.get(state)) is None or not (load := loads.of.get(name, loads.of.get(None))):
        return False
    time, cut = load
    is_stale = any(log.doubted.get(table, 0) > time for log in loads.logs for table in tables)
    return not is_stale and cut.isdisjoint({EVERY_TABLE, *tables})


def committed_at(state: State) -> int:
    return _commits.get(state, 0)


def is_unsaved(state: State) -> bool:
    """Returns true if a flush would write the object."""
    if state.transient or not state.modified:
        return state.pending
    return state.pending or any(one.history.has_changes() for one in state.attrs)


def _cut(statement: Any) -> Iterator[str]:
    """Yields each table of which a statement's options may keep rows from a loaded object."""
    for option in getattr(statement, "_with_options", ()):
        if isinstance(option, LoaderCriteriaOption):
            yield from (name for it in option._all_mappers() for name in names(it.tables))
        for load in getattr(option, "context", [option]):
            if (
                dict(getattr(load, "strategy", None) or ()).get("lazy") == "noload"
                or "eager_from_alias" in getattr(load, "local_opts", ())
                or getattr(load, "_extra_criteria", None)
                or getattr(load, "_of_type", None)
            ):
                link: Any = [None, None, *getattr(load.path, "path", ())][-2]
                is_one = isinstance(link, RelationshipProperty)
                yield from names(link.mapper.tables) if is_one else [EVERY_TABLE]


def _on_load(state: State, context: Any, keys: Iterable[str] | None = None) -> None:
    if not isinstance(context, QueryContext):
        return
    if (load := context.attributes.get(__name__)) is None:
        load = context.attributes[__name__] = now(), frozenset(_cut(context.query))
    log = log_of(context.session)
    if keys is None:
        _loads[state] = _Loads({log}, {None: load})
    else:
        _loads.setdefault(state, _Loads({log}, {})).of.update(dict.fromkeys(keys, load))


def _on_refresh(state: State, context: Any, keys: Iterable[str] | None) -> None:
    # An `UPDATE` statement gives no context when it sets the attributes of its objects.
    if context is None and state.session:
        _on_update(log_of(state.session), state)
    _on_load(state, context, keys)


def _on_update(log: Log, state: State) -> None:
    key = state.mapper.identity_key_from_instance(state.obj()) if state.modified else state.key
    for times in log.written, log.unchecked:
        times.setdefault(key, now())


@event.listens_for(Session, "detached_to_persistent", raw=True)
def _on_attach(session: Session, state: State) -> None:
    if loads := _loads.get(state):
        loads.logs.add(log_of(session))


@event.listens_for(Session, "after_flush")
def _on_flush(session: Session, context: object) -> None:
    for state in map(instance_state, [*session.new, *session.dirty]):
        if state.mapper.base_mapper not in _mappers:
            continue
        if state.pending:
            log_of(session).written[state.mapper.identity_key_from_instance(state.obj())] = now()
        elif is_unsaved(state):
            _on_update(log_of(session), state)


@event.listens_for(Session, "after_begin")
def _on_begin(session: Session, transaction: object, connection: Connection) -> None:
    _sessions.setdefault(connection, WeakSet()).add(session)


@event.listens_for(Session, "after_transaction_create")
def _on_savepoint(session: Session, transaction: SessionTransaction) -> None:
    if transaction.nested:
        log_of(session).savepoints[transaction] = now()


@event.listens_for(Session, "after_soft_rollback")
def _on_rollback(session: Session, transaction: SessionTransaction) -> None:
    log = log_of(session)
    if start := log.savepoints.get(transaction):
        log.doubted |= {it: now() for it, time in log.doubted.items() if time > start}
        log.written = {it: time for it, time in log.written.items() if time < start}
        log.unchecked = {it: time for it, time in log.unchecked.items() if time < start}


@event.listens_for(Session, "after_commit")
def _on_commit(session: Session) -> None:
    if not session.in_nested_transaction():
        _commit(session)


@event.listens_for(Session, "after_transaction_end")
def _on_end(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and (log := _logs.get(session)):
        log.written, log.unchecked = {}, {}


def _commit(session: Session) -> None:
    log = log_of(session)
    written: Any = log.written
    for key in written:
        if isinstance(key, str):
            log.committed[key] = now()
        elif (row := session.identity_map.get(key)) is not None:
            _commits[instance_state(row)] = now()
    log.written = {}


@event.listens_for(Engine, "after_cursor_execute")
def _on_statement(
    connection: Connection, cursor: object, text: str, values: object, context: Any, many: bool
) -> None:
    """Only a connection sees raw SQL, and the options that a session's listeners have added."""
    statement = getattr(context, "invoked_statement", None)
    path = getattr(getattr(statement, "_compile_options", None), "_current_path", None)
    for session in _sessions.get(connection, ()):
        log = log_of(session)
        if path:
            cut = frozenset(_cut(statement))
            options = context.execution_options.get("_sa_orm_load_options")
            state = getattr(options, "_lazy_loaded_from", None)
            if state and (loads := _loads.get(state)):
                for key in state.unloaded:
                    loads.of[key] = now(), loads.of.get(key, loads.of.get(None, (0, cut)))[1]
            log.doubted |= dict.fromkeys(_named(cut, text), now())
        elif text.startswith("RELEASE"):
            # SQLite's driver sends no `BEGIN` before a savepoint, whose release then commits.
            if getattr(connection.connection.driver_connection, "in_transaction", None) is False:
                _commit(session)
        elif not text.startswith("SELECT") and WRITE.search(text):
            own = getattr(statement, "table", None)
            is_plain = isinstance(own, Table) and not text.startswith("WITH")
            for table in names([own]) if is_plain else _named(list(_tables), text):
                log.doubted[table] = now()
                log.written.setdefault(table, now())


def _named(tables: Iterable[str], text: str) -> list[str]:
    return [it for it in tables if re.search(rf"(?<!\w){re.escape(it)}(?!\w)", text, re.I)]
