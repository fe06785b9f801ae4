"""Every action that Writ has takes what AWS's service model says, and answers in its shapes.

What a request may hold is tried by a user who may do nothing: a request that satisfies its
constraints is then denied, and changes nothing.
"""

import json
import re
import xml.etree.ElementTree

import pytest
from support import aws_model
from support.aws_model import OPERATIONS
from support.cluster import ROOT, Credentials
from support.model_journey import journey, trust
from support.raw_requests import ISSUER, Raw
from support.saml_idp import IdentityProvider

# Writ's table of actions, which a unit test holds against the code.
ACTIONS = (ROOT / "crates/aws-api/testdata/actions.txt").read_text().split()
LISTS = ROOT / "tests/e2e/iam/model"
# The longest value that is tried; a body is shorter than a mebibyte.
VALUE_CHARS_MAX = 200_000
# The greatest least length that a session's token can be asked to have. None is as long by itself.
TOKEN_BYTES_MIN = 4096
CONSTRAINT = "failed to satisfy constraint"


def lines(name: str) -> set[str]:
    """A list of the directory `model`: one entry a line."""
    return set((LISTS / name).read_text().split())


# Members of requests that Writ refuses, since it could not do what they say.
REFUSED = lines("refused.txt")
# Words of an enumeration that the action cannot mean: nobody sets a credential to have expired.
WORDS_REFUSED = {
    f"{action}.Status is Expired"
    for action in (
        "UpdateAccessKey",
        "UpdateSSHPublicKey",
        "UpdateServiceSpecificCredential",
        "UpdateSigningCertificate",
    )
}
# Values that AWS's own answers have though its model forbids them: an MD5 is 47 characters long.
MODEL_ERRS = {"GetSSHPublicKey.SSHPublicKey.Fingerprint", "UploadSSHPublicKey.SSHPublicKey.Fingerprint"}
# Members of answers, by their shape, that Writ does not give.
UNANSWERED = lines("unanswered.txt")


@pytest.fixture(scope="module")
def dev_environment(tmp_path_factory):
    """Nodes have the issuer's keys in a file."""
    keys = tmp_path_factory.mktemp("keys") / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    return {"WRIT_WEB_IDENTITY_KEY_FILES": f"{ISSUER.url}={keys}"}


@pytest.fixture(scope="module")
def nobody(cluster):
    """A user who may do nothing."""
    iam = cluster.iam(1)
    iam.create_user(UserName="nobody")
    key = iam.create_access_key(UserName="nobody")["AccessKey"]
    return Raw(cluster, Credentials.of(key))


def test_each_action_is_implemented_or_documented_as_not_supported(nobody):
    page = (ROOT / "docs/reference/aws-actions.md").read_text()
    table = page.split("## Not supported")[1].split("##")[0]
    unsupported = set(re.findall(r"\w+", table)) & set(OPERATIONS)
    assert sorted([*ACTIONS, *unsupported]) == sorted(OPERATIONS)
    for name in unsupported:
        status, body = nobody.send(OPERATIONS[name], {})
        assert status == 400
        assert refusal_of(body).startswith(f"UnsupportedOperation: {name} is not supported. ")


def test_every_constraint_of_the_model_holds_at_its_limit_and_one_past(nobody):
    found = []
    for name in ACTIONS:
        for member in aws_model.members(OPERATIONS[name]):
            for probe in aws_model.probes(member, VALUE_CHARS_MAX):
                if probe.what in WORDS_REFUSED:
                    continue
                status, body = nobody.send(probe.operation, probe.params)
                found += mistakes_of(probe, status, body)
                # A valid value that Writ cannot enforce must fail the call, and no other may.
                refused = is_refused(member) or probe.what.endswith("TokenType is JWT_SVID")
                if probe.refusal is None and refused != (b"UnsupportedOperation" in body):
                    found.append(f"{probe.what}: {body}")
    assert not found, "\n".join(found)


def mistakes_of(probe, status: int, body: bytes) -> list[str]:
    """What is wrong with the answer to a request of somebody who may do nothing."""
    said = "OK" if status == 200 else refusal_of(body)
    if probe.refusal is not None:
        good = status == 400 and probe.refusal in said
        return [] if good else [f"{probe.what}: wanted {probe.refusal}\n    got {said}"]
    wrong = "UnknownParameter" in said or CONSTRAINT in said or status >= 500
    return [f"{probe.what}: {said}"] if wrong else []


def refusal_of(body: bytes) -> str:
    """Code and message of a refusal."""
    error = xml.etree.ElementTree.fromstring(body)[0]
    return ": ".join(child.text for child in error if aws_model.tag(child) != "Type")


