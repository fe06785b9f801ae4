"""Reads the attributes and the relationships of SQLAlchemy's objects.

INVARIANT: nothing here predicts a flush. Related rows come from the database. If a row's session
cannot query, they are unreadable unless they were loaded whole and agree with their key.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import compress
from typing import Any, TypeVar

from sqlalchemy import ColumnElement, Connection, and_, inspect, or_, select
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import MANYTOONE, InstanceState, Mapper, RelationshipProperty, Session
from sqlalchemy.orm.exc import DetachedInstanceError
from sqlalchemy.util.concurrency import in_greenlet

from ._log import warn_once
from ._orm_log import State, Tables, is_unsaved, is_whole, names, watch
from ._resource import member
from ._values import UnreadableError

T = TypeVar("T")
# A commit has the same limit.
FLUSHES_MAX = 100
QUERY_KEYS_MAX = 100


@dataclass
class Batch:
    """Rows of one session, which share their queries."""

    session: Session
    items: list[Any] = field(default_factory=list)
    found: dict[object, dict[Any, list["Fresh"]]] = field(default_factory=dict)

    def add(self, item: Any) -> "Fresh":
        self.items.append(item)
        return Fresh(item, self)

    def query(
        self, mapper: Mapper[Any], columns: Sequence[str], tests: Mapping[Any, Any], *more: Any
    ) -> dict[Any, list["Fresh"]]:
        """Returns the rows that pass each test. SQL decides that, because it has the collations.

        It bypasses the session, whose objects can be stale and whose criteria can hide rows.
        """
        found: dict[Any, list[Fresh]] = {key: [] for key in tests}
        keys, batch = list(tests), Batch(self.session)
        selected = [getattr(mapper.class_, name) for name in columns]
        for start in range(0, len(keys), QUERY_KEYS_MAX):
            some = keys[start : start + QUERY_KEYS_MAX]
            own = [tests[key] for key in some]
            query = select(*selected, *(it.label(None) for it in own)).where(or_(*own), *more)
            for row in _connection(self.session, mapper).execute(query):
                one = batch.add(dict(zip(columns, row, strict=False)))
                for key in compress(some, row[len(columns) :]):
                    found[key].append(one)
        return found


@dataclass(frozen=True)
class Fresh:
    """A row whose relationships come from the database, not from objects."""

    item: Any
    batch: Batch


def state_of(row: Any) -> State | None:
    state = inspect(row, raiseerr=False)
    return state if isinstance(state, InstanceState) else None


def session_of(state: State | None) -> Session | None:
    """Returns a stored row's session, if that can query now."""
    if not state or not state.persistent or not (session := state.session):
        return None
    must_await = state.async_session and not in_greenlet()
    return session if not must_await and (session.autobegin or session.in_transaction()) else None


def batched(rows: Iterable[Any]) -> list[Any]:
    """Makes each row `Fresh` whose session can query."""
    batches: dict[object, Batch] = {}

    def one(row: Any) -> Any:
        if not (state := state_of(row)) or not (session := session_of(state)):
            return row
        return batches.setdefault((session, state.mapper), Batch(session)).add(row)

    return list(map(one, rows))


def is_stored(session: Session, mapper: Mapper[Any], identity: tuple[Any, ...]) -> bool:
    """Returns true if the row is committed. The session may be unable to begin a transaction."""
    query = select(*mapper.primary_key).where(_has_identity(mapper, identity))
    with session.get_bind(mapper).engine.connect() as connection:
        return connection.execute(query).first() is not None


def read_back(session: Session, state: State) -> Fresh:
    """Writes all that a commit would, and loads the row's columns again."""
    connection = _connection(session, state.mapper)
    driver: Any = connection.connection.dbapi_connection
    # SQLite's driver also has this setting if the application sends `BEGIN` itself.
    is_begun = getattr(connection.connection.driver_connection, "in_transaction", False) is True
    if not is_begun and connection.dialect.detect_autocommit_setting(driver):
        raise ValueError("the check of a write needs a transaction, but the session autocommits")
    # A listener can change objects after a flush.
    for _ in range(FLUSHES_MAX):
        session.flush()
        if not (session.new or session.dirty or session.deleted):
            break
    else:
        raise ValueError(f"the session still has changes after {FLUSHES_MAX} flushes")
    columns = state.mapper.column_attrs
    session.refresh(
        state.object, [it.key for it in columns if it.key in state.dict or not it.deferred]
    )
    return Batch(session).add(state.object)


def attribute(row: Any, name: str) -> Any:
    if isinstance(row, Fresh):
        row = row.item
    elif (state := state_of(row)) and not state.has_identity and name in state.unloaded:
        # SQLAlchemy would give `None` for an attribute that a new object lacks.
        raise UnreadableError
    return _loading(name, lambda: member(row, name))


