"""A file gives the same result however it was saved, or an error that names the cause."""

import json
import textwrap
from pathlib import Path

import pytest
from botocore.exceptions import ClientError
from support.cluster import ROOT

KEYS = ROOT / "crates/identity/testdata"
ENCODINGS = ["utf-8-sig", "utf-16"]
TRUST = {"Action": "sts:AssumeRole", "Resource": None, "Principal": {"Service": "a.example.com"}}


def policy(**elements) -> str:
    statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*", **elements}
    statement = {name: value for name, value in statement.items() if value is not None}
    document = {"Version": "2012-10-17", "Statement": [statement]}
    return json.dumps(document, indent=2, ensure_ascii=False)


def refusal(call, *arguments, **parameters) -> str:
    with pytest.raises(ClientError) as refused:
        call(*arguments, **parameters)
    return refused.value.response["Error"]["Message"]


@pytest.fixture
def save(tmp_path):
    def write(text: str, encoding="utf-8") -> str:
        (tmp_path / "file").write_text(text, encoding, newline="\r\n")
        return str(tmp_path / "file")

    return write


FAULTS = {
    "U+7D4C": policy(Resource="arn:aws:s3:::reports/経理/*"),
    "`allow`; expected `Allow` or `Deny`": policy(Effect="allow"),
    "expected an ISO 8601 date": policy(Condition={"DateEquals": {"a:b": "2030-03-04 00:00:00Z"}}),
    "expected an IP address": policy(Condition={"IpAddress": {"aws:SourceIp": "10.0.0/8"}}),
    "condition operator `StringEqual`": policy(Condition={"StringEqual": {"a:b": "c"}}),
    "`s3:`; expected `SERVICE:ACTION`": policy(Action="s3:"),
    "`arn:aws:s3:b`; expected `arn:": policy(Resource="arn:aws:s3:b"),
    "unexpected element `Actions`": policy(Actions="*"),
    r"invalid Effect `\u{1}`": policy(Effect="\x01"),
    'needs `"Version": "2012-10-17"`': policy().replace("2012", "2008"),
    "byte order mark": "\ufeff" + policy(),
    "trailing comma": policy().replace('"*"', '"*",'),
    "nested too deeply: the limit is 32": "[" * 100,
}


@pytest.mark.parametrize("cause", FAULTS)
def test_the_linter_and_the_api_name_the_same_cause(cluster, save, cause):
    linted = cluster.writ("policy", "lint", save(FAULTS[cause]))
    assert linted.returncode == 1
    assert cause in linted.stdout
    create = cluster.iam(1).create_policy
    assert cause in refusal(create, PolicyName="p", PolicyDocument=FAULTS[cause])


def test_the_cause_follows_the_aws_message(cluster):
    create = cluster.iam(1).create_policy
    message = refusal(create, PolicyName="p", PolicyDocument=policy(Effect="allow"))
    assert message.startswith("The policy failed legacy parsing (line 5, column 17: invalid Effect")


def test_the_linter_and_the_api_have_the_same_size_limits(cluster, save):
    iam, organizations = cluster.iam(1), cluster.organizations(1)
    iam.create_user(UserName="uu")
    iam.create_group(GroupName="g")
    iam.create_role(RoleName="r", AssumeRolePolicyDocument=policy(**TRUST))
    named = {"PolicyName": "sized"}
    scp = {"Name": "p", "Description": "", "Type": "SERVICE_CONTROL_POLICY"}
    for kind, limit, call, member, others in [
        ("managed", 6144, iam.create_policy, "PolicyDocument", named),
        ("user", 2048, iam.put_user_policy, "PolicyDocument", {"UserName": "uu", **named}),
        ("group", 5120, iam.put_group_policy, "PolicyDocument", {"GroupName": "g", **named}),
        ("role", 10240, iam.put_role_policy, "PolicyDocument", {"RoleName": "r", **named}),
        ("trust", 2048, iam.update_assume_role_policy, "PolicyDocument", {"RoleName": "r"}),
        ("session", 2048, cluster.sts(1).get_federation_token, "Policy", {"Name": "web"}),
        ("scp", 5120, organizations.create_policy, "Content", scp),
    ]:
        elements = TRUST if kind == "trust" else {}
        empty = policy(Sid="", **elements)
        room = limit - len(empty if kind in ("session", "scp") else "".join(empty.split()))
        full, over = (policy(Sid="x" * length, **elements) for length in (room, room + 1))
        linted = cluster.writ("policy", "lint", "--kind", kind, save(over))
        assert linted.returncode == 1, kind
        assert f"is {limit}" in linted.stdout
        refusal(call, **others, **{member: over})
        assert cluster.writ("policy", "lint", "--kind", kind, save(full)).returncode == 0, kind
        call(**others, **{member: full})


