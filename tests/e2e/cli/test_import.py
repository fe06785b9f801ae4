"""`writ import`, `writ export` and loaded AWS managed policies. Most tests use a new account."""

import itertools
import json
import os
import random
import re
import signal
import subprocess
import urllib.parse
from collections import Counter
from pathlib import Path

import pytest
import requests
from support.calls import refusal
from support.check_clients import make_api_key, make_user
from support.cluster import (
    Credentials,
    binary,
    dev_cluster,
)
from support.dumps import (
    ACTIONS,
    SOURCE,
    arn,
    document,
    dump,
    entity,
    generate,
    grant,
    policy,
    policy_lines,
    trust,
)

ALL = document("*")
BROKEN = document("shop:*", "Deny", Condition={"NoSuchOperator": {"a:b": "c"}})
REPLICA = 4
ACCOUNT_IDS = map(str, itertools.count(500_000_000_000))
GENERATED = generate(3)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    directory = tmp_path_factory.mktemp("writ")
    file = directory / "start.json"
    file.write_text(json.dumps(GENERATED))
    quotas = {"WRIT_QUOTAS": "GroupsPerAccount=9"}
    with dev_cluster(directory, quotas, ["--import", str(file)]) as cluster:
        yield cluster


class Account:
    """One caller's view of an account."""

    def __init__(self, cluster, account_id, key):
        self.cluster, self.id, self.key = cluster, account_id, key
        self.iam = cluster.iam(1, key.access_key_id, key.secret_access_key, prefix="~all")
        self.file = cluster.directory / "dump.json"

    def writ(self, *arguments):
        return self.cluster.writ(*arguments, env=self.key.environment())

    def save(self, content):
        content = content if isinstance(content, str | bytes) else json.dumps(content)
        self.file.write_bytes(content.encode() if isinstance(content, str) else content)
        return self.file

    def load(self, content, *flags, failures=None):
        """Imports, and expects exactly these failures, as a part of the reason by entity name."""
        done = self.writ("import", self.save(content), "-o", "json", *flags)
        assert done.stdout, done.stderr
        results = {one["arn"].split("/")[-1]: one for one in json.loads(done.stdout)["entities"]}
        failed = {name: one["reason"] for name, one in results.items() if one["reason"]}
        assert failed.keys() == (failures or {}).keys(), failed
        assert all(failures[name] in reason for name, reason in failed.items()), failed
        assert done.returncode == (1 if failures else 0)
        return results

    def export(self):
        done = self.writ("export")
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def allows(self, principal, action):
        self.cluster.wait()
        done = self.writ(
            *("check", "--principal", arn(principal, self.id), "--action", action),
            *("--resource", "*", "--endpoint", self.cluster.grpc(REPLICA)),
        )
        assert done.returncode in (0, 4), done.stderr
        return done.returncode == 0

    def as_user(self, name, *statements):
        return Account(self.cluster, self.id, make_user(self.iam, name, *statements)[1])

    def interrupt(self, content, after, *flags):
        """Kills an import when it reports that it has sent a type of entity."""
        context = {"WRIT_CONTEXT_FILE": str(self.cluster.directory / "context.toml")}
        with subprocess.Popen(
            [binary(), "import", self.save(content), *flags],
            env=context | self.key.environment(),
            stderr=subprocess.PIPE,
            text=True,
        ) as process:
            assert any(line.startswith("sent") and after in line for line in process.stderr)
            process.send_signal(signal.SIGKILL)


@pytest.fixture(scope="module")
def operator(cluster):
    return Account(cluster, cluster.account_id, cluster.administrator)


@pytest.fixture
def account(cluster):
    return new_account(cluster)


