"""Reads the rustdoc JSON of a workspace, and resolves each public path to its definition."""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

Json = Any
# A path and its namespace: a module and a function may share a path.
Export = tuple[str, str]
NAMESPACES = {"function": "value", "constant": "value", "static": "value", "macro": "macro"}


def variant(value: Json) -> tuple[str, Json]:
    """The tag and the content of a serialized Rust enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


@dataclass(frozen=True)
class Definition:
    """An item, under the path at which it is defined. An item of a dependency has no `body`."""

    path: str
    kind: str
    crate: Json = field(default=None, compare=False, repr=False)
    body: Json = field(default=None, compare=False, repr=False)


class Workspace:
    def __init__(self, directory: Path) -> None:
        crates = [json.loads(path.read_bytes()) for path in sorted(directory.glob("*.json"))]
        if not crates:
            raise SystemExit(f"{directory} has no rustdoc JSON")
        self._definitions: dict[tuple[str, str], Definition] = {}
        for crate in crates:
            for number, summary in crate["paths"].items():
                if summary["crate_id"] == 0 and number in crate["index"]:
                    key = "::".join(summary["path"]), summary["kind"]
                    _, body = variant(crate["index"][number]["inner"])
                    self._definitions[key] = Definition(*key, crate, body)
        self.exports: dict[Export, Definition] = {}
        for crate in crates:
            root = self.resolve(crate, crate["root"])
            self._export((root.path, "type"), root, ())

    def resolve(self, crate: Json, number: int) -> Definition:
        """Follows an id to its definition, which may be in another crate."""
        summary = crate["paths"][str(number)]
        key = "::".join(summary["path"]), summary["kind"]
        return self._definitions.get(key) or Definition(*key)

    def _export(self, export: Export, item: Definition, parents: tuple[Definition, ...]) -> None:
        self.exports[export] = item
        if item.kind == "module" and item.body and item not in parents:
            for (name, namespace), child in self._children(item, ()).items():
                self._export((f"{export[0]}::{name}", namespace), child, (*parents, item))

    def _children(
        self, parent: Definition, importers: tuple[Definition, ...]
    ) -> dict[Export, Definition]:
        """The public names in a module or enum. A named item shadows one from a glob."""
        if parent.body is None:
            return {(f"{{{parent.path}::*}}", "type"): parent}
        children: dict[Export, Definition] = {}
        for name, is_public, child in sorted(self._declared(parent), key=lambda it: it[0] != "*"):
            key = name, NAMESPACES.get(child.kind, "type")
            if not is_public:
                children.pop(key, None)
            elif name != "*":
                children[key] = child
            elif child not in importers:
                children |= self._children(child, (*importers, parent))
        return children

    def _declared(self, parent: Definition) -> Iterator[tuple[str, bool, Definition]]:
        crate = parent.crate
        for number in parent.body["variants" if parent.kind == "enum" else "items"]:
            item = crate["index"][str(number)]
            kind, body = variant(item["inner"])
            is_public = item["visibility"] == "public" or kind == "variant"
            if kind == "use":
                name = "*" if body["is_glob"] else body["name"]
                yield name, is_public, self.resolve(crate, body["id"])
            elif kind not in ("impl", "extern_crate") and item["name"] != "_":
                yield item["name"], is_public, self.resolve(crate, number)
