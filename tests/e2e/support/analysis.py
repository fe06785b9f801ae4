"""An account for tests of `writ access`."""

import json
from pathlib import Path
from subprocess import CompletedProcess
from typing import Any

from botocore import xform_name

from support.calls import of
from support.clients import Json
from support.cluster import REPLICAS, WRITERS, Cluster, Credentials
from support.statements import allow, policy, trusts

REPLICA = WRITERS + REPLICAS
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"
WIDER, UNDECIDED = 4, 5
EVERYTHING = policy(allow("*"))


class Account:
    """Makes entities that every node has when the call returns."""

    def __init__(self, cluster: Cluster, directory: Path, number: str = "") -> None:
        """With a number, it creates that account. Otherwise it uses the first one."""
        self.cluster, self.iam, self.directory = cluster, cluster.iam(1, prefix="~all"), directory
        self.id = number or cluster.account_id
        self.env: dict[str, str] = {}
        if number:
            printed = cluster.writ("account", "create", number).stdout
            self.env = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
            key = self.env["AWS_ACCESS_KEY_ID"], self.env["AWS_SECRET_ACCESS_KEY"]
            cluster.wait()
            self.iam = cluster.iam(1, *key, prefix="~all")

    def arn(self, resource: str) -> str:
        return f"arn:aws:iam::{self.id}:{resource}"

    def file(self, text: str) -> Path:
        (self.directory / "policy.json").write_text(text)
        return self.directory / "policy.json"

    def managed(self, name: str, text: str) -> str:
        return self.iam.create_policy(PolicyName=name, PolicyDocument=text)["Policy"]["Arn"]

    def user(self, name: str, *statements: Json, **more: Any) -> str:
        arn = self.iam.create_user(UserName=name, **more)["User"]["Arn"]
        if statements:
            text = policy(*statements)
            self.iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=text)
        return arn

    def role(self, name: str, trust: Json, *statements: Json) -> str:
        made = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy(trust))
        if statements:
            text = policy(*statements)
            self.iam.put_role_policy(RoleName=name, PolicyName="own", PolicyDocument=text)
        return made["Role"]["Arn"]

    def access(self, *question: Any, env: Json | None = None) -> CompletedProcess[str]:
        return self.cluster.writ(
            "access", *question, "--endpoint", self.cluster.grpc(REPLICA), env=env or self.env
        )

    def report(self, *question: Any) -> Json:
        answer = self.access(*question, "-o", "json")
        assert answer.returncode == 0, answer.stderr
        return json.loads(answer.stdout)

    def changes(self, *change: Any) -> list[tuple[str, ...]]:
        """Each difference as its sign, principal, action pattern and conditions."""
        return [
            (
                "+" if one["gains"] else "-",
                one["caller"] or one["principal"].split(":")[5],
                one["action_pattern"],
                *one["conditions"],
            )
            for one in self.report("compare", *change)["differences"]
        ]

    def allows(self, one: Json) -> bool:
        context = [f"--context={key}={it}" for key, all in one["context"].items() for it in all]
        request = [f"--{name}={one[name]}" for name in ("principal", "action", "resource")]
        # An example lists all its keys. A comparison covers the principal's side of `AssumeRole`.
        if one["action"] == "sts:AssumeRole":
            trust = self.directory / "trust.json"
            trust.write_text(policy(trusts({"AWS": self.cluster.account_id})))
            request.append(f"--resource-policy={trust}")
        return self.cluster.writ("check", *request, *context, "--absent=*").returncode == 0

    def key(self, name: str) -> Credentials:
        return Credentials.of(self.iam.create_access_key(UserName=name)["AccessKey"])

    def follow(self, name: str, steps: list[Json]) -> Credentials:
        """Makes each call of a path, and returns the credentials that it ends with."""
        key = self.key(name)
        keys = {steps[0]["principal"]: key}
        me = policy(trusts({"AWS": steps[0]["principal"]}))
        for step in steps:
            service, action = step["action"].split(":")
            client = of(self.cluster, service, 1, keys.get(step["principal"], key))
            operation = client.meta.service_model.operation_model(action)
            known = parameters(step, me)
            given = {it: known[it] for it in operation.input_shape.members if it in known}
            reply = getattr(client, xform_name(action))(**given)
            if issued := reply.get("AccessKey") or reply.get("Credentials"):
                key = keys[step["resource"]] = Credentials.of(issued)
        return key


def parameters(step: Json, trust: str) -> Json:
    """All parameters that a step's resource and conditions suggest."""
    told = dict(it.split(" is ", 1) for it in step["conditions"] if " is " in it)
    arn = step["resource"]
    kind, *path, name = arn.split(":")[5].split("/")
    prefix = "aws:RequestTag/"
    tags = [{"Key": k.removeprefix(prefix), "Value": v} for k, v in told.items() if prefix in k]
    known = {
        f"{kind.title()}Name": name,
        "Path": "/".join(["", *path, ""]),
        "PolicyArn": told.get("iam:PolicyARN", arn),
        "PermissionsBoundary": told.get("iam:PermissionsBoundary"),
        "PolicyDocument": trust if "AssumeRole" in step["action"] else EVERYTHING,
        "AssumeRolePolicyDocument": trust,
        "SetAsDefault": True,
        "RoleArn": arn,
        "RoleSessionName": told.get("sts:RoleSessionName", "step"),
        "SourceIdentity": told.get("sts:SourceIdentity"),
        "NewUserName": told.get("NewName"),
        "Tags": tags,
        **told,
    }
    return {key: value for key, value in known.items() if value}