def new_account(cluster):
    account_id = next(ACCOUNT_IDS)
    printed = cluster.writ("account", "create", account_id).stdout
    env = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
    cluster.wait()
    key = Credentials(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"])
    return Account(cluster, account_id, key)


def outcomes(results):
    return Counter(one["outcome"] for one in results.values())


def comparable(value):
    """Drops unique ids and dates, and sorts lists."""
    if isinstance(value, list):
        return sorted(map(comparable, value), key=json.dumps)
    if not isinstance(value, dict):
        return value
    kept = [key for key in value if "Version" in key or not key.endswith(("Id", "Date"))]
    return {key: comparable(value[key]) for key in kept}


def covers(whole, part):
    """Whether `whole` has all members of `part`, and lists of the same length."""
    if isinstance(part, dict):
        return all(covers(whole.get(key), value) for key, value in part.items())
    if isinstance(part, list):
        return len(whole) == len(part) and all(any(covers(w, p) for w in whole) for p in part)
    return whole == part


def by_arn(exported, account_id=SOURCE):
    lists = json.loads(json.dumps(exported).replace(account_id, SOURCE)).values()
    return {one["Arn"]: one for one in itertools.chain(*lists)}


def verdicts(endpoint, iam, checks):
    headers = {"Authorization": f"Bearer {make_api_key(iam, 'checker')[0]}"}
    for start in range(0, len(checks), 1000):
        body = {"checks": checks[start : start + 1000]}
        reply = requests.post(f"{endpoint}/v1/check/batch", json=body, headers=headers, timeout=60)
        yield from (result["verdict"] for result in reply.json()["results"])


def test_a_copy_in_an_empty_cluster_has_the_same_export_and_verdicts(cluster, operator, servers):
    exported = by_arn(operator.export(), operator.id)
    for name, original in by_arn(GENERATED).items():
        assert covers(exported[name], original), name
    # Some of the state comes from IAM calls.
    operator.iam.attach_group_policy(GroupName="g0", PolicyArn=arn("policy/IAMFullAccess", "aws"))
    operator.iam.create_service_linked_role(AWSServiceName="rds.amazonaws.com")
    version = operator.iam.create_policy_version(
        PolicyArn=arn("policy/app/p0", operator.id),
        PolicyDocument=json.dumps(ALL, indent=2),
        SetAsDefault=True,
    )
    assert version["PolicyVersion"]["VersionId"] == "v11"

    first = operator.export()
    assert set(outcomes(operator.load(first))) == {"unchanged"}
    copy = servers.writer("--init").start().ready().create_account()
    copy.writ("import", operator.save(first))
    assert comparable(json.loads(copy.writ("export"))) == comparable(first)

    principals = [one["Arn"] for one in first["UserDetailList"] + first["RoleDetailList"]]
    orders = [f"arn:aws:shop::{operator.id}:order/{n}" for n in (0, 1, 2, 10, 11, 20, 21)]
    questions = list(itertools.product(principals, [*ACTIONS, "iam:GetUser"], orders))
    checks = [
        {"principal": principal, "action": action, "resource": resource}
        for principal, action, resource in random.Random(1).sample(questions, 10_000)
    ]
    expected = list(verdicts(cluster.endpoint(1), operator.iam, checks))
    assert list(verdicts(f"http://{copy.aws}", copy.iam(), checks)) == expected
    assert len(Counter(expected)) == 3 and min(Counter(expected).values()) > 1000


def test_an_interrupted_import_leaves_whole_entities_and_finishes_when_run_again(account):
    assert outcomes(account.load(GENERATED, "--dry-run")) == {"created": 294, "unchanged": 6}
    assert not by_arn(account.export())
    account.interrupt(GENERATED, "groups")
    wanted = by_arn(GENERATED)
    for name, one in by_arn(account.export(), account.id).items():
        assert covers(one | {"InstanceProfileList": 0}, wanted[name] | {"InstanceProfileList": 0})
    account.load(GENERATED)
    assert covers(by_arn(account.export(), account.id), wanted)
    assert outcomes(account.load(GENERATED)) == {"unchanged": 300}


def test_encodings_pages_and_encoded_documents_give_the_same_account(account):
    def pages(encode):
        text = encode(document("shop:Get*", Resource="arn:aws:shop:::a+b %41 é"))
        shared = policy("p", v3=text)
        user = entity("user/ada", text, [shared], GroupList=None)
        return [dump(user, shared) | {"IsTruncated": True, "Marker": "m"}, dump(shared)]

    plain = "\n".join(json.dumps(page, indent=4, ensure_ascii=False) for page in pages(dict))
    assert outcomes(account.load(plain)) == {"created": 2}
    for content in (
        plain.encode("utf-8-sig"),
        plain.replace("\n", "\r\n").encode("utf-16"),
        pages(json.dumps),
        pages(lambda text: urllib.parse.quote(json.dumps(text, indent=1))),
    ):
        assert outcomes(account.load(content)) == {"unchanged": 2}


def test_a_bad_file_names_its_line_and_changes_nothing(account):
    good = json.dumps(dump(entity("user/ada"))) + "\n"
    for content, message in {
        "": "line 1: the file is empty",
        good + "\n" + good[:40]: "line 3: the file is cut short",
        good + '{"Policies": [], "NextToken": "t"}': "line 2: the file is cut short",
        good + json.dumps(ALL): "line 2: expected the JSON output",
        good + '{\n"UserDetailList": ["ada"]}': "line 3, column",
        "USERDETAILLIST\tarn": "line 1, column 1",
        good.replace("arn:aws:", "arn:aws-cn:"): "only the `aws` partition",
    }.items():
        done = account.writ("import", account.save(content))
        assert done.returncode == 2 and message in done.stderr, done.stderr
    assert not by_arn(account.export())


def test_a_principal_is_left_out_if_any_restriction_on_it_is(account):
    account.load(dump(policy("stale", v1=ALL)))
    broken, stale = policy("broken", v1=BROKEN), policy("stale", v1=document("shop:*", "Deny"))
    by_id = {"StringLike": {"aws:userid": "AIDAEXAMPLEEXAMPLE234"}}
    content = dump(
        *(broken, stale, entity("group/limited", attached=[broken])),
        entity("user/fine", ALL, UserId="AIDAEXAMPLEEXAMPLE234"),
        entity("user/bounded", ALL, boundary=broken),
        entity("user/member", ALL, GroupList=["limited"]),
        entity("user/orphan", ALL, GroupList=["absent"]),
        entity("user/outdated", ALL, [stale]),
        entity("user/inline", BROKEN),
        entity("role/unloaded", ALL, [policy("Absent", "aws", v1=ALL)]),
        entity("group/by-id", document("*", "Deny", Condition=by_id)),
        entity("role/foreign", ALL, AssumeRolePolicyDocument=trust(AWS=account.id)),
        entity("role/aws-service-role/a.b/linked", AssumeRolePolicyDocument=trust(AWS=SOURCE)),
    )
    failures = dict.fromkeys(["limited", "bounded", "member", "outdated"], "was not imported") | {
        "broken": "NoSuchOperator",
        "stale": "--update",
        "orphan": "absent",
        "inline": "inline policy `Own`",
        "unloaded": "writ import",
        "by-id": "unique id",
        "foreign": "--map-account",
        "linked": "only services",
    }
    planned = account.load(content, "--dry-run", failures=failures)
    assert account.load(content, failures=failures) == planned
    assert by_arn(account.export(), account.id).keys() == {arn("user/fine"), stale["Arn"]}


def test_an_import_keeps_the_end_of_a_grant_and_gives_none_that_has_ended(account):
    shop = policy("shop", v1=document("shop:*"))

    def content(seconds, name="team"):
        grants = [grant(seconds, GroupName=name), grant(seconds, PolicyArn=shop["Arn"])]
        user = entity("user/ada", None, [shop], GroupList=["team"], WritGrants=grants)
        return dump(shop, entity("group/team", document("s3:*")), user)

    def ends(export):
        return [it["Until"] for it in export["UserDetailList"][0].get("WritGrants", [])]

    def access():
        return [account.allows("user/ada", action) for action in ("s3:Get", "shop:Get")]

    account.load(content(3600, "taem"), failures={"ada": "`taem`"})
    account.load(content(400 * 86400), failures={"ada": "366 days"})
    account.load(content(-1))
    assert access() == [False, False]
    for seconds in 3600, 7200, 1800:
        wanted = content(seconds)
        account.load(wanted, failures={"ada": "--update"})
        account.load(wanted, "--update")
        assert (ends(account.export()), access()) == (ends(wanted), [True, True])
        account.load(account.export())
    account.load(content(-1), "--update")
    assert (ends(account.export()), access()) == ([], [False, False])


def test_an_imported_grant_needs_the_permissions_of_writ_grant(account):
    def content(*seconds):
        grants = [grant(it, GroupName="team") for it in seconds]
        return dump(entity("user/ada", GroupList=["team"], WritGrants=grants))

    account.load(dump(entity("group/team"), entity("user/ada")))
    hour = {"NumericLessThanEquals": {"writ:GrantDurationSeconds": 3600}}
    lead = account.as_user(
        "lead",
        {"Action": ["writ:*", "iam:Get*", "iam:PutUserPolicy", "iam:DeleteUserPolicy"]},
        {"Action": "iam:AddUserToGroup", "Condition": hour},
    )

    def refusal(*seconds):
        return lead.writ("import", lead.save(content(*seconds)), "--update").stderr

    assert "iam:AddUserToGroup" in refusal() and "iam:AddUserToGroup" in refusal(7200)
    lead.load(content(3000), "--update")
    assert "iam:RemoveUserFromGroup" in refusal(600)


def test_a_restriction_on_a_groups_id_or_on_a_part_of_an_id_fails_its_entity(account):
    def deny(operator, key, value):
        return document("*", "Deny", Condition={operator: {key: value}})

    group = "AGPAEXAMPLEEXAMPLE234"
    content = dump(
        entity("group/team", GroupId=group),
        entity("user/ada", UserId="AIDAEXAMPLEEXAMPLE234"),
        entity("user/member", deny("ForAnyValue:StringEquals", "writ:PrincipalGroupIds", group)),
        entity("group/by-start", deny("StringLike", "aws:userid", "AIDAEXAMPLE*")),
        entity("group/by-type", deny("StringLike", "aws:userid", "AIDA*")),
    )
    account.load(content, failures=dict.fromkeys(["member", "by-start"], "unique id"))


def test_a_restriction_that_a_changed_id_would_weaken_fails_its_entity(operator, account):
    def deny(**more):
        return document("s3:*", "Deny", **more)

    def test(operator, key, value):
        return {operator: {key: value}}

    def excepting(effect, resource):
        statement = {"Effect": effect, "Action": "s3:*", "NotResource": resource}
        return {"Version": "2012-10-17", "Statement": statement}

    own, logs = "${aws:PrincipalAccount}", "arn:aws:s3:::logs-"
    organization, key = "o-a1b2c3d4e5", "aws:PrincipalOrgID"
    weakened = {
        "name": deny(Resource=f"{logs}{own}/*"),
        "default": deny(Resource=logs + "${AWS:resourceaccount, 'none'}"),
        "exception": excepting("Allow", logs + own),
        "exemption": excepting("Deny", logs + own),
        "prefix": deny(Condition=test("StringLike", "s3:prefix", f"{own}/*")),
        "literal-prefix": deny(Condition=test("StringLike", "s3:prefix", f"{SOURCE}*")),
        "anywhere": deny(Resource=f"arn:aws:s3:*{SOURCE}*:*:*"),
        "pattern": deny(Resource="arn:aws:sqs:*:1111*:*"),
        "tag": deny(Resource=logs + "${aws:PrincipalTag/Home}"),
        "unique-id": deny(Resource=logs + "${aws:userid}"),
        "org-name": deny(Resource=logs + "${aws:PrincipalOrgID}"),
        "org": deny(Condition=test("StringEquals", key, organization)),
        "not-org": document("s3:*", Condition=test("StringNotEquals", key, organization)),
        "unit": deny(Condition=test("StringLike", "aws:ResourceOrgPaths", "*/ou-ab12-*")),
        "org-arn": deny(Resource=f"arn:aws:organizations::*:account/{organization}/*"),
    }
    warned = {
        "grant": document("s3:*", Resource=logs + own),
        "perimeter": deny(Condition=test("StringNotEquals", key, organization)),
    }
    unaffected = {
        "field": deny(Resource=f"arn:aws:sqs:*:{own}:jobs"),
        "same-account": deny(Condition=test("StringEquals", "aws:ResourceAccount", own)),
        "same-org": deny(Condition=test("StringEquals", "aws:ResourceOrgID", f"${{{key}}}")),
        "bucket": deny(Resource=f"arn:aws:s3:::*{SOURCE}*"),
    }
    shared = policy("KeepLogs", "aws", v1=weakened["name"])
    operator.load(dump(shared))
    content = dump(
        *(entity(f"user/{name}", text) for name, text in (weakened | warned | unaffected).items()),
        entity("user/tagged", Tags=[{"Key": "home", "Value": SOURCE}]),
        entity("role/attached", ALL, [shared]),
        shared,
    )
    failures = dict.fromkeys([*weakened, "attached"], "would weaken")
    results = account.load(content, failures=failures)
    assert {name for name, one in results.items() if one["warnings"]} == warned.keys()
    stored = account.iam.get_user_policy(UserName="bucket", PolicyName="Own")
    assert stored["PolicyDocument"] == unaffected["bucket"]
    results = account.load(content, "--accept-changed-ids")
    assert all(results[name]["warnings"] for name in failures)

    # The same account id, and this cluster's organization id, weaken nothing.
    here = re.search(r"not `(o-\w+)`", results["org"]["warnings"][0])[1]
    both = deny(Condition=test("StringEquals", key, [organization, here]))
    kept = dump(entity("user/same", weakened["name"]), entity("user/both", both))
    account.load(json.dumps(kept).replace(SOURCE, account.id))


def test_an_import_gives_an_entity_nothing_that_iam_calls_refuse(operator, account):
    def linked(name, *parts, **more):
        return entity(f"role/aws-service-role/ec2.amazonaws.com/{name}", *parts, **more)

    own, prefix = policy("own", v1=ALL), "AWSServiceRoleFor"
    of_aws = policy("aws-service-role/ShopServiceRolePolicy", "aws", v1=document("shop:Get*"))
    operator.load(dump(of_aws))
    content = dump(
        own,
        linked(f"{prefix}Shop", attached=[of_aws], MaxSessionDuration=3600),
        linked(f"{prefix}Inline", ALL),
        linked(f"{prefix}Own", attached=[own]),
        linked(f"{prefix}Admin", attached=[policy("AdministratorAccess", "aws", v1=ALL)]),
        linked(f"{prefix}Bounded", boundary=own),
        linked("app", attached=[of_aws]),
        entity("user/" + "x" * 64),
        entity("user/" + "x" * 65),
    )
    failures = {
        f"{prefix}Inline": "inline policies",
        f"{prefix}Own": "policy/own",
        f"{prefix}Admin": "AdministratorAccess",
        f"{prefix}Bounded": "boundary",
        "app": prefix,
        "x" * 65: "64 characters",
    }
    account.load(content, failures=failures)
    longer = dump(linked(f"{prefix}Shop", attached=[of_aws], MaxSessionDuration=7200))
    account.load(longer, "--update", failures={f"{prefix}Shop": "session duration"})


def test_an_update_never_combines_old_and_new_permissions(account):
    def state(action, deny=None):
        shared = policy("shared", v1=document(action))
        return dump(shared, entity("role/app", deny, [shared]), entity("user/bystander", ALL))

    account.load(state("shop:GetOrder"))
    new = state("shop:*", document("shop:Put*", "Deny"))
    # Users are sent between the policy and the role.
    new["UserDetailList"] += [entity(f"user/u{n}") for n in range(200)]
    account.interrupt(new, "policies", "--update")
    assert not account.allows("role/app", "shop:PutOrder")
    assert account.allows("user/bystander", "shop:PutOrder")
    account.load(new, "--update")
    assert account.allows("role/app", "shop:GetItem")
    assert not account.allows("role/app", "shop:PutOrder")

    done = account.writ("import", account.save(state("*", BROKEN)), "--update")
    assert done.returncode == 1 and "nothing was changed" in done.stderr
    assert account.allows("role/app", "shop:GetItem")
    assert not account.allows("role/app", "s3:GetObject")
    account.load(state("*"), "--update")
    assert account.iam.list_role_policies(RoleName="app")["PolicyNames"] == []

    admin = account.as_user("admin", {"Action": "*"})
    before = account.export()
    done = admin.writ("import", admin.save([new, dump(entity("user/admin"))]), "--update")
    assert done.returncode == 1 and "it is the caller" in done.stderr
    assert account.export() == before


def test_roles_may_trust_each_other_and_principals_that_are_absent(cluster, account):
    absent = ["AROAEXAMPLEDELETED234", arn("user/late"), arn("role/ci", "444455556666")]
    provider = arn("oidc-provider/ci.example.com")
    ping = trust(AWS=[arn("user/ada"), arn("role/pong"), *absent], Federated=provider)
    content = dump(
        entity("role/ping", AssumeRolePolicyDocument=ping),
        entity("role/pong", AssumeRolePolicyDocument=trust(AWS=arn("role/ping"))),
        entity("user/ada"),
    )
    results = account.load(content, "--map-account", "444455556666=777788889999")
    assert (len(results["ping"]["warnings"]), results["pong"]["warnings"]) == (4, [])
    assert "777788889999:role/ci" in str(results["ping"]["warnings"])

    def assume(key, role):
        sts = cluster.sts(1, key.access_key_id, key.secret_access_key, key.session_token)
        made = sts.assume_role(RoleArn=arn(f"role/{role}", account.id), RoleSessionName="test")
        return Credentials.of(made["Credentials"])

    key = Credentials.of(account.iam.create_access_key(UserName="ada")["AccessKey"])
    for role in ("ping", "pong", "ping"):
        key = assume(key, role)
    assert refusal(assume, key=account.as_user("late").key, role="ping")[0] == "AccessDenied"


def test_a_role_does_not_trust_the_local_namesake_of_a_failed_user(cluster, account):
    key = account.as_user("ada").key
    ada = entity("user/ada", document("sts:*", "Deny"))
    role = entity("role/admin", ALL, AssumeRolePolicyDocument=trust(AWS=ada["Arn"]))
    account.load(dump(ada, role), failures={"ada": "--update"})
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key)
    asked = {"RoleArn": arn("role/admin", account.id), "RoleSessionName": "test"}
    assert refusal(sts.assume_role, **asked)[0] == "AccessDenied"


