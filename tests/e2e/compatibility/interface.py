"""Lists the names that scripts, dashboards and clients depend on.

Each entry is one line that starts with its kind. No entry contains help text or a comment.
"""

import json
import re
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import requests
from botocore.exceptions import ClientError
from google.protobuf.descriptor import Descriptor
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from support import http_routes
from support.clients import Json
from support.cluster import Cluster, answers_200

# A node cannot list its paths, so this module probes them. Add new paths here.
OPS_PATHS = ["/livez", "/metrics", "/readyz"]
PREFIXES = [
    "/~all/",
    "/~all/~confirmed/",
    "/~confirmed/",
    "/~latest/",
    "/~latest/~propagated/",
    "/~node:1,3/",
    "/~propagated/",
    "/~quorum/",
    "/~region:local/",
    "/~regions/",
    "/~serving/",
    "/~strict/",
]
# The files and folders of the repository that `entries` reads.
PROTOS = "proto"
CHART_SCHEMA = "deploy/helm/writ/values.schema.json"
# The manual shows the messages of these services.
TYPED_SERVICES = ["Authorization", "ChangeFeed", "Plans", "Propagation"]


def entries(cluster: Cluster, tree: Path) -> set[str]:
    """The interface of the cluster's binary and of a source tree. Writes to the cluster."""
    found = {*commands(cluster), *settings(cluster), *protos(tree / PROTOS), *prefixes(cluster)}
    found.update(http_routes.entries(cluster), operation_routes(cluster))
    found.update(chart_values(json.loads((tree / CHART_SCHEMA).read_text())))
    # Some metrics appear only after the first write or wait.
    cluster.wait()
    return found | set(operations(cluster))


def commands(cluster: Cluster, *words: str):
    """A command with its flags, environment variables and subcommands, from clap's help layout."""
    command = " ".join(("cli", "writ", *words))
    yield command
    text = output_of(cluster, *words, "--help")
    for flags in re.findall(r"^  (?:(-\w), |    )(--[\w-]+)", text, re.M):
        yield from (f"{command} {flag}" for flag in flags if flag)
    yield from (f"{command} {flag}={value}" for flag, value in flag_values(text))
    yield from (f"env {name}" for name in re.findall(r"\[env:\s+(\w+)", text))
    listed = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (\S+)", listed, re.M):
        if name != "help":
            yield from commands(cluster, *words, name)


def flag_values(help_text: str) -> Iterator[tuple[str, str]]:
    """Each flag with each of its values. Clap lists them in brackets, or one on each line."""
    parts = re.split(r"^  (?:-\w, |    )(--[\w-]+)", help_text, flags=re.M)
    for flag, text in zip(parts[1::2], parts[2::2], strict=True):
        for listed in re.findall(r"\[possible\s+values:([^]]+)\]", text):
            yield from ((flag, value.strip()) for value in listed.split(","))
        lines = text.partition("Possible values:")[2]
        yield from ((flag, value) for value in re.findall(r"^ +- ([\w-]+)", lines, re.M))


def settings(cluster: Cluster):
    """The keys of the configuration file. The binary prints an unset key as a comment."""
    section = ""
    for line in output_of(cluster, "server", "config").splitlines():
        if found := re.fullmatch(r"\[([\w.]+)\]", line):
            section = f"{found[1]}."
        elif found := re.match(r"(?:# )?(\w+) = ", line):
            yield f"config {section}{found[1]}"


def prefixes(cluster: Cluster):
    """The path prefixes through which the AWS endpoint accepts a write."""
    for index, prefix in enumerate(PREFIXES):
        try:
            cluster.iam(1, prefix=prefix).create_user(UserName=f"prefix-{index}")
        except ClientError as error:
            print(f"{prefix}: {error}", file=sys.stderr)
        else:
            yield f"prefix {prefix}"


