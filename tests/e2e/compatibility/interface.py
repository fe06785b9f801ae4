"""Lists the names and numbers that scripts, dashboards and other nodes depend on.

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
import yaml
from botocore.exceptions import ClientError
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorSet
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
ALERTS = "deploy/monitoring/alerts.yaml"


def entries(cluster: Cluster, tree: Path) -> set[str]:
    """The interface of the cluster's binary and of a source tree. Writes to the cluster."""
    found = {*commands(cluster), *settings(cluster), *protos(tree / PROTOS), *prefixes(cluster)}
    found.update(http_routes.entries(cluster), operation_routes(cluster), alerts(tree / ALERTS))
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
    """The paths of the operations listener, and its metrics with their types and label names."""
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
            elif not line.startswith("#"):
                yield from (f"label {name} {label}" for label in re.findall(r'[{,](\w+)="', line))


def protos(directory: Path):
    """The methods, fields and enum values of all proto files below a directory."""
    files = [path.relative_to(directory) for path in directory.rglob("*.proto")]
    with tempfile.NamedTemporaryFile() as output:
        protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", f"-o{output.name}"]
        subprocess.run([*protoc, *files], cwd=directory, check=True)
        descriptors = FileDescriptorSet.FromString(output.read())
    for file in descriptors.file:
        yield from _types(file.package, file.message_type, file.enum_type)
        for service in file.service:
            for method in service.method:
                request = "stream " * method.client_streaming + _short(method.input_type)
                reply = "stream " * method.server_streaming + _short(method.output_type)
                signature = f"{method.name}({request}) returns ({reply})"
                yield f"grpc {file.package}.{service.name} rpc {signature}"


def chart_values(schema: Json, prefix: str = "") -> Iterator[str]:
    """The values that the chart's schema names. A reference to a definition counts as one."""
    for name, value in schema.get("properties", {}).items():
        yield f"chart {prefix}{name}"
        yield from chart_values(value, f"{prefix}{name}.")


def alerts(rules: Path) -> Iterator[str]:
    """The names of the alerts in a Prometheus rules file."""
    for group in yaml.safe_load(rules.read_text())["groups"]:
        yield from (f"alert {rule['alert']}" for rule in group["rules"] if "alert" in rule)


def output_of(cluster: Cluster, *arguments: str) -> str:
    """The standard output of a `writ` command that must succeed."""
    done = cluster.writ(*arguments)
    assert done.returncode == 0, f"writ {' '.join(arguments)}: {done.stdout}{done.stderr}"
    return done.stdout


def _types(scope: str, messages, enums):
    for enum in enums:
        for value in enum.value:
            yield f"proto {scope}.{enum.name} {value.name} = {value.number}"
    for message in messages:
        name = f"{scope}.{message.name}"
        maps = {it.name: it.field for it in message.nested_type if it.options.map_entry}
        for field in message.field:
            yield f"proto {name} {_field_type(field)} {field.name} = {field.number}"
            # A recording may name a map as its source does, instead of by its entries' type.
            if entry := maps.get(_short(field.type_name)):
                kind = f"map<{', '.join(map(_field_type, entry))}>"
                yield f"proto {name} {kind} {field.name} = {field.number}"
        yield from _types(name, message.nested_type, message.enum_type)


def _field_type(field: FieldDescriptorProto) -> str:
    scalar = FieldDescriptorProto.Type.Name(field.type).removeprefix("TYPE_").lower()
    name = _short(field.type_name) or scalar
    if field.label == FieldDescriptorProto.LABEL_REPEATED:
        return f"repeated {name}"
    return f"optional {name}" if field.proto3_optional else name


def _short(type_name: str) -> str:
    return type_name.rpartition(".")[2]
