"""Each call to IAM and STS leaves one record, which the real `aws cloudtrail` finds and verifies."""

import gzip
import json
import shutil
import threading

import pytest
from botocore.exceptions import BotoCoreError, ClientError
from support import disk
from support.aws_model import OPERATIONS, parse
from support.cluster import Credentials, eventually
from support.model_journey import journey
from support.raw_requests import ISSUER, Raw
from support.saml_idp import IdentityProvider
from support.trail import (
    FILE_SECONDS,
    all_records,
    describe,
    directory,
    files,
    recorded,
    validate,
)

SETTINGS = {"WRIT_AUDIT_FILE_EVERY_S": "1", "WRIT_AUDIT_DIGEST_EVERY_S": "2"}
TRUST = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"%s"},"Action":"sts:AssumeRole"}]}'


@pytest.fixture(scope="module")
def dev_environment(tmp_path_factory):
    """Files every second, for nodes that are started again as well; the keys of an issuer."""
    keys = tmp_path_factory.mktemp("keys") / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    settings = {**SETTINGS, "WRIT_WEB_IDENTITY_KEY_FILES": f"{ISSUER.url}={keys}"}
    with pytest.MonkeyPatch.context() as patch:
        for name, value in settings.items():
            patch.setenv(name, value)
        yield settings


def refused(call, **parameters) -> dict:
    """The answer to a call that is refused."""
    with pytest.raises(ClientError) as error:
        call(**parameters)
    return error.value.response


def lookup(cluster, number, key, value) -> list[dict]:
    """The records that `aws cloudtrail lookup-events` finds by an attribute."""
    attribute = f"AttributeKey={key},AttributeValue={value}"
    done = cluster.aws(number, "cloudtrail", "lookup-events", "--lookup-attributes", attribute)
    assert done.returncode == 0, done.stderr
    return [json.loads(event["CloudTrailEvent"]) for event in json.loads(done.stdout)["Events"]]


def test_every_kind_of_caller_is_told(cluster):
    iam = cluster.iam(1)
    user = iam.create_user(UserName="audited", Tags=[{"Key": "team", "Value": "blue"}])
    event = recorded(cluster, 1, user)
    assert (event["eventVersion"], event["eventSource"]) == ("1.11", "iam.amazonaws.com")
    assert event["requestParameters"] == {
        "userName": "audited",
        "tags": [{"key": "team", "value": "blue"}],
    }
    assert event["responseElements"]["user"]["userId"] == user["User"]["UserId"]
    token = user["ResponseMetadata"]["HTTPHeaders"]["x-writ-consistency-token"]
    assert event["additionalEventData"] == {"node": 1, "consistencyToken": token}

    key = Credentials.of(iam.create_access_key(UserName="audited")["AccessKey"])
    pair = (key.access_key_id, key.secret_access_key)
    denied = recorded(cluster, 1, refused(cluster.iam(1, *pair).delete_user, UserName="x"))
    who = denied["userIdentity"]
    assert (who["type"], who["userName"], who["accessKeyId"]) == ("IAMUser", "audited", pair[0])
    assert denied["errorCode"] == "AccessDenied"
    assert "iam:DeleteUser" in denied["errorMessage"]
    assert (denied["responseElements"], denied["readOnly"]) == (None, False)

    wrong = recorded(cluster, 1, refused(cluster.iam(1, pair[0], "wrong").list_users))
    assert wrong["userIdentity"]["type"] == "Unknown"
    assert wrong["errorCode"] == "SignatureDoesNotMatch"

    role = iam.create_role(
        RoleName="audited", AssumeRolePolicyDocument=TRUST % user["User"]["Arn"]
    )["Role"]
    assumed = cluster.sts(1, *pair).assume_role(RoleArn=role["Arn"], RoleSessionName="session")
    event = recorded(cluster, 1, assumed)
    credentials = event["responseElements"]["credentials"]
    assert credentials.keys() == {"accessKeyId", "expiration"}
    session = Credentials.of(assumed["Credentials"])
    sts = cluster.sts(1, session.access_key_id, session.secret_access_key, session.session_token)
    who = recorded(cluster, 1, sts.get_caller_identity())["userIdentity"]
    assert (who["type"], who["sessionContext"]["sessionIssuer"]["arn"]) == (
        "AssumedRole",
        role["Arn"],
    )
    temporary = Credentials.of(cluster.sts(1, *pair).get_session_token()["Credentials"])
    sts = cluster.sts(
        1, temporary.access_key_id, temporary.secret_access_key, temporary.session_token
    )
    who = recorded(cluster, 1, sts.get_caller_identity())["userIdentity"]
    assert (who["type"], who["sessionContext"]["attributes"]["mfaAuthenticated"]) == (
        "IAMUser",
        "false",
    )

    found = lookup(cluster, 1, "AccessKeyId", pair[0])
    names = {event["eventName"] for event in found}
    assert names == {"DeleteUser", "ListUsers", "AssumeRole", "GetSessionToken"}
    assert lookup(cluster, 1, "EventId", denied["eventID"]) == [denied]
    assert refused_lookup(cluster, *pair) == "AccessDenied"