def computed(row: Any, name: str, tables: Tables) -> Any:
    """Reads an attribute with a subquery of `tables`, from which loader criteria can hide rows."""
    (row,) = batched([row])
    state = state_of(row.item if isinstance(row, Fresh) else row)
    if not state or not state.has_identity:
        return attribute(row, name)
    if not isinstance(row, Fresh):
        value = attribute(row, name)
        _require_whole(state, name, tables)
        return value
    if name not in row.batch.found:
        keys = (inspect(it).identity for it in row.batch.items)
        tests = {key: _has_identity(state.mapper, key) for key in keys}
        row.batch.found[name] = row.batch.query(state.mapper, [name], tests)
    if not (found := row.batch.found[name][state.identity]):
        raise UnreadableError
    return found[0].item[name]


class Link:
    """A relationship along one pair of columns."""

    def __init__(self, link: RelationshipProperty[Any]) -> None:
        self.property = link
        pairs = link.local_remote_pairs or ()
        self.local, self.remote = next(
            it for it in pairs if link.primaryjoin.compare(it[0] == it[1])
        )
        self.local_name = link.parent.get_property_by_column(self.local).key
        is_direct = link.secondary is None
        self._remote_name = link.mapper.get_property_by_column(self.remote).key if is_direct else ""
        self._is_parent = link.direction is MANYTOONE
        self.tables = names([link.target, link.secondary])
        watch(link.parent, self.tables)

    def rows(self, row: Any, names: Sequence[str]) -> list[Any]:
        """Returns the related rows, of which the caller reads the attributes `names`."""
        (row,) = batched([row])
        if isinstance(row, Fresh):
            return self._query(row, names)
        if (state := state_of(row)) is None:
            return self._loaded(row)
        if state.transient and (self.local_name not in state.dict or not self._is_parent):
            return self._loaded(row)
        if (key := attribute(row, self.local_name)) is None and not state.transient:
            return []
        if not self._agree(items := self._loaded(row), key):
            warn_once(
                f"`{self.property}` is unknown, because it has changed or disagrees with its key"
            )
            raise UnreadableError
        # The foreign key shows whether a parent is missing.
        if not self._is_parent:
            _require_whole(state, self.property.key, self.tables)
        return items

    def _loaded(self, row: Any) -> list[Any]:
        found = attribute(row, self.property.key)
        if not self.property.uselist:
            return [] if found is None else [found]
        return list(found.values() if isinstance(found, Mapping) else found)

    def _agree(self, items: list[Any], key: object) -> bool:
        if any(state and is_unsaved(state) for state in map(state_of, items)):
            return False
        if self._is_parent:
            keys = [attribute(item, self._remote_name) for item in items]
            return keys == ([] if key is None else [key])
        return all(vars(item).get(self._remote_name, key) == key for item in items)

    def _query(self, row: Fresh, names: Sequence[str]) -> list[Fresh]:
        if (key := attribute(row, self.local_name)) is None:
            return []
        batch, link = row.batch, self.property
        if (entry := (link, *names)) not in batch.found:
            tests = {}
            for item in batch.items:
                with suppress(UnreadableError):
                    if (own := attribute(item, self.local_name)) is not None:
                        tests[own] = self.remote == own
            joins = [] if link.secondaryjoin is None else [link.secondaryjoin]
            batch.found[entry] = batch.query(link.mapper, names, tests, *joins)
        if (rows := batch.found[entry].get(key)) is None or (self._is_parent and not rows):
            raise UnreadableError
        return rows


def _require_whole(state: State, name: str, tables: Tables) -> None:
    if not is_whole(state, name, tables):
        warn_once(
            f"`{state.class_.__name__}.{name}` is unknown, because load options may have cut it or "
            "a write may have changed it, and the row has no session that can query here"
        )
        raise UnreadableError


def _has_identity(mapper: Mapper[Any], identity: tuple[Any, ...]) -> ColumnElement[bool]:
    return and_(*(one == value for one, value in zip(mapper.primary_key, identity, strict=True)))


def _connection(session: Session, mapper: object) -> Connection:
    return session.connection(bind_arguments={"mapper": mapper})


def _loading(name: str, load: Callable[[], T]) -> T:
    """A detached row, `lazy="raise"` and an async session each refuse to load."""
    try:
        return load()
    except (InvalidRequestError, DetachedInstanceError) as error:
        warn_once(f"`{name}` is unknown, because it is not loaded: {type(error).__name__}")
        raise UnreadableError from None