def test_a_copy_trusts_and_denies_the_principals_of_the_original(cluster, account):
    gone, moved = (account.iam.create_user(UserName=name)["User"] for name in ("gone", "moved"))
    text = trust(AWS=gone["Arn"])
    denied = {"Effect": "Deny", "Action": "sts:*", "Principal": {"AWS": moved["Arn"]}}
    text["Statement"].append(denied)
    account.iam.create_role(RoleName="payroll", AssumeRolePolicyDocument=json.dumps(text))
    account.iam.delete_user(UserName="gone")
    account.iam.update_user(UserName="moved", NewUserName="renamed")
    for name in "gone", "moved":
        account.iam.create_user(UserName=name)

    export = account.export()
    shown = export["RoleDetailList"][0]["AssumeRolePolicyDocument"]
    assert shown == account.iam.get_role(RoleName="payroll")["Role"]["AssumeRolePolicyDocument"]
    principals = [statement["Principal"]["AWS"] for statement in shown["Statement"]]
    assert principals == [gone["UserId"], arn("user/renamed", account.id)]
    assert {it["outcome"] for it in account.load(export, "--dry-run").values()} == {"unchanged"}

    copy = new_account(cluster)
    assert "deleted principal" in copy.load(export)["payroll"]["warnings"][0]
    key = Credentials.of(copy.iam.create_access_key(UserName="gone")["AccessKey"])
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key)
    asked = {"RoleArn": arn("role/payroll", copy.id), "RoleSessionName": "test"}
    assert refusal(sts.assume_role, **asked)[0] == "AccessDenied"