@pytest.mark.parametrize("encoding", ENCODINGS)
def test_windows_files_are_read(cluster, save, encoding):
    settings = save('[node]\nregion = "north"\n', encoding)
    assert 'region = "north"' in cluster.writ("server", "config", "--config", settings).stdout

    context = textwrap.indent((cluster.directory / "context.toml").read_text(), "    ")
    done = cluster.writ("status", env={"WRIT_CONTEXT_FILE": save(context, encoding)})
    assert done.returncode == 0, done.stderr

    keys = [f"{name} = {value}" for name, value in cluster.administrator.environment().items()]
    file = save("\n".join(["[ops]", *keys]), encoding)
    env = {"AWS_ACCESS_KEY_ID": "", "AWS_PROFILE": "ops", "AWS_SHARED_CREDENTIALS_FILE": file}
    done = cluster.writ("status", env=env)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_another_encoding_is_refused_with_the_file_and_the_cause(cluster, save, encoding):
    settings = save('[node]\nregion = "north"\n', encoding)
    error = cluster.writ("server", "config", "--config", settings).stderr
    assert settings in error and "UTF-32, or UTF-16 without a byte order mark" in error


@pytest.mark.parametrize(
    "text", ['[join]\ntoken = "hush', '[join]\ntokn = "hush"', '\njoin = "hush, expected hush"']
)
def test_a_settings_error_gives_the_line_number_but_no_secret(cluster, save, text):
    error = cluster.writ("server", "config", "--config", save(text)).stderr
    assert "line 2" in error
    assert "hush" not in error


@pytest.mark.parametrize(
    ("right", "wrong", "cause"),
    [
        ("id = 1", 'id = "1"', "line 3 in `nodes.id`"),
        ("writer", "wrter", "expected `writer` or `replica`"),
        (":1", "", "HOST:PORT"),
        ('""', '"ca.pem"', "`ca_pem` holds no PEM certificate"),
    ],
)
def test_a_typo_in_a_context_file_is_named(cluster, save, right, wrong, cause):
    text = 'ca_pem = ""\n[[nodes]]\nid = 1\nrole = "writer"\nregion = "r"\ngrpc = "127.0.0.1:1"\n'
    text = text.replace(right, wrong).replace("127.0.0.1:1", cluster.grpc(1))
    done = cluster.writ("status", env={"WRIT_CONTEXT_FILE": save(text)})
    assert done.returncode == 2
    assert cause in done.stderr


LAYOUTS = {
    "crlf": lambda text: text.replace("\n", "\r\n"),
    "indented": lambda text: textwrap.indent(text, "    "),
    "spaced": lambda text: text.replace("\n", " \n\n").replace("ssh-rsa ", "ssh-rsa\t "),
    "bom-as-cp1252": lambda text: text.encode("utf-8-sig").decode("cp1252"),
}


@pytest.mark.parametrize("layout", LAYOUTS)
def test_keys_and_certificates_are_accepted_in_any_layout(cluster, layout):
    def read(name: str) -> str:
        return LAYOUTS[layout]((KEYS / name).read_text())

    iam, user = cluster.iam(1), {"UserName": layout}
    iam.create_user(**user)
    for name in ("ssh-1.pub", "ssh-1.pem"):
        key = iam.upload_ssh_public_key(**user, SSHPublicKeyBody=read(name))["SSHPublicKey"]
        assert key["Fingerprint"] in (KEYS / "ssh-1.md5").read_text()
        iam.delete_ssh_public_key(**user, SSHPublicKeyId=key["SSHPublicKeyId"])
    signing = iam.upload_signing_certificate(**user, CertificateBody=read("certificate-1.pem"))
    iam.delete_signing_certificate(**user, CertificateId=signing["Certificate"]["CertificateId"])
    iam.upload_server_certificate(
        ServerCertificateName=layout,
        CertificateBody=read("issued.pem"),
        PrivateKey=read("issued.key"),
        CertificateChain=read("issued.chain.pem"),
    )


def test_a_byte_order_mark_in_a_private_key_is_named_without_the_key(cluster):
    message = refusal(
        cluster.iam(1).upload_server_certificate,
        ServerCertificateName="marked",
        CertificateBody=(KEYS / "issued.pem").read_text(),
        PrivateKey="\ufeff" + (KEYS / "issued.key").read_text(),
    )
    assert "byte order mark" in message
    assert "BEGIN" not in message


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_writer_starts_with_a_key_file_saved_on_windows(cluster, encoding):
    command = cluster.node_command(3)
    file = Path(command[command.index("--kek-file") + 1])
    clean = file.read_text()
    cluster.kill(3)
    file.write_text(clean + "\n", encoding, newline="\r\n")
    try:
        cluster.restart(3)
    finally:
        file.write_text(clean)
    cluster.sts(3).get_caller_identity()
