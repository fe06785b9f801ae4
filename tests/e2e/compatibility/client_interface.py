"""Compares the Python and TypeScript clients with their entries in a release's interface.

Each parameter, member and alternative of a union is an entry of its own, so an addition passes.
"""

import ast
import re
from collections.abc import Iterator

from support.cluster import ROOT

CLIENT_KINDS = ("python ", "typescript ")
PYTHON = ROOT / "clients/python/src/writ_client"
TYPESCRIPT = ROOT / "clients/typescript"
# Each assertion is one line that compiles only if its condition holds.
PRELUDE = """
type Holds<Condition extends true> = Condition;
type Fits<Part, Whole> = [Part] extends [Whole] ? true : false;
// An entry names an alternative of a union, or a part of an intersection.
type Has<Whole, Part> = true extends Fits<Part, Whole> | Fits<Whole, Part> ? true : false;
type Member<T, K> = T extends unknown ? (K extends keyof T ? T[K] : never) : never;
type Optional<T, K> = T extends unknown ? K extends keyof T ? Fits<{}, Pick<T, K>> : never : never;
type Middleware = (...parameters: never[]) => unknown;
// Entries name these type parameters and private types.
type Row = { id: string };
type Action = string;
type Type = FieldType;
type IncomingMessage = import("node:http").IncomingMessage;
type Duplex = import("node:stream").Duplex;
type Supplied = Subject | null | undefined;
type UpgradeListener = (request: IncomingMessage, socket: Duplex, head: Buffer) => void;
declare const VARIABLE_TYPES: ["text", "char", "enum", "integer", "uuid"];
"""
# Each entry of these generic types describes this instance.
INSTANCES = {"Declaration": "Declaration<Row>", "Resource": "Resource<Row>"}
# Corrections of entries that are not valid as recorded.
CORRECTIONS = {
    # The recording of 74595422 splits this method at each `|` of its result.
    r"Declaration\.load\?\( path: .+": (
        "Declaration.load?(path: Record<string, string>, request: IncomingMessage): "
        "Row | null | undefined | PromiseLike<Row | null | undefined>"
    ),
    # It lists the default of the type parameter as alternatives of the interface.
    r"Column: (.+)": r"Column.type: \1",
}


def python_entries() -> Iterator[str]:
    """The names that each module exports, with their members and signatures as in the source."""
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


def typescript_assertions(entries: list[str]) -> str:
    """A module that compiles only if the client has the entries. A comment names each line's."""
    lines = [PRELUDE]
    for number, entry in enumerate(entries):
        _, module, rest = entry.split(" ", 2)
        if rest.isidentifier():
            source = TYPESCRIPT / "src" / (module.partition("/")[2] or "index")
            lines.append(f'import {{ {rest} }} from "{source}.js"; // {entry}')
        else:
            conditions = ", ".join(f"Holds<{condition}>" for condition in _conditions(rest))
            lines.append(f"type Entry{number} = [{conditions}]; // {entry}")
    return "\n".join(lines)


def _conditions(entry: str) -> list[str]:
    for pattern, corrected in CORRECTIONS.items():
        if found := re.fullmatch(pattern, entry):
            entry = found.expand(corrected)
    if found := re.fullmatch(r"([\w.]+\??)(\(.*\)): (.+)", entry):
        entry = f"{found[1]}: {found[2]} => {found[3]}"
    if found := re.fullmatch(r"(\w+) extends (\w+)", entry):
        return [f"Fits<{found[1]}, {found[2]}>"]
    if found := re.fullmatch(r"([\w.]+) argument (\d+): (.+)", entry):
        return [f"Fits<{found[3]}, Parameters<{_function(found[1])}>[{int(found[2]) - 1}]>"]
    if found := re.fullmatch(r"([\w.]+)\((\d+) required\)(?: -> (.+))?", entry):
        parameters = ", ".join(f"p{index}: never" for index in range(int(found[2])))
        return [f"Fits<{_function(found[1])}, ({parameters}) => {found[3] or 'void'}>"]
    path, optional, kind = re.fullmatch(r"([\w.]+)(\??): (.+)", entry).groups()
    member, *keys = path.split(".")
    member = INSTANCES.get(member, member)
    if not keys:
        return [f"Has<{member}, {kind}>"]
    for key in keys:
        owner, member = member, f'Member<{member}, "{key}">'
    wanted = "true" if optional else "false"
    return [f"Has<{member}, {kind}>", f'Fits<{wanted}, Optional<{owner}, "{keys[-1]}">>']


def _function(path: str) -> str:
    owner, _, method = path.partition(".")
    if method == "constructor":
        return f"(...parameters: ConstructorParameters<typeof {owner}>) => void"
    return f'{INSTANCES.get(owner, owner)}["{method}"]' if method else f"typeof {owner}"


def _class(name: str, node: ast.ClassDef, classes: dict[str, ast.ClassDef]) -> Iterator[str]:
    for base in map(ast.unparse, node.bases):
        yield f"{name} extends {base}"
        if base in classes:
            yield from _class(name, classes[base], classes)
    optional = "?" * ("total=False" in map(ast.unparse, node.keywords))
    for member in node.body:
        if isinstance(member, ast.AnnAssign):
            field = f"{name}.{ast.unparse(member.target)}{optional}"
            yield from (f"{field}: {kind}" for kind in _alternatives(member.annotation))
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
            yield from _method(f"{name}.{member.name}", member)
            for target in ast.walk(member):
                if isinstance(target, ast.Attribute) and isinstance(target.ctx, ast.Store):
                    yield f"{name}.{target.attr}"


def _method(name: str, node: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[str]:
    given = node.args
    positional = [*given.posonlyargs, *given.args][1:]
    required = positional[: len(positional) - len(given.defaults)]
    required += [it for it, has in zip(given.kwonlyargs, given.kw_defaults, strict=True) if not has]
    result = ast.unparse(node.returns)
    prefix = "async " * isinstance(node, ast.AsyncFunctionDef)
    yield f"{name}({', '.join(it.arg for it in required)}) -> {prefix}{result}"
    labels = {f"{index} {it.arg}": it for index, it in enumerate(positional, 1)}
    labels |= {f"keyword {it.arg}": it for it in given.kwonlyargs}
    for label, parameter in (labels | {"*": given.vararg, "**": given.kwarg}).items():
        for kind in _alternatives(parameter.annotation) if parameter else ():
            yield f"{name} argument {label}: {kind}"


def _alternatives(kind: ast.expr) -> list[str]:
    if isinstance(kind, ast.BinOp):
        return _alternatives(kind.left) + _alternatives(kind.right)
    return [ast.unparse(kind)]


def _names(node: ast.stmt) -> list[str]:
    if isinstance(node, ast.Assign):
        return [ast.unparse(target) for target in node.targets]
    return [node.name] if hasattr(node, "name") else []


def _is_class(node: ast.stmt) -> bool:
    return isinstance(node, ast.ClassDef)