def test_a_disabled_user_stays_disabled(account):
    account.load(dump(entity("user/ada", ALL, WritDisabled=True)))
    account.load(dump(entity("user/ada", document("shop:*"))), "--update")
    assert not account.allows("user/ada", "shop:GetOrder")
    assert account.export()["UserDetailList"][0]["WritDisabled"]


def test_an_import_waits_for_the_rate_limit(operator, servers):
    limit = ["--rate-limits-caller-calls-per-s", "1", "--rate-limits-burst-s", "1"]
    node = servers.writer("--init", *limit).start().ready().create_account()
    node.writ("import", operator.save(dump(entity("user/ada"), entity("group/g"))))
    assert len(by_arn(json.loads(node.writ("export")))) == 2


def test_default_quotas_stretch_and_configured_quotas_hold(account):
    policies = [policy(f"p{n}", v1=ALL) for n in range(21)]
    long = trust(AWS=[arn("root", f"{n:012}") for n in range(100)])
    content = dump(
        *policies,
        entity("user/most", attached=policies[:20]),
        entity("user/over", attached=policies),
        entity("role/long", AssumeRolePolicyDocument=long),
    )
    results = account.load(content, failures={"over": "PoliciesPerUser of 20"})
    assert "ACLSizePerRole" in results["long"]["warnings"][0]
    groups = dump(*(entity(f"group/g{n}") for n in range(10)))
    account.load(groups, "--dry-run", failures={"g9": "GroupsPerAccount of 9"})
    assert account.writ("import", account.file).returncode == 1
    assert len(account.export()["GroupDetailList"]) == 9