def test_changes_by_writs_own_api_are_recorded(cluster):
    made = cluster.writ("account", "create", "333333333333", "--endpoint", cluster.grpc(1))
    assert made.returncode == 0, made.stderr
    settled = cluster.writ("conflicts", "resolve", "0" * 20, "--remove", "--endpoint", cluster.grpc(1))
    assert settled.returncode == 1, settled.stdout
    found = all_records(cluster, 1)
    own = {event["eventName"]: event for event in found if event["eventSource"].startswith("writ.")}
    assert own.keys() == {"CreateAccount", "CreateRootLink", "ResolveConflict"}
    account, conflict = own["CreateAccount"], own["ResolveConflict"]
    assert account["requestParameters"] == {"accountId": "333333333333"}
    assert "errorCode" not in account
    assert conflict["requestParameters"] == {"conflictId": "0" * 20, "choice": "remove"}
    assert conflict["userIdentity"]["accountId"] == cluster.account_id
    assert conflict["errorCode"]


def refused_lookup(cluster, key, secret) -> str:
    """With which code somebody without permissions is refused."""
    client = cluster._client("cloudtrail", 1, key, secret, None, "")
    return refused(client.lookup_events)["Error"]["Code"]


def secrets_of(shape, value) -> set[str]:
    """What the model marks as sensitive in a request or an answer, and tokens of sessions."""
    if shape is None or value is None:
        return set()
    if shape.type_name == "structure":
        members = [(shape.members[name], inner) for name, inner in value.items() if name in shape.members]
        found = {value["SessionToken"]} if "SessionToken" in value else set()
        return found.union(*(secrets_of(*member) for member in members))
    if shape.type_name == "list":
        return set().union(*(secrets_of(shape.member, inner) for inner in value))
    # These repeat the federated subject and provider, which identify the caller in every record.
    if shape.name in ("originIdentitySubjectType", "originIdentityIssuerType"):
        return set()
    # Writ trades in a delegation request's id, which is no secret.
    if not shape.metadata.get("sensitive") or shape.name == "tradeInTokenType":
        return set()
    return {value.decode("latin-1") if isinstance(value, bytes) else str(value)}


def test_no_secret_of_any_action_is_recorded(cluster, tmp_path):
    secrets, called = set(), set()

    def send(name, credentials, params):
        credentials = Credentials.of(credentials) if credentials else cluster.administrator
        operation = OPERATIONS[name]
        status, body = Raw(cluster, credentials).send(operation, params)
        called.add(name)
        secrets.update(secrets_of(operation.input_shape, params))
        answer = parse(operation, status, {}, body) if operation.output_shape else {}
        secrets.update(secrets_of(operation.output_shape, answer))
        return status, answer

    def call(name, credentials=None, **params):
        status, answer = send(name, credentials, params)
        assert status == 200, (name, answer)
        return answer

    def refusal(name, credentials, **params):
        _, answer = send(name, credentials, params)
        error = answer["Error"]
        return {**error, "EncodedMessage": answer.get("EncodedMessage") or error.get("EncodedMessage")}

    member = "222222222222"
    made = cluster.writ("account", "create", member, "--endpoint", cluster.grpc(1))
    assert made.returncode == 0, made.stderr
    journey(call, refusal, cluster.account_id, member, ISSUER, IdentityProvider(tmp_path))
    found = all_records(cluster, 1)
    kept = json.dumps(found)
    names = {event["eventName"] for event in found}
    assert called <= names, called - names
    # Shorter ones, such as a password of six letters, may be part of something else.
    long = {json.dumps(secret)[1:-1] for secret in secrets if len(secret) >= 8}
    assert len(long) > 20
    assert not [secret for secret in long if secret in kept]
    assert '"originidentity":' not in kept.lower()