def operation_routes(cluster: Cluster) -> Iterator[str]:
    """The operations that the node describes, and for which it demands a credential."""
    described = requests.get(f"{cluster.endpoint(1)}/v1/openapi.json", timeout=60).json()
    for path in described["paths"]:
        if re.fullmatch(r"/v1/[A-Z]\w+", path) and demands_credential(cluster, path):
            yield f"http POST {path}"


def demands_credential(cluster: Cluster, path: str) -> bool:
    return requests.post(cluster.endpoint(1) + path, json={}, timeout=60).status_code == 401


def operations(cluster: Cluster):
    """The paths of the operations listener, and its metrics with their types."""
    for number in cluster.numbers():
        command = cluster.node_command(number)
        base = f"http://{command[command.index('--listen-ops') + 1]}"
        yield from (f"ops {path}" for path in OPS_PATHS if answers_200(base + path))
        with urllib.request.urlopen(f"{base}/metrics", timeout=10) as reply:
            lines = reply.read().decode().splitlines()
        for line in lines:
            if line.startswith("# TYPE "):
                name, kind = line.split()[2:]
                yield f"metric {name} {kind}"


def protos(directory: Path) -> Iterator[str]:
    """The gRPC methods below a directory, and the numbered fields of the `TYPED_SERVICES`."""
    files = [path.relative_to(directory) for path in directory.rglob("*.proto")]
    with tempfile.NamedTemporaryFile() as output:
        protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", f"-o{output.name}"]
        subprocess.run([*protoc, "--include_imports", *files], cwd=directory, check=True)
        descriptors = FileDescriptorSet.FromString(output.read())
    pool = DescriptorPool()
    for file in descriptors.file:
        pool.Add(file)
        for service in pool.FindFileByName(file.name).services_by_name.values():
            for method in service.methods:
                entry = f"grpc {service.full_name}/{method.name}"
                yield entry
                if service.name in TYPED_SERVICES:
                    yield from _fields(f"{entry} request", method.input_type)
                    yield from _fields(f"{entry} reply", method.output_type)


def chart_values(schema: Json, prefix: str = "") -> Iterator[str]:
    """The values that the chart's schema names. A reference to a definition counts as one."""
    for name, value in schema.get("properties", {}).items():
        yield f"chart {prefix}{name}"
        yield from chart_values(value, f"{prefix}{name}.")


def unannounced(missing: list[str], changelog: str) -> list[str]:
    """The missing entries whose name is in no code span of the changelog's newest section.

    The name of a dropped command, class or method covers its flags, members and fields.
    """
    spans = "\n".join(re.findall(r"`([^`\n]+)`", changelog.split("\n## ")[1]))
    owners = tuple(entry + separator for entry in missing for separator in " .=")
    return [
        entry
        for entry in missing
        if not entry.startswith(owners)
        and not re.search(rf"(?<![\w-]){re.escape(_name(entry))}(_total)?(?![\w-])", spans)
    ]


def output_of(cluster: Cluster, *arguments: str) -> str:
    """The standard output of a `writ` command that must succeed."""
    done = cluster.writ(*arguments)
    assert done.returncode == 0, f"writ {' '.join(arguments)}: {done.stdout}{done.stderr}"
    return done.stdout


def _fields(prefix: str, message: Descriptor, outer: tuple[Descriptor, ...] = ()) -> Iterator[str]:
    for field in message.fields:
        yield f"{prefix}.{field.name} = {field.number}"
        inner = field.message_type
        if inner and inner.GetOptions().map_entry:
            inner = inner.fields_by_name["value"].message_type
        if inner and inner not in (*outer, message):
            yield from _fields(f"{prefix}.{field.name}", inner, (*outer, message))


def _name(entry: str) -> str:
    kind, *words = entry.partition(" = ")[0].split()
    if kind == "cli":
        return words[-1].rpartition("=")[2] if words[-1].startswith("-") else " ".join(words)
    if kind in ("grpc", "python", "rust", "typescript"):
        return re.split("[./]", words[-1])[-1]
    return words[0] if kind == "metric" else words[-1]