def test_an_import_needs_the_permissions_of_the_equivalent_calls(account):
    limit, full = policy("limit", v1=ALL), policy("IAMFullAccess", "aws", v1=ALL)
    done = account.as_user("iam", {"Action": "iam:*"}).writ("import", account.save(dump(limit)))
    assert done.returncode == 1 and "writ:ImportAccount" in done.stderr
    unbounded = {"Null": {"iam:PermissionsBoundary": "true"}}
    delegate = account.as_user(
        "delegate",
        {"Action": "*"},
        {"Effect": "Deny", "Action": "iam:CreateUser", "Condition": unbounded},
        {"Effect": "Deny", "Action": "*", "Condition": {"ArnLike": {"iam:PolicyARN": full["Arn"]}}},
    )
    delegate.load(
        dump(
            limit,
            entity("user/a", ALL, [limit], limit),
            entity("user/b"),
            entity("role/c", ALL, [full]),
        ),
        failures={"b": "iam:CreateUser", "c": "iam:AttachRolePolicy"},
    )


def test_new_tags_and_overwritten_versions_need_their_own_permissions(account):
    account.load(dump(policy("p", v1=document("shop:*"))))
    delegate = account.as_user(
        "delegate",
        {"Action": ["writ:*", "iam:Get*", "iam:Create*"]},
        {"Action": "iam:TagRole", "Condition": {"StringEquals": {"aws:ResourceTag/team": "a"}}},
    )
    content = dump(policy("p", v1=ALL), entity("role/r", Tags=[{"Key": "team", "Value": "a"}]))
    delegate.load(content, "--update", failures={"p": "DeletePolicyVersion", "r": "TagRole"})