def test_the_real_cli_verifies_the_chain_and_finds_what_was_changed(cluster):
    recorded(cluster, 2, cluster.iam(2).list_users())
    # Of a digest that has a successor, so that the chain must go on behind it.
    count = len(files(cluster, 2, "CloudTrail-Digest"))
    eventually(
        lambda: len(files(cluster, 2, "CloudTrail-Digest")) >= count + 3, FILE_SECONDS, "digests"
    )
    done = validate(cluster, 2)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "log files valid" in done.stdout and "INVALID" not in done.stdout, done.stdout

    log, digest = files(cluster, 2)[0], files(cluster, 2, "CloudTrail-Digest")[0]
    for path, how, told in [
        (log, changed, "INVALID: hash value doesn't match"),
        (log, halved, "INVALID"),
        (log, None, "INVALID: not found"),
        (digest, changed, "INVALID: signature verification failed"),
        (digest, None, "INVALID: not found"),
    ]:
        whole = path.read_bytes()
        path.unlink()
        if how:
            path.write_bytes(how(whole))
        done = validate(cluster, 2)
        path.write_bytes(whole)
        assert done.returncode == 1, f"{path.name}: {done.stdout}{done.stderr}"
        output = done.stdout + done.stderr
        assert any(told in line and path.name in line for line in output.splitlines()), (
            f"{path.name}, {told}: {output}"
        )
    assert validate(cluster, 2).returncode == 0


def changed(file: bytes) -> bytes:
    """An archive that says something else, and keeps what else stands in its head."""
    text = gzip.decompress(file).replace(b'"', b" ", 1).replace(b" ", b'"', 1) + b" "
    packed = gzip.compress(text)
    head = file.index(b"\0", 10) + 1 if file[3] & 16 else 10
    return file[:head] + packed[10:]


