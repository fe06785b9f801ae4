"""Reads a SQLAlchemy object as its row will be after the next flush.

INVARIANT: a value that the flush or the database could still change is unreadable, and so is a
relationship that disagrees with its key and cannot be loaded again.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from decimal import Decimal
from typing import Any, TypeVar

from sqlalchemy import Column, ColumnDefault, Select, inspect, select
from sqlalchemy.exc import InvalidRequestError
from sqlalchemy.orm import MANYTOONE, InstanceState, RelationshipProperty
from sqlalchemy.orm.exc import DetachedInstanceError
from sqlalchemy.sql import visitors

from ._log import warn_once
from ._resource import member
from ._sql_types import Expression
from ._values import UnreadableError

T = TypeVar("T")
State = InstanceState[Any]


@dataclass(frozen=True)
class Row:
    """An object. In the check of a write, its omitted columns have their defaults."""

    item: Any
    is_written: bool = False

    @classmethod
    def of(cls, row: Any) -> "Row":
        return row if isinstance(row, Row) else cls(row)

    @property
    def state(self) -> State | None:
        state = inspect(self.item, raiseerr=False)
        return state if isinstance(state, InstanceState) else None

    def value(self, name: str) -> Any:
        state = self.state
        if (
            state is None
            or (state.has_identity and not state.modified)
            or name not in state.mapper.column_attrs
        ):
            return _loading(name, lambda: member(self.item, name))
        column = state.mapper.column_attrs[name].columns[0]
        for link in _assigned_parents(state):
            for local, remote in link.local_remote_pairs or ():
                if local.shares_lineage(column) and isinstance(column, Column):
                    parent = state.dict.get(link.key)
                    key = link.mapper.get_property_by_column(remote).key
                    return None if parent is None else Row(parent).value(key)
        if not state.has_identity:
            return self._new_value(state, name, column)
        if _is_outdated(state, name, column):
            raise UnreadableError
        return _loading(name, lambda: member(self.item, name))

    def rounded(self, name: str, places: int | None) -> Any:
        """In the check of a write, only the database knows the result of its own rounding."""
        value, state = self.value(name), self.state
        if state is None or not self.is_written or places is None or _fits(value, places):
            return value
        if not state.has_identity or _is_changed(state, name):
            raise UnreadableError
        if state.session is None or state.async_session is not None:
            return value
        # A flush leaves the attribute as it was assigned.
        state.session.expire(self.item, [name])
        return self.value(name)

    def _new_value(self, state: State, name: str, column: Expression) -> Any:
        """An INSERT also replaces an explicit `None` with the default."""
        if not isinstance(column, Column):
            if name in state.dict:
                return state.dict[name]
            raise UnreadableError
        has_default = column.default is not None or column.server_default is not None
        if state.dict.get(name) is not None or (name in state.dict and not has_default):
            return state.dict[name]
        # A listener can set any column.
        if self.is_written and not state.mapper.dispatch.before_insert:
            if isinstance(column.default, ColumnDefault) and column.default.is_scalar:
                return column.default.arg
            if column.nullable and not has_default:
                return None
        raise UnreadableError


class Link:
    """A relationship along one pair of columns."""

    def __init__(self, link: RelationshipProperty[Any]) -> None:
        self.property = link
        pairs = link.local_remote_pairs or ()
        self.local, self.remote = next(
            it for it in pairs if link.primaryjoin.compare(it[0] == it[1])
        )
        self._local_name = link.parent.get_property_by_column(self.local).key
        is_direct = link.secondary is None
        self._remote_name = link.mapper.get_property_by_column(self.remote).key if is_direct else ""
        self._is_parent = link.direction is MANYTOONE

    def rows(self, row: Row) -> list[Row]:
        return [Row(item, row.is_written) for item in self._items(row)]

    def _items(self, row: Row) -> list[Any]:
        link, state = self.property, row.state
        if state is None:
            return self._loaded(row)
        is_given = _is_changed(state, link.key) or (
            link.key in state.dict and not state.has_identity
        )
        if is_given and not link.viewonly and not self._is_parent:
            return self._loaded(row)
        if link in _assigned_parents(state):
            return self._assigned(row, state)
        is_own_key = self.local.primary_key and not self._is_parent
        if is_own_key and not state.has_identity and state.dict.get(self._local_name) is None:
            return []
        if (key := row.value(self._local_name)) is None:
            return []
        if not state.has_identity:
            return self._query(state, key)
        is_fresh = link.key not in state.dict and not state.modified
        items = self._loaded(row)
        # An empty list does not show the key for which it was loaded.
        if self._agree(items, key) and (is_own_key or is_fresh or (items and self._remote_name)):
            return items
        has_no_loader = state.session is None or state.async_session is not None
        if has_no_loader and self._agree(items, key) and not state.modified:
            return items
        return self._query(state, key)

    def _loaded(self, row: Row) -> list[Any]:
        found = _loading(self.property.key, lambda: member(row.item, self.property.key))
        if not self.property.uselist:
            return [] if found is None else [found]
        return list(found.values() if isinstance(found, Mapping) else found)

    def _assigned(self, row: Row, state: State) -> list[Any]:
        parents = self._loaded(row)
        key = state.dict.get(self._local_name)
        if (
            key is not None
            and _is_changed(state, self._local_name)
            and not self._agree(parents, key)
        ):
            raise UnreadableError
        return parents

    def _agree(self, items: list[Any], key: object) -> bool:
        if self._is_parent:
            return [Row(item).value(self._remote_name) for item in items] == [key]
        return all(vars(item).get(self._remote_name, key) == key for item in items)

    def _query(self, state: State, key: object) -> list[Any]:
        link, session = self.property, state.session
        if session is None:
            warn_once(f"`{link}` is unknown: load it, or add the row to a session")
            raise UnreadableError
        query: Select[Any] = select(link.mapper).where(self.remote == key)
        if link.secondaryjoin is not None:
            query = query.where(link.secondaryjoin)
        items = _loading(link.key, lambda: list(session.scalars(query).unique()))
        # Loader criteria can hide a parent.
        if self._is_parent and not items:
            raise UnreadableError
        return items


def has_changes(state: State) -> bool:
    return state.modified and any(_is_changed(state, one.key) for one in state.attrs)


def _fits(value: object, places: int) -> bool:
    if isinstance(value, datetime):
        value = Decimal(value.microsecond).scaleb(-6)
    if not isinstance(value, Decimal | float):
        return True
    exponent = Decimal(str(value)).normalize().as_tuple().exponent
    return not isinstance(exponent, int) or exponent >= -places


def _loading(name: str, load: Callable[[], T]) -> T:
    """A detached row, `lazy="raise"` and an async session each refuse to load."""
    try:
        return load()
    except (InvalidRequestError, DetachedInstanceError) as error:
        warn_once(f"`{name}` is unknown, because it is not loaded: {type(error).__name__}")
        raise UnreadableError from None


def _is_changed(state: State, name: str) -> bool:
    return state.modified and state.attrs[name].history.has_changes()


def _assigned_parents(state: State) -> list[RelationshipProperty[Any]]:
    """Returns the relationships from which a flush will set a foreign key."""
    links = list(state.mapper.relationships) if state.modified else []
    parents = (link for link in links if link.direction is MANYTOONE and not link.viewonly)
    return [link for link in parents if _is_changed(state, link.key)]


def _is_outdated(state: State, name: str, column: Expression) -> bool:
    """Returns true if the database will compute the attribute anew from a changed row."""
    if isinstance(column, Column):
        is_computed = column.onupdate is not None or column.server_onupdate is not None
        return is_computed and not _is_changed(state, name) and has_changes(state)
    changed = [one for link in _assigned_parents(state) for one in link.local_columns]
    changed += (it.columns[0] for it in state.mapper.column_attrs if _is_changed(state, it.key))
    return any(
        (isinstance(part, Select) and has_changes(state))
        or (isinstance(part, Column) and any(map(part.shares_lineage, changed)))
        for part in visitors.iterate(column)
    )
