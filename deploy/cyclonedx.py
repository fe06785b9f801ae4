"""Prints the crates of the `writ` binary as a CycloneDX 1.6 document. `deploy/sbom` runs it.

The graph comes from `cargo tree`, which resolves features as a build of `writ` alone does.
`cargo metadata` would add the crates that only tests and other workspace members turn on.
"""

import json
import subprocess
import tomllib
from pathlib import Path
from typing import Any
from urllib.parse import quote

ROOT = Path(__file__).resolve().parents[1]

Json = dict[str, Any]


def main() -> None:
    metadata = json.loads(cargo("metadata", "--format-version", "1"))
    packages = {purl(it["name"], it["version"]): it for it in metadata["packages"]}
    lock = tomllib.loads((ROOT / "Cargo.lock").read_text())
    checksums = {purl(it["name"], it["version"]): it.get("checksum") for it in lock["package"]}
    built, linked = graph("normal,build"), graph("normal,no-proc-macro")
    binary, *libraries = (component(packages[crate], checksums[crate]) for crate in built)
    for library in libraries:
        # CycloneDX calls a component "excluded" if only the build runs it.
        library["scope"] = "required" if library["purl"] in linked else "excluded"
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": binary | {"type": "application"}},
        "components": sorted(libraries, key=lambda library: library["purl"]),
        "dependencies": [
            {"ref": crate, "dependsOn": sorted(built[crate])} for crate in sorted(built)
        ],
    }
    print(json.dumps(document, indent=2))


def graph(edges: str) -> dict[str, set[str]]:
    """The direct dependencies of each crate, by package URL. The binary comes first."""
    dependencies: dict[str, set[str]] = {}
    ancestors: list[str] = []
    tree = cargo("tree", "-p", "writ", "--edges", edges, "--prefix", "depth", "--format", " {p}")
    for line in tree.splitlines():
        depth, name, version = line.split()[:3]
        crate = purl(name, version.removeprefix("v"))
        del ancestors[int(depth) :]
        if ancestors:
            dependencies[ancestors[-1]].add(crate)
        dependencies.setdefault(crate, set())
        ancestors.append(crate)
    return dependencies


def component(package: Json, checksum: str | None) -> Json:
    url = purl(package["name"], package["version"])
    entry: Json = {"type": "library", "bom-ref": url, "purl": url}
    entry |= {key: package[key] for key in ("name", "version", "description") if package[key]}
    if package["license"]:
        # Old manifests write `MIT/Apache-2.0`, which is not an SPDX expression.
        choices = (choice.strip() for choice in package["license"].split("/"))
        entry["licenses"] = [{"expression": " OR ".join(choices)}]
    if checksum:
        entry["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    if package["repository"]:
        entry["externalReferences"] = [{"type": "vcs", "url": package["repository"]}]
    return entry


def purl(name: str, version: str) -> str:
    return f"pkg:cargo/{name}@{quote(version)}"


def cargo(*arguments: str) -> str:
    command = ["cargo", *arguments, "--locked", "--color", "never"]
    return subprocess.check_output(command, cwd=ROOT, text=True)


if __name__ == "__main__":
    main()