def halved(file: bytes) -> bytes:
    """What a copy leaves that was cut off."""
    return file[: len(file) // 2]


def test_the_real_cli_copies_the_files(cluster, tmp_path):
    recorded(cluster, 2, cluster.iam(2).list_users())
    eventually(lambda: len(files(cluster, 2, "CloudTrail-Digest")) >= 2, FILE_SECONDS, "digests")
    bucket = describe(cluster, 2)["S3BucketName"]
    done = cluster.aws(2, "s3", "sync", f"s3://{bucket}", tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    # Of what is there since then nothing is known.
    copies = {path for path in tmp_path.rglob("*") if path.is_file()}
    assert len(copies) > 2
    for copy in copies:
        kept = directory(cluster, 2) / copy.relative_to(tmp_path)
        assert copy.read_bytes() == kept.read_bytes()

    s3 = cluster._client("s3", 2, None, None, None, "")
    key = str(next(iter(copies)).relative_to(tmp_path))
    whole = s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    assert s3.head_object(Bucket=bucket, Key=key)["ContentLength"] == len(whole)
    part = s3.get_object(Bucket=bucket, Key=key, Range="bytes=10-19")
    assert (part["Body"].read(), part["ContentRange"]) == (whole[10:20], f"bytes 10-19/{len(whole)}")
    pages = s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, PaginationConfig={"PageSize": 2})
    keys = [file["Key"] for page in pages for file in page["Contents"]]
    assert keys == sorted(keys) and key in keys
    other = key.replace("AWSLogs/", "AWSLogs//")
    assert refused(s3.get_object, Bucket=bucket, Key=other)["Error"]["Code"] == "NoSuchKey"


def test_a_crash_neither_loses_nor_doubles_a_record(cluster):
    done, iam = {}, cluster.iam(3)
    stopped = threading.Event()

    def write(writer: int):
        step = 0
        while not stopped.is_set():
            step += 1
            name = f"crash-{writer}-{step}"
            try:
                answer = iam.create_user(UserName=name)
                done[name] = answer["ResponseMetadata"]["RequestId"]
            except (BotoCoreError, ClientError):
                stopped.wait(0.02)

    writers = [threading.Thread(target=write, args=(number,)) for number in range(4)]
    for writer in writers:
        writer.start()
    for kill in range(1, 4):
        eventually(lambda kill=kill: len(done) >= 25 * kill, FILE_SECONDS, "writes")
        cluster.kill(3)
        cluster.restart(3)
    stopped.set()
    for writer in writers:
        writer.join()

    found = all_records(cluster, 3)
    requests = [event["requestID"] for event in found]
    assert len(requests) == len(set(requests)), "a call has two records"
    assert set(done.values()) <= set(requests), "a call has no record"
    # What was carried out and never answered is told as well.
    created = {
        event["requestParameters"]["userName"]
        for event in found
        if event["eventName"] == "CreateUser" and "errorCode" not in event
    }
    pages = cluster.iam(3).get_paginator("list_users").paginate()
    users = {user["UserName"] for page in pages for user in page["Users"]}
    assert {name for name in users if name.startswith("crash-")} <= created
    checked = validate(cluster, 3)
    assert checked.returncode == 0, checked.stdout + checked.stderr


@pytest.fixture
def small_disk(tmp_path, cluster):
    """The trail of node 2 is on a disk of its own."""
    why = disk.why_unavailable()
    if why is not None:
        pytest.skip(why)
    small = disk.Disk(tmp_path / "small", 16)
    small.mount()
    kept = directory(cluster, 2)
    cluster.kill(2)
    shutil.copytree(kept, small.path, dirs_exist_ok=True)
    aside = kept.rename(kept.with_name("audit-before"))
    kept.symlink_to(small.path)
    cluster.restart(2)
    yield small
    cluster.kill(2)
    kept.unlink()
    aside.rename(kept)
    small.unmount()


def refusal_of(iam, name) -> dict | None:
    """The answer if a user cannot be created."""
    try:
        iam.create_user(UserName=name)
    except ClientError as error:
        return error.response
    return None


def test_no_call_is_carried_out_that_cannot_be_recorded(cluster, small_disk):
    iam = cluster.iam(2)
    iam.create_user(UserName="before")
    ballast = small_disk.fill()
    # The last block takes some more.
    names = iter(f"meanwhile-{number}" for number in range(200))
    answer = eventually(lambda: refusal_of(iam, next(names)), FILE_SECONDS, "a refusal")
    assert answer["ResponseMetadata"]["HTTPStatusCode"] == 503
    assert "cannot record" in answer["Error"]["Message"]
    assert refused(iam.list_users)["ResponseMetadata"]["HTTPStatusCode"] == 503
    assert cluster.metric(2, "writ_audit_failing") == 1
    ballast.unlink()
    # Nobody calls a node that is not ready.
    eventually(lambda: cluster.metric(2, "writ_audit_failing") == 0, FILE_SECONDS, "a disk that takes records")
    assert refusal_of(iam, "after") is None
    kept = {
        event["requestParameters"]["userName"]
        for event in all_records(cluster, 2)
        if event["eventName"] == "CreateUser" and "errorCode" not in event
    }
    users = {user["UserName"] for user in iam.list_users(MaxItems=1000)["Users"]}
    assert {name for name in users if name.startswith("meanwhile")} <= kept
    assert cluster.metric(2, "writ_audit_failing") == 0
    done = validate(cluster, 2)
    assert done.returncode == 0, done.stdout + done.stderr