def test_only_an_operator_loads_a_policy_and_every_account_follows_it(operator, account):
    def lines(action):
        return policy_lines({"service-role/Shop": document(action)})

    shop = {"PolicyArn": arn("policy/service-role/Shop", "aws")}
    account.iam.create_user(UserName="ada")
    assert "writ import" in refusal(account.iam.attach_user_policy, UserName="ada", **shop)[2]
    account.load(lines("*"), failures={"Shop": "only an operator"})
    importer = operator.as_user("importer", {"Action": ["iam:*", "writ:ImportAccount"]})
    importer.load(lines("*"), failures={"Shop": "writ:LoadManagedPolicies"})

    operator.load(lines("shop:*"))
    account.iam.attach_user_policy(UserName="ada", **shop)
    assert account.allows("user/ada", "shop:PutOrder")
    assert refusal(operator.iam.delete_policy, **shop)[0] == "AccessDenied"
    operator.load(lines("shop:Get*"), failures={"Shop": "--update"})
    operator.load(lines("shop:Get*"), "--update")
    assert not account.allows("user/ada", "shop:PutOrder")
    [listed] = account.iam.list_policies(Scope="AWS", OnlyAttached=True)["Policies"]
    assert (listed["Path"], listed["DefaultVersionId"]) == ("/service-role/", "v2")


