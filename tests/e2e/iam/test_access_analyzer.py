"""Access Analyzer's calls through boto3 and the AWS CLI, and the stored catalog that they use."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from support import clients, trail
from support.calls import refusal
from support.check_clients import Http, make_api_key, make_user, policy
from support.restored import fails, succeeds
from support.statements import pigeonholes

WRITER, REPLICA = 1, 4
NODES = pytest.mark.parametrize("node", [WRITER, REPLICA], ids=["writer", "replica"])
IDENTITY = {"policyType": "IDENTITY_POLICY"}
RESOURCE = {"policyType": "RESOURCE_POLICY"}
TRUST = "AWS::IAM::AssumeRolePolicyDocument"
READ = {"Action": "s3:GetObject", "Resource": "arn:aws:s3:::reports/*"}
SHOP = {
    "Name": "shop",
    "Actions": [{"Name": "Refund", "SupportedBy": {}}, {"Name": "ReadOrder"}, {"Name": "Ship"}],
    "Version": "v1.4",
}
MISSPELT = """{
  "Version": "2012-10-17",
  "Statement": [
    {"Effect": "Deny", "Action": ["iam:GetUser", "iam:DeleteUsr"], "Resource": "*"}
  ]
}"""


@pytest.fixture(scope="module")
def dev_environment():
    return {"WRIT_AUDIT_FILE_EVERY_S": "1"}


def analyzer(cluster, node=WRITER, key=None, prefix=""):
    key = key or cluster.administrator
    return clients.client(
        "accessanalyzer",
        cluster.endpoint(node, prefix),
        aws_access_key_id=key.access_key_id,
        aws_secret_access_key=key.secret_access_key,
    )


def codes(client, document, **more):
    reply = client.validate_policy(policyDocument=document, **(IDENTITY | more))
    return [finding["issueCode"] for finding in reply["findings"]]


def compare(client, old, new, **more):
    return client.check_no_new_access(
        existingPolicyDocument=old, newPolicyDocument=new, **(IDENTITY | more)
    )


def trust(principal, action="sts:AssumeRole", **more):
    statement = {"Effect": "Allow", "Principal": principal, "Action": action, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


@NODES
def test_a_finding_has_its_path_and_span(cluster, node):
    reply = analyzer(cluster, node).validate_policy(policyDocument=MISSPELT, **IDENTITY)
    [finding] = reply["findings"]
    assert (finding["findingType"], finding["issueCode"]) == ("ERROR", "INVALID_ACTION")
    assert "`iam:DeleteUser`" in finding["findingDetails"]
    [location] = finding["locations"]
    path = [{"value": "Statement"}, {"index": 0}, {"value": "Action"}, {"index": 1}]
    assert location["path"] == path
    start, end = location["span"]["start"], location["span"]["end"]
    assert MISSPELT[start["offset"] : end["offset"]] == '"iam:DeleteUsr"'
    line = MISSPELT.splitlines()[start["line"] - 1]
    assert line[start["column"] : end["column"]] == '"iam:DeleteUsr"'
    record = trail.recorded(cluster, node, reply)
    assert record["eventSource"] == "access-analyzer.amazonaws.com"
    assert (record["readOnly"], record["requestParameters"]) == (True, IDENTITY)


def test_findings_come_in_pages_and_follow_the_policy_type(cluster):
    client, many = analyzer(cluster), policy({"Action": [f"iam:Nope{n}" for n in range(105)]})
    pages = client.get_paginator("validate_policy")
    for config, sizes in [({}, [100, 5]), ({"PageSize": 35}, [35, 35, 35])]:
        found = list(pages.paginate(policyDocument=many, PaginationConfig=config, **IDENTITY))
        assert [len(page["findings"]) for page in found] == sizes
        assert len({it["findingDetails"] for page in found for it in page["findings"]}) == 105
    anyone = trust({"AWS": "*"})
    assert codes(client, anyone) == ["UNSUPPORTED_PRINCIPAL"]
    as_trust = {"validatePolicyResourceType": TRUST, **RESOURCE}
    assert codes(client, anyone, **as_trust) == ["ALLOW_WITH_ANY_PRINCIPAL"]
    large = policy(READ) + " " * 5120
    assert codes(client, large) == []
    scp = {"policyType": "SERVICE_CONTROL_POLICY"}
    assert codes(client, large, **scp) == ["POLICY_SIZE_EXCEEDS_SCP_QUOTA"]


def test_a_malformed_policy_gets_its_line_and_cause(cluster):
    client, broken = analyzer(cluster), '{\n  "Version": "2012-10-17",\n}'
    [finding] = client.validate_policy(policyDocument=broken, **IDENTITY)["findings"]
    assert finding["issueCode"] == "JSON_SYNTAX_ERROR"
    assert "trailing comma" in finding["findingDetails"]
    assert finding["locations"][0]["span"]["start"] == {"line": 3, "column": 0, "offset": 29}
    code, status, message = refusal(compare, client=client, old=policy(READ), new=broken)
    assert (code, status) == ("InvalidParameterException", 400)
    assert message.startswith("`newPolicyDocument` is malformed: line 3, column 1:")
    assert "trailing comma" in message


def on(operator, key, value):
    return {"Condition": {operator: {key: value}}}


ADMIN_ROLE = "arn:aws:iam::123456789012:role/admin"
SECURE = on("Bool", "aws:SecureTransport", "true")
# Each edit: the old statements, the new ones, and a part of the example.
EDITS = [
    ([READ], [READ, {"Action": "sts:AssumeRole", "Resource": ADMIN_ROLE}], ADMIN_ROLE),
    ([READ | SECURE], [READ | SECURE | {"Action": "*"}], "aws:securetransport"),
    (
        [READ | on("IpAddress", "aws:SourceIp", "192.0.2.0/24")],
        [READ | on("IpAddress", "aws:SourceIp", "0.0.0.0/0")],
        "aws:sourceip",
    ),
]


@NODES
def test_a_wider_policy_fails_with_an_example_and_a_narrower_one_passes(cluster, node):
    client = analyzer(cluster, node)
    for old, new, example in EDITS:
        named = [{"Sid": f"S{index}", **one} for index, one in enumerate(new)]
        reply = compare(client, policy(*old), policy(*named))
        [reason], last = reply["reasons"], len(new) - 1
        assert (reply["result"], reason["statementIndex"]) == ("FAIL", last)
        assert reason["statementId"] == f"S{last}"
        assert example in reason["description"].lower()
        assert compare(client, policy(*new), policy(*old))["result"] == "PASS"


def test_a_trust_policy_is_compared_with_a_ceiling(cluster):
    client, account = analyzer(cluster), {"AWS": "123456789012"}
    anything = {"Effect": "Allow", "Principal": account | {"Federated": "*"}, "NotAction": "x:Y"}
    ceiling = json.dumps({"Version": "2012-10-17", "Statement": anything})
    web = trust({"Federated": "accounts.google.com"}, "sts:AssumeRoleWithWebIdentity")
    for new in [trust({"AWS": ADMIN_ROLE}), web]:
        assert compare(client, ceiling, new, **RESOURCE)["result"] == "PASS"
    reply = compare(client, ceiling, trust({"AWS": "210987654321"}), **RESOURCE)
    assert reply["result"] == "FAIL"
    assert "210987654321" in reply["reasons"][0]["description"]


@NODES
def test_listed_access_is_found_or_proved_absent(cluster, node):
    secret = "arn:aws:s3:::reports/secret/*"
    document = policy(
        READ | {"Action": "s3:*"}, {"Effect": "Deny", "Action": "*", "Resource": secret}
    )
    for access, result in [
        ({"actions": ["s3:DeleteObject"]}, "FAIL"),
        ({"actions": ["iam:*", "sts:AssumeRole"]}, "PASS"),
        ({"resources": ["arn:aws:s3:::other/*", "arn:aws:s3:::reports/a"]}, "FAIL"),
        ({"actions": ["s3:GetObject"], "resources": [secret]}, "PASS"),
    ]:
        check = analyzer(cluster, node).check_access_not_granted
        reply = check(policyDocument=document, access=[access], **IDENTITY)
        assert reply["result"] == result, access
        assert [it["statementIndex"] for it in reply["reasons"]] == [0] * (result == "FAIL")


@NODES
def test_access_is_public_unless_the_policy_names_its_callers(cluster, node):
    anyone = READ | {"Principal": "*"}
    for statement, result in [
        (anyone, "FAIL"),
        (anyone | on("StringLike", "aws:Referer", "https://example.com/*"), "FAIL"),
        (anyone | on("StringNotEquals", "aws:PrincipalAccount", "123456789012"), "FAIL"),
        (anyone | on("StringEquals", "aws:PrincipalOrgID", "o-a1b2c3d4e5"), "PASS"),
        (anyone | on("StringEquals", "aws:SourceVpce", "vpce-1a2b3c4d"), "PASS"),
        (READ | {"Principal": {"AWS": "210987654321"}}, "PASS"),
    ]:
        check = analyzer(cluster, node).check_no_public_access
        reply = check(policyDocument=policy(statement), resourceType="AWS::S3::Bucket")
        assert reply["result"] == result, statement
    assert check(policyDocument=trust({"AWS": "*"}), resourceType=TRUST)["result"] == "FAIL"


def test_an_exhausted_search_is_undecided_while_checks_go_on(cluster):
    key, _ = make_api_key(cluster.iam(WRITER, prefix="~all"), "service")
    checks, root = Http(cluster.endpoint(REPLICA), key), f"arn:aws:iam::{cluster.account_id}:root"
    asked = {"client": analyzer(cluster, REPLICA), "old": policy(READ), "new": pigeonholes()}
    with ThreadPoolExecutor(1) as pool:
        search, answered = pool.submit(refusal, compare, **asked), 0
        while not search.done():
            checks.check(root)
            answered += not search.done()
    assert search.result()[:2] == ("UnprocessableEntityException", 422)
    assert answered >= 3


def test_the_aws_cli_makes_all_four_calls_below_a_prefix(cluster, tmp_path):
    def run(*arguments):
        done = cluster.aws(REPLICA, "accessanalyzer", *arguments, "--output=json", prefix="~all")
        return json.loads(succeeds(done))

    (tmp_path / "policy.json").write_text(MISSPELT)
    kind, old = "--policy-type=IDENTITY_POLICY", f"file://{tmp_path}/policy.json"
    found = run("validate-policy", kind, "--policy-document", old)["findings"]
    assert [finding["issueCode"] for finding in found] == ["INVALID_ACTION"]
    documents = ["--existing-policy-document", old, "--new-policy-document", policy(READ)]
    assert run("check-no-new-access", kind, *documents)["result"] == "FAIL"
    access = ["--policy-document", old, "--access", "actions=iam:DeleteUser"]
    assert run("check-access-not-granted", kind, *access)["result"] == "PASS"
    public = ["--policy-document", trust("*"), "--resource-type", TRUST]
    assert run("check-no-public-access", *public)["result"] == "FAIL"


@pytest.mark.parametrize("prefix", ["~latest", "~propagated", "~region:none/~confirmed"])
def test_every_prefix_is_accepted(cluster, prefix):
    assert codes(analyzer(cluster, REPLICA, prefix=prefix), MISSPELT) == ["INVALID_ACTION"]


@NODES
def test_each_call_needs_its_own_action(cluster, node):
    allowed = {"Action": "access-analyzer:ValidatePolicy"}
    key = make_user(cluster.iam(WRITER, prefix="~all"), f"linter{node}", allowed)[1]
    client = analyzer(cluster, node, key)
    assert codes(client, policy(READ)) == []
    code, status, message = refusal(compare, client=client, old=policy(READ), new=policy(READ))
    assert (code, status) == ("AccessDeniedException", 403)
    assert "access-analyzer:CheckNoNewAccess" in message
    unserved = refusal(client.list_analyzers)
    assert unserved[:2] == ("ValidationException", 400)
    assert "CheckNoPublicAccess" in unserved[2]


def test_a_bad_request_gets_its_cause(cluster):
    key = cluster.administrator
    good = {"policyDocument": policy(READ), "access": [{"actions": ["a:B"]}], **IDENTITY}
    check, invalid = "/policy/check-access-not-granted", "fieldValidationFailed"
    for path, body, reason, cause in [
        (check, "{", "cannotParse", "line 1"),
        (check, "[]", "cannotParse", "JSON object"),
        (check, good | {"policyType": "OTHER"}, invalid, "IDENTITY_POLICY"),
        (check, good | {"policyDocument": {}}, invalid, "must be a string"),
        (check, good | {"access": []}, invalid, "at least one"),
        (check, good | {"access": [{"action": []}]}, invalid, "`action`"),
        (check, good | {"access": [{"actions": ["a:B"] * 101}]}, invalid, "100"),
        (check, good | {"access": [{"resources": ["*" * 2049]}]}, invalid, "2048"),
        (check, good | {"access": [{"actions": ["GetUser"]}]}, invalid, "SERVICE:"),
        (check, good | {"access": [{"resources": ["bucket"]}]}, invalid, "arn:"),
        ("/policy/validation?nextToken=x", good, invalid, "nextToken"),
        ("/~nowhere/policy/validation", good, "other", "~latest"),
    ]:
        data = body if isinstance(body, str) else json.dumps(body)
        request = AWSRequest("POST", cluster.endpoint(WRITER) + path, data=data)
        signer = Credentials(key.access_key_id, key.secret_access_key)
        SigV4Auth(signer, "access-analyzer", "us-east-1").add_auth(request)
        reply = requests.post(request.url, data, headers=dict(request.headers), timeout=60)
        assert (reply.status_code, reply.headers["x-amzn-errortype"]) == (
            400,
            "ValidationException",
        )
        assert (reply.json()["reason"], cause in reply.json()["message"]) == (reason, True), body
    unsigned = requests.post(cluster.endpoint(WRITER) + check, json=good, timeout=60)
    assert (unsigned.status_code, list(unsigned.json())) == (403, ["message"])


def test_a_stored_service_feeds_lint_and_the_action_search(cluster, tmp_path):
    def service(*arguments, node=WRITER, env=None):
        return cluster.writ("service", *arguments, "--endpoint", cluster.grpc(node), env=env)

    file, linted = tmp_path / "shop.json", tmp_path / "policy.json"
    linted.write_text(policy({"Effect": "Deny", "Action": "shop:Refnud"}))
    replica = analyzer(cluster, REPLICA)
    assert codes(replica, linted.read_text()) == []
    file.write_text('{"Name": "shop",\n "Actions": ["Refund"]}')
    fails(service("put", file), "line 2, column 14: an action must be a JSON object", 2)
    file.write_text(json.dumps(SHOP))
    fails(service("put", file, node=REPLICA), "read replica")
    assert succeeds(service("put", file)) == "saved service shop\n"
    assert codes(replica, linted.read_text()) == ["INVALID_ACTION"]
    [listed] = json.loads(succeeds(service("list", "-o", "json", node=REPLICA)))["services"]
    assert (listed["name"], listed["actions"]) == ("shop", 3)

    file.write_text(succeeds(service("get", "SHOP", node=REPLICA)))
    assert cluster.writ("policy", "lint", linted).returncode == 0
    offline = cluster.writ("policy", "lint", "--catalog", file, linted)
    assert (offline.returncode, "did you mean `shop:Refund`?" in offline.stdout) == (1, True)

    iam, own = cluster.iam(WRITER), f"arn:aws:writ::{cluster.account_id}:service/billing"
    key = make_user(iam, "clerk", {"Action": "shop:Re*"}, {"Action": "writ:*", "Resource": own})[1]
    search = {"subject": {"type": "user", "id": "clerk"}, "resource": {"type": "order", "id": "1"}}
    bearer = {"Authorization": f"Bearer {make_api_key(iam, 'searcher')[0]}"}
    url = cluster.endpoint(WRITER) + "/access/v1/search/action"
    found = requests.post(url, json=search, headers=bearer, timeout=60).json()
    assert [result["name"] for result in found["results"]] == ["shop:ReadOrder", "shop:Refund"]
    assert found["context"]["complete"] is False

    for command in [("put", file), ("get", "shop"), ("delete", "shop"), ("list",)]:
        fails(service(*command, env=key.environment()), f"writ:{command[0].title()}Service")
    fails(service("get", "billing", env=key.environment()), "no service `billing`")
    succeeds(service("delete", "shop"))
    assert codes(replica, linted.read_text()) == []
    records = trail.all_records(cluster, WRITER)
    recorded = [(it["eventName"], it["requestParameters"], it.get("errorCode")) for it in records]
    assert ("PutService", {"name": "shop", "actions": 3}, None) in recorded
    assert ("DeleteService", {"name": "shop"}, "permission_denied") in recorded
    assert ("DeleteService", {"name": "shop"}, None) in recorded
