"""Prints rustdoc's types so that two spellings of one type give the same text.

Aliases and `Self` are expanded, generic parameters are numbered, and parameter names are dropped.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Self

from api_exports import Definition, Json, Workspace, variant


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(filter(None, parts))
    return f"<{text}>" if text else ""


@dataclass(frozen=True)
class Printer:
    workspace: Workspace
    # The name of each exported type and trait. Both versions use the same names.
    names: dict[Definition, str]
    crate: Json
    # The text for `Self` and for each generic parameter in scope.
    scope: dict[str, str] = field(default_factory=dict)

    def within(self, generics: Json) -> Self:
        scope = dict(self.scope)
        for parameter in generics["params"]:
            prefix = "'l" if "lifetime" in parameter["kind"] else "T"
            scope[parameter["name"]] = f"{prefix}{len(scope)}"
        return replace(self, scope=scope)

    def name(self, item: Definition) -> str:
        # A type without a public path can move freely.
        return self.names.get(item, item.path.rpartition("::")[2] if item.body else item.path)

    def type(self, value: Json) -> str:
        kind, body = variant(value)
        match kind:
            case "resolved_path":
                return self.path(body)
            case "generic" | "primitive" | "lifetime" | "outlives" | "param":
                return "" if body in (None, "'_") else self.scope.get(body, str(body))
            case "type":
                return self.type(body)
            case "const" | "constant":
                return self.type({"generic": body["value"] or body["expr"]})
            case "tuple":
                return f"({', '.join(map(self.type, body))})"
            case "slice":
                return f"[{self.type(body)}]"
            case "array":
                return f"[{self.type(body['type'])}; {self.type({'generic': body['len']})}]"
            case "borrowed_ref" | "raw_pointer":
                lifetime = self.type({"lifetime": body.get("lifetime")})
                words = [lifetime, "mut" * body["is_mutable"], self.type(body["type"])]
                return ("&" if kind == "borrowed_ref" else "*") + " ".join(filter(None, words))
            case "impl_trait":
                return f"impl {self.bounds(body)}"
            case "dyn_trait":
                traits = [{"resolved_path": bound["trait"]} for bound in body["traits"]]
                return f"dyn {self.bounds([*traits, {'lifetime': body['lifetime']}])}"
            case "trait_bound":
                return ("?" if body["modifier"] == "maybe" else "") + self.path(body["trait"])
            case "use":
                return f"use<{', '.join(map(self.type, body))}>"
            case "function_pointer":
                generics = {"params": body["generic_params"], "where_predicates": []}
                return self.function({**body, "generics": generics})
            case "qualified_path":
                trait = f" as {self.path(body['trait'])}" if body["trait"] else ""
                member = body["name"] + angled(self._arguments(body["args"]))
                return f"<{self.type(body['self_type'])}{trait}>::{member}"
        raise SystemExit(f"rustdoc's JSON has an unknown kind of type: {kind}")

    def path(self, path: Json) -> str:
        item, arguments = self.workspace.resolve(self.crate, path["id"]), path["args"]
        if item.kind != "type_alias" or not item.body:
            return self.name(item) + angled(self._arguments(arguments))
        given = self._arguments(arguments)
        alias = replace(self, crate=item.crate, scope={})
        for parameter in item.body["generics"]["params"]:
            kind, body = variant(parameter["kind"])
            text = given.pop(0) if given else alias._default(kind, body)
            alias.scope[parameter["name"]] = text
        return alias.type(item.body["type"])

    def bounds(self, bounds: Json) -> str:
        return " + ".join(sorted(filter(None, map(self.type, bounds))))

    def function(self, body: Json) -> str:
        inner, signature = self.within(body["generics"]), body["sig"]
        inputs = [
            ("self: " if name == "self" else "") + inner.type(value)
            for name, value in signature["inputs"]
        ]
        output = inner.type(signature["output"] or {"tuple": []})
        words = "".join(f"{word} " for word in ("async", "unsafe") if body["header"][f"is_{word}"])
        return f"{words}fn{inner.generics(body['generics'])}({', '.join(inputs)}) -> {output}"

    def generics(self, generics: Json) -> str:
        """The parameters, then their bounds, whether those are inline or in a `where` clause."""
        parameters, bounded = [], []
        for parameter in generics["params"]:
            kind, body = variant(parameter["kind"])
            if not body.get("is_synthetic"):
                name, default = self.scope[parameter["name"]], self._default(kind, body)
                declared = f"const {name}: {self.type(body['type'])}" if kind == "const" else name
                parameters.append(f"{declared} = {default}" if default else declared)
                bounded.append((name, body))
        for _, body in map(variant, generics["where_predicates"]):
            bounded.append((self.type(body.get("type") or {"lifetime": body["lifetime"]}), body))
        bounds = {
            f"{name}: {self.type(bound)}"
            for name, body in bounded
            for bound in body.get("bounds") or [{"lifetime": it} for it in body.get("outlives", [])]
        }
        return angled([*parameters, *sorted(bounds)])

    def _default(self, kind: str, parameter: Json) -> str:
        default = parameter.get("default")
        return self.type(default) if default and kind == "type" else default or ""

    def _arguments(self, arguments: Json) -> list[str]:
        if not arguments:
            return []
        kind, body = variant(arguments)
        if kind == "parenthesized":
            return [
                self.type({"tuple": body["inputs"]}),
                self.type(body["output"] or {"tuple": []}),
            ]
        texts = list(map(self.type, body["args"]))
        for constraint in body["constraints"]:
            kind, value = variant(constraint["binding"])
            text = f" = {self.type(value)}" if kind == "equality" else f": {self.bounds(value)}"
            texts.append(constraint["name"] + text)
        return texts