def test_an_older_dump_replaces_a_loaded_policy_only_with_update(operator):
    def stored():
        return operator.iam.get_policy(PolicyArn=older["Arn"])["Policy"]["DefaultVersionId"]

    older = policy("Unused", "aws", v7=document("shop:Get*"))
    operator.load(policy_lines({"Unused": document("shop:*")}))
    operator.load(dump(older), failures={"Unused": "--update"})
    assert stored() == "v1"
    operator.load(dump(older), "--update")
    assert stored() == "v7"


def test_a_long_aws_policy_is_refused_with_its_own_limit(operator):
    long = document([f"shop:DescribeSomethingLong{n}" for n in range(17_000)])
    operator.load(policy_lines({"Long": long}), failures={"Long": "limit of 524288"})


def test_a_large_file_is_refused_before_it_is_read(tmp_path):
    with open(tmp_path / "large", "wb") as file:
        file.truncate(513 << 20)
    command = ["prlimit", f"--data={400 << 20}", binary(), "import", file.name]
    env = os.environ | {"TOKIO_WORKER_THREADS": "1"}
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    assert "over the limit of 536870912" in done.stderr


def test_a_dump_that_powershell_flattened_is_refused(operator):
    flattened = {
        "GroupList": {"GroupList": ""},
        "Tags": {"Tags": ['@{Key=é; Value="a": 1}']},
        "PermissionsBoundary": {"PermissionsBoundary": "@{PermissionsBoundaryArn=a}"},
        "PolicyDocument": {"inline": "@{Version=2012-10-17; Statement=System.Object[]}"},
    }
    for (member, members), indent in itertools.product(flattened.items(), [None, 2]):
        text = json.dumps(dump(entity("user/a", **members)), indent=indent, ensure_ascii=False)
        done = operator.writ("import", operator.save(text))
        assert done.returncode == 2 and f"`{member}`" in done.stderr and "-Depth" in done.stderr


