"""Reads the attributes and the relationships of SQLAlchemy's objects.

INVARIANT: nothing here predicts a flush. A relationship that disagrees with its key, or whose rows
have unsaved changes, comes from the database or is unreadable.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, TypeVar

from sqlalchemy import Connection, Select, inspect, select
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import MANYTOONE, InstanceState, RelationshipProperty, Session
from sqlalchemy.orm.exc import DetachedInstanceError

from ._log import warn_once
from ._resource import member
from ._values import UnreadableError

T = TypeVar("T")
State = InstanceState[Any]
# A commit has the same limit.
FLUSHES_MAX = 100


@dataclass(frozen=True)
class Fresh:
    """A row that was just read. Its relationships come from the database, not from objects."""

    item: Any
    session: Session


def state_of(row: Any) -> State | None:
    state = inspect(row, raiseerr=False)
    return state if isinstance(state, InstanceState) else None


def is_unsaved(state: State) -> bool:
    """Returns true if a flush would write the object."""
    if state.transient or not state.modified:
        return state.pending
    return state.pending or any(one.history.has_changes() for one in state.attrs)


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
    return Fresh(state.object, session)


def attribute(row: Any, name: str) -> Any:
    if isinstance(row, Fresh):
        row = row.item
    elif (state := state_of(row)) and not state.has_identity and name in state.unloaded:
        # SQLAlchemy would give `None` for an attribute that a new object lacks.
        raise UnreadableError
    return _loading(name, lambda: member(row, name))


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

    def rows(self, row: Any, names: Sequence[str]) -> list[Any]:
        """Returns the related rows, of which the caller reads the attributes `names`."""
        if isinstance(row, Fresh):
            return self._query(row.session, attribute(row, self.local_name), names)
        if (state := state_of(row)) is None:
            return self._loaded(row)
        if state.transient and (self.local_name not in state.dict or not self._is_parent):
            return self._loaded(row)
        if (key := attribute(row, self.local_name)) is None and not state.transient:
            return []
        was_loaded, items = self.property.key in state.dict, self._loaded(row)
        session = None if state.async_session else state.session
        # An empty list does not show the key for which it was loaded.
        is_current = not was_loaded or self.local.primary_key or (items and self._remote_name)
        if self._agree(items, key) and (is_current or not session):
            return items
        if session is None:
            warn_once(
                f"`{self.property}` is unknown, because it has changed or disagrees with its key"
            )
            raise UnreadableError
        return self._query(session, key, names)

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

    def _query(self, session: Session, key: object, names: Sequence[str]) -> list[Fresh]:
        """Bypasses the session, whose objects can be stale and whose criteria can hide rows."""
        if key is None:
            return []
        link = self.property
        columns = (getattr(link.mapper.class_, name) for name in names)
        query: Select[Any] = select(*columns).where(self.remote == key)
        if link.secondaryjoin is not None:
            query = query.where(link.secondaryjoin)
        rows = _connection(session, link.mapper).execute(query).all()
        if self._is_parent and not rows:
            raise UnreadableError
        return [Fresh(dict(zip(names, row, strict=True)), session) for row in rows]


def _connection(session: Session, mapper: object) -> Connection:
    return session.connection(bind_arguments={"mapper": mapper})


def _loading(name: str, load: Callable[[], T]) -> T:
    """A detached row, `lazy="raise"` and an async session each refuse to load."""
    try:
        return load()
    except (InvalidRequestError, DetachedInstanceError) as error:
        warn_once(f"`{name}` is unknown, because it is not loaded: {type(error).__name__}")
        raise UnreadableError from None
