"""Builds account dumps in the format of `aws iam get-account-authorization-details`.

All documents are made up, including those under the names of AWS managed policies.
"""

import datetime
import json
import random
from collections.abc import Sequence
from typing import Any

Json = dict[str, Any]

SOURCE = "111122223333"
ACTIONS = [f"shop:{verb}{noun}" for verb in ("Get", "Put") for noun in ("Order", "Item", "Cart")]
LISTS = {"user": "UserDetailList", "group": "GroupDetailList", "role": "RoleDetailList"}


def arn(resource: str, account: str = SOURCE) -> str:
    return f"arn:aws:iam::{account}:{resource}"


def document(action: str | list[str], effect: str = "Allow", **more: Any) -> Json:
    statement = {"Effect": effect, "Action": action, "Resource": "*", **more}
    return {"Version": "2012-10-17", "Statement": [statement]}


def trust(**principal: Any) -> Json:
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}
    return {"Version": "2012-10-17", "Statement": [statement]}


def policy(name: str, account: str = SOURCE, **versions: Json) -> Json:
    """The first version is the default."""
    default = next(iter(versions))
    return {
        "Arn": arn(f"policy/{name}", account),
        "DefaultVersionId": default,
        "PolicyVersionList": [
            {"VersionId": version, "IsDefaultVersion": version == default, "Document": text}
            for version, text in versions.items()
        ],
    }


def entity(
    resource: str,
    inline: Json | None = None,
    attached: Sequence[Json] = (),
    boundary: Json | None = None,
    **more: Any,
) -> Json:
    """Returns the user, group, role or instance profile of a resource such as `user/staff/ada`."""
    kind, *path, name = resource.split("/")
    word = kind.title().replace("-", "")
    made: Json = {"Arn": arn(resource), f"{word}Name": name, "Path": "/".join(["", *path, ""])}
    if attached:
        made["AttachedManagedPolicies"] = [{"PolicyArn": one["Arn"]} for one in attached]
    if inline:
        made[f"{word}PolicyList"] = [{"PolicyName": "Own", "PolicyDocument": inline}]
    if boundary:
        made["PermissionsBoundary"] = {"PermissionsBoundaryArn": boundary["Arn"]}
    if kind == "role":
        made["AssumeRolePolicyDocument"] = trust(Service="ec2.amazonaws.com")
    return made | more


def grant(seconds: float, **target: str) -> Json:
    """Returns an item of `WritGrants` that ends in so many seconds."""
    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)
    return target | {"Until": end.isoformat(timespec="milliseconds").replace("+00:00", "Z")}


def dump(*entities: Json) -> Json:
    lists: Json = {}
    for one in entities:
        kind = one["Arn"].split(":")[5].split("/")[0]
        lists.setdefault(LISTS.get(kind, "Policies"), []).append(one)
    return lists


def policy_lines(documents: dict[str, Json]) -> str:
    """Returns JSON lines of AWS managed policies. A key is a name, with an optional path."""
    lines = [
        {"name": key.split("/")[-1], "arn": arn(f"policy/{key}", "aws"), "document": text}
        for key, text in documents.items()
    ]
    return "".join(json.dumps(line) + "\n" for line in lines)


def generate(hundreds: int) -> Json:
    """Returns an account with `hundreds` times 100 entities. Its trust policies form a ring."""
    rng = random.Random(hundreds)

    def rule() -> Json:
        team = {"StringEquals": {"aws:PrincipalTag/Team": rng.choice(["grün", "a+b"])}}
        order = f"arn:aws:shop::{SOURCE}:order/{rng.randrange(2)}*"
        limits: list[Json] = [{}, {}, {"Condition": team}, {"Resource": order}]
        effect = rng.choice(["Allow"] * 4 + ["Deny"])
        return document(rng.sample(ACTIONS, 3), effect, **rng.choice(limits))

    def principal(resource: str, **more: Any) -> Json:
        boundary = rng.choice([None, None, rng.choice(policies)])
        tags = [{"Key": "Team", "Value": rng.choice(["grün", "a+b"])}]
        return entity(resource, rule(), rng.sample(policies, 2), boundary, Tags=tags, **more)

    policies = [policy(f"job-function/Made{n}", "aws", v12=rule()) for n in range(2 * hundreds)]
    policies += [
        policy(f"app/p{n}", v7=rule(), v2=rule(), v10=rule()) for n in range(15 * hundreds)
    ]
    groups = [entity(f"group/g{n}", rule(), [rng.choice(policies)]) for n in range(3 * hundreds)]
    names = [group["GroupName"] for group in groups]
    users = [
        principal(f"user/hq/u{n}", GroupList=rng.sample(names, 2)) for n in range(45 * hundreds)
    ]
    roles = [principal(f"role/app/r{n}") for n in range(30 * hundreds)]
    for n, role in enumerate(roles):
        role["AssumeRolePolicyDocument"] = trust(AWS=[roles[n - 1]["Arn"], users[n]["Arn"]])
        if n % 6 == 0:
            role["InstanceProfileList"] = [entity(f"instance-profile/app/i{n}")]
    return dump(*policies, *groups, *users, *roles)
