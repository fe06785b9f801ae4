"""Finds a plan's tests of an enum's stored names. Policies see the members' values.

Release 0.3.0 showed policies the stored names. A `Deny` from then must not vanish silently.
"""

import re
from collections.abc import Callable, Iterator, Mapping

from ._replies import Json


def stored_name(tree: Json, column: str, values: Mapping[str, str]) -> str | None:
    """Returns a stored name that a test matches, although it does not match that name's value."""
    for matches in _tests(tree, column):
        for name, value in values.items():
            if matches(name) and not matches(value):
                return name
    return None


def _tests(node: Json, column: str) -> Iterator[Callable[[str], bool]]:
    for operand in node.get("operands", ()):
        yield from _tests(operand, column)
    parts = [*node.get("text", ()), *node.get("pattern", ())]
    if column in (node.get("column"), *(part.get("column") for part in parts)):
        yield lambda text: _matches(node, text)


def _matches(node: Json, text: str) -> bool:
    if node["op"].endswith("ignore_case"):
        text = text.lower()
    if node["op"].startswith("starts_with"):
        return text.startswith(node["value"])
    if node["op"] != "like":
        return text in node.get("values", [node.get("value")])
    if len(node["text"]) > 1 or any("column" in part for part in node["pattern"]):
        # The result depends on other columns too.
        return any(text in part.get("text", "") for part in node["text"] + node["pattern"])
    wildcards = {"*": ".*", "?": "."}
    parts = (wildcards.get(it.get("wildcard")) or re.escape(it["text"]) for it in node["pattern"])
    return bool(re.fullmatch("".join(parts), text, re.DOTALL))