def test_a_short_arn_matches_anything_in_its_missing_fields(account):
    short = document("logs:Put*", Resource="arn:aws:logs:*:*")
    denied = policy("denied", v1=document("logs:*", "Deny", Resource=f"arn:aws:logs:eu:{SOURCE}"))
    account.load(dump(denied, entity("user/ada", short, [denied])))
    ada = ("--principal", arn("user/ada", account.id))
    for place, status in [("logs:us", 0), ("logs:eu", 4), ("logs:eu-2", 0), ("sqs:us", 4)]:
        resource = f"arn:aws:{place}:{account.id}:log-group:a"
        done = account.writ("check", *ada, "--action", "logs:PutLogEvents", "--resource", resource)
        assert done.returncode == status, place
    assert "arn:aws:logs:*:*:*" in account.writ("access", "what-can", *ada).stdout
    account.iam.create_policy(PolicyName="short", PolicyDocument=json.dumps(short))
    federate = account.cluster.sts(1).get_federation_token
    assert refusal(federate, Name="job", Policy=json.dumps(short))[0] == "MalformedPolicyDocument"


def test_a_loaded_policy_replaces_the_built_in_one_but_opens_no_writ_action(operator, account):
    account.load(dump(entity("user/ada", attached=[policy("PowerUserAccess", "aws", v1=ALL)])))
    assert account.allows("user/ada", "shop:PutOrder")
    statement = {"Effect": "Allow", "NotAction": "shop:Put*", "Resource": "*"}
    lines = policy_lines({"PowerUserAccess": ALL | {"Statement": statement}})
    operator.load(lines, failures={"PowerUserAccess": "--update"})
    operator.load(lines, "--update")
    asked = ["shop:GetOrder", "shop:PutOrder", "writ:CreateBackup"]
    assert [action for action in asked if account.allows("user/ada", action)] == ["shop:GetOrder"]


def test_a_new_service_linked_role_gets_its_loaded_policy(operator, account):
    operator.load(policy_lines({"aws-service-role/AmazonLexV2BotPolicy": document("shop:Get*")}))
    account.iam.create_service_linked_role(AWSServiceName="lexv2.amazonaws.com", CustomSuffix="a")
    name = "AWSServiceRoleForLexV2Bots_a"
    assert account.allows(f"role/aws-service-role/lexv2.amazonaws.com/{name}", "shop:GetItem")
    changed = account.export()
    changed["RoleDetailList"][0]["RolePolicyList"] = [{"PolicyName": "a", "PolicyDocument": ALL}]
    account.load(changed, "--update", failures={name: "protected role"})
    assert account.iam.list_role_policies(RoleName=name)["PolicyNames"] == []
    account.iam.delete_service_linked_role(RoleName=name)
    assert not by_arn(account.export())


def test_every_policy_of_a_list_loads_and_can_be_attached(operator, account):
    """`tests/soak policies` passes a list of real policies in WRIT_POLICIES."""
    huge = document([f"shop:DescribeSomethingLong{n}" for n in range(5000)])
    text = policy_lines({"team/Huge": huge}) + json.dumps({"name": "NoArn", "document": ALL})
    if path := os.environ.get("WRIT_POLICIES"):
        text = Path(path).read_text()
    operator.load(text)
    wanted = {
        line.get("arn", arn(f"policy/{line['name']}", "aws")): line["document"]
        for line in map(json.loads, text.splitlines())
    }
    attachable = [name for name in wanted if ":policy/aws-service-role/" not in name]
    for n, policy_arn in enumerate(attachable):
        if n % 10 == 0:
            account.iam.create_user(UserName=f"u{n // 10}")
        account.iam.attach_user_policy(UserName=f"u{n // 10}", PolicyArn=policy_arn)
    exported = account.export()["Policies"]
    assert {one["Arn"]: one["PolicyVersionList"][0]["Document"] for one in exported} == {
        name: wanted[name] for name in attachable
    }
    assert path or account.allows("user/u0", "shop:DescribeSomethingLong4999")
    account.cluster.assert_equal_digests()
    print(f"{len(wanted)} policies loaded, and {len(attachable)} attached")