def test_every_text_is_held_against_the_characters_of_its_pattern(nobody):
    found = []
    done = set()
    for name in ACTIONS:
        for member in aws_model.members(OPERATIONS[name]):
            shape = member.shape
            if shape.metadata.get("pattern") is None or shape.enum:
                continue
            if shape.name in done:
                continue
            done.add(shape.name)
            for c in aws_model.PROBES:
                text = aws_model.spoiled(shape, c)
                status, body = nobody.send(member.operation, member.set(text))
                wanted = aws_model.matches(shape.metadata["pattern"], text)
                said = "OK" if status == 200 else refusal_of(body)
                if wanted != (CONSTRAINT not in said):
                    found.append(f"{member.name} ({shape.name}) {text!r}: {said}")
    assert not found, "\n".join(found)


def is_refused(member) -> bool:
    """Whether the member, or what it stands in, is listed as refused."""
    return any(member.name == name or member.name.startswith(f"{name}.") for name in REFUSED)


def test_what_is_listed_as_refused_is_refused(nobody):
    for name in ACTIONS:
        for member in aws_model.members(OPERATIONS[name]):
            if member.name in REFUSED:
                params = member.set(aws_model.minimal(member.shape))
                _, body = nobody.send(member.operation, params)
                assert b"<Code>UnsupportedOperation</Code>" in body, (member.name, body)
    known = {member.name for name in ACTIONS for member in aws_model.members(OPERATIONS[name])}
    assert REFUSED <= known


def test_answers_have_the_models_shapes(cluster, tmp_path):
    root = Raw(cluster, cluster.administrator)
    seen, called, found = set(), set(), []

    def call(name, credentials=None, **params):
        sender = root if credentials is None else Raw(cluster, Credentials.of(credentials))
        operation = OPERATIONS[name]
        members = getattr(operation.input_shape, "members", ())
        is_session = "MinimumSessionTokenSize" in members
        sized = {"MinimumSessionTokenSize": TOKEN_BYTES_MIN} if is_session else {}
        status, body = sender.send(operation, {**params, **sized})
        assert status == 200, (name, params, body)
        called.add(name)
        if operation.output_shape is None:
            return {}
        element = aws_model.result_of(operation, body)
        found.extend(aws_model.mistakes(operation.output_shape, element, name, seen))
        answer = aws_model.parse(operation, status, {}, body)
        if is_session:
            assert ("PackedPolicySize" in answer) == ("PackedPolicySize" in operation.output_shape.members)
            size = len(answer["Credentials"]["SessionToken"])
            assert size == answer["SessionTokenSize"] >= TOKEN_BYTES_MIN, name
        return answer

    def refusal(name, credentials, **params):
        sender = Raw(cluster, Credentials.of(credentials))
        _, body = sender.send(OPERATIONS[name], params)
        error = xml.etree.ElementTree.fromstring(body)[0]
        return {aws_model.tag(child): child.text for child in error}

    member = "222222222222"
    made = cluster.writ("account", "create", member, "--endpoint", cluster.grpc(1))
    assert made.returncode == 0, made.stderr
    journey(call, refusal, cluster.account_id, member, ISSUER, IdentityProvider(tmp_path))
    found = [mistake for mistake in found if mistake.split(":")[0] not in MODEL_ERRS]
    assert not found, "\n".join(found)
    assert not set(ACTIONS) - called
    possible = set().union(*(aws_model.output_members(OPERATIONS[name]) for name in ACTIONS))
    unseen = {f"{shape}.{member}" for shape, member in possible - seen}
    wrong = [f"{name} is not answered" for name in sorted(unseen - UNANSWERED)]
    wrong += [f"{name} is answered, or of no action" for name in sorted(UNANSWERED - unseen)]
    assert not wrong, "\n".join(wrong)


def test_replies_have_the_members_of_recorded_aws_replies(cluster):
    iam, sts = cluster.iam(1), cluster.sts(1)
    assert sts.get_federation_token(Name="bare")["PackedPolicySize"] == 0
    named = {"RoleName": "bare", "Description": "text"}
    created = iam.create_role(**named, AssumeRolePolicyDocument=trust(cluster.account_id))["Role"]
    assert set(iam.update_role_description(**named)["Role"]) - set(created) == {"Description"}
    assert "Tags" not in iam.create_instance_profile(InstanceProfileName="bare")["InstanceProfile"]
    assert iam.get_instance_profile(InstanceProfileName="bare")["InstanceProfile"]["Tags"] == []


def test_a_malformed_arn_gets_the_error_of_aws(nobody):
    for text in ("this-is-not-a-role-arn", "arn::iam::123456789012:role/a", "arn:aws:iam::123456789012:"):
        _, body = nobody.send(OPERATIONS["AssumeRole"], {"RoleArn": text, "RoleSessionName": "job"})
        assert refusal_of(body) == f"ValidationError: {text} is invalid"
    for code, text in (("ValidationError", "this-is-not-a-policy-arn"), ("InvalidInput", "arn:aws:s3:::a-bucket")):
        _, body = nobody.send(OPERATIONS["CreateUser"], {"UserName": "a", "PermissionsBoundary": text})
        assert refusal_of(body) == f"{code}: ARN {text} is not valid."
