"""Compares the names of the Python, TypeScript and Rust libraries with those of a release."""

import ast
import re
from collections.abc import Iterator

from support.cluster import ROOT

CLIENT_KINDS = ("python ", "rust ", "typescript ")
PYTHON = ROOT / "clients/python/src/writ_client"
TYPESCRIPT = ROOT / "clients/typescript"
RUST_CRATES = ["writ-client", "writ-replica"]
# `Member` compiles only if an alternative of the union has the key.
PRELUDE = """
type Keys<T> = T extends unknown ? keyof T : never;
type Member<T, K extends Keys<T>> = T extends unknown ? (K extends keyof T ? T[K] : never) : never;
"""
# The entries of these generic types describe one instance.
INSTANCES = {"Resource": "<{ id: string }>"}


def python_entries() -> Iterator[str]:
    """The names that each module exports, with their members and parameters."""
    modules = {path.stem: ast.parse(path.read_text()).body for path in PYTHON.glob("*.py")}
    classes = {it.name: it for body in modules.values() for it in body if _is_class(it)}
    for stem, body in modules.items():
        module = f"writ_client.{stem}".removesuffix(".__init__")
        listed = [ast.literal_eval(it.value) for it in body if "__all__" in _names(it)]
        names = listed[0] if listed else [name for it in body for name in _names(it)]
        for name in names:
            yield f"python {module}.{name}"
            if name in classes:
                yield from _class(f"python {module}.{name}", classes[name], classes)


def rust_entries() -> Iterator[str]:
    """The public types with their fields, variants and methods, from rustfmt's layout."""
    for crate in RUST_CRATES:
        source = "\n".join(it.read_text() for it in (ROOT / "crates" / crate).glob("src/**/*.rs"))
        for name in re.findall(r"^pub (?:struct|enum) (\w+)", source, re.M):
            yield f"rust {crate} {name}"
            start = rf"^(?:pub struct|pub enum|impl(?:<.*>)?) {name}\b[^;{{]*\{{$"
            for body in re.findall(rf"{start}((?s:.*?))^\}}", source, re.M):
                members = re.findall(
                    r"^    (?:pub (?:const |async |fn )*|(?=[A-Z]))(\w+)", body, re.M
                )
                yield from (f"rust {crate} {name}.{member}" for member in members)


def typescript_assertions(entries: list[str]) -> str:
    """A module with a line for each entry, which compiles only if the client has that name."""
    lines = [PRELUDE]
    for number, entry in enumerate(entries):
        _, module, path = entry.split()
        name, *keys = path.split(".")
        source = TYPESCRIPT / "src" / (module.partition("/")[2] or "index")
        line = f'import {{ {name} as Name{number} }} from "{source}.js";'
        if keys:
            member = f"Name{number}{INSTANCES.get(name, '')}"
            for key in keys:
                member = f'Member<{member}, "{key}">'
            line += f" type Entry{number} = {member};"
        lines.append(f"{line} // {entry}")
    return "\n".join(lines)


def _class(name: str, node: ast.ClassDef, classes: dict[str, ast.ClassDef]) -> Iterator[str]:
    for base in (ast.unparse(it).partition("[")[0] for it in node.bases):
        if base in classes:
            yield from _class(name, classes[base], classes)
    for member in node.body:
        if isinstance(member, ast.AnnAssign):
            yield f"{name}.{ast.unparse(member.target)}"
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
            method = name if member.name == "__init__" else f"{name}.{member.name}"
            yield method
            for parameter in *member.args.args, *member.args.kwonlyargs:
                yield f"{method} argument {parameter.arg}"
            for target in ast.walk(member):
                if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store):
                    yield f"{name}.{target.attr}"


def _names(node: ast.stmt) -> list[str]:
    if isinstance(node, ast.Assign):
        return [ast.unparse(target) for target in node.targets]
    return [node.name] if hasattr(node, "name") else []


def _is_class(node: ast.stmt) -> bool:
    return isinstance(node, ast.ClassDef)
