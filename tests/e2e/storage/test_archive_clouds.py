"""The rules of real S3 services, at a mock: URLs, refusals, credentials and write-once buckets."""

import json
import shutil
import sys
import time

import pytest
from support import strict_s3
from support.archive import archive_user, destroy
from support.bucket import KEY, SECRET
from support.cluster import START_SECONDS, eventually, metric_at
from support.restored import fails, succeeds
from support.servers import Servers
from support.stores import save_keys
from support.strict_s3 import TOKEN, StrictS3, error

ROLE = "arn:aws:iam::111122223333:role/writer"
KEYS = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    """The KEK and the objects of a stopped cluster's archive, under the prefix `writ`."""
    directory = tmp_path_factory.mktemp("recorded")
    with Servers(directory) as servers:
        node = servers.writer("--init", f"--archive-url={directory / 'writ'}")
        node.start().ready().create_account()
        for name in "ada", "bob", "cy", "dee":
            archive_user(node, name)
        node.stop()
    files = (file for file in (directory / "writ").rglob("*") if file.is_file())
    return servers.kek, {str(file.relative_to(directory)): file.read_bytes() for file in files}


@pytest.fixture
def s3():
    with strict_s3.serving(StrictS3()) as s3:
        yield s3


@pytest.fixture
def rehearse(servers, s3, recorded):
    kek, objects = recorded
    s3.objects |= objects

    def run(*flags, env=KEYS):
        source = (f"--archive={s3.origin}{s3.root}/writ", "--kek-file", kek)
        done = servers.writ("backup", "rehearse", *source, *flags, env=env)
        assert TOKEN not in done.stdout + done.stderr
        return done

    return run


@pytest.mark.parametrize("root", ["", "/archive", "/storage/v1/s3/archive"])
def test_the_host_or_any_part_of_the_path_may_name_the_bucket(s3, rehearse, root):
    s3.root = root
    assert "accounts: 1" in succeeds(rehearse())


@pytest.mark.parametrize("root", ["", "/archive"])
def test_a_denied_listing_is_named_in_both_styles_of_url(s3, rehearse, root):
    s3.root = root
    s3.rule = lambda it: error(403, "AccessDenied") if it.path == (root or "/") else None
    fails(rehearse(), "403 Forbidden (AccessDenied)")


@pytest.mark.parametrize(
    "refusal",
    [error(503, "SlowDown"), error(400, "RequestTimeout"), error(400, "ThrottlingException")],
)
def test_a_restore_outlasts_seconds_of_passing_failures(s3, rehearse, refusal):
    began = []

    def rule(request):
        began.extend([time.monotonic()] * request.path.endswith(".segment"))
        return refusal if began and time.monotonic() < began[0] + 3 else None

    s3.rule = rule
    done = rehearse()
    assert done.returncode == 0 and "trying again" in done.stderr, done.stderr


@pytest.mark.parametrize(
    ("reply", "cause"),
    [
        (error(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"), "to eu-west-1"),
        ((*error(301, "PermanentRedirect")[:2], {"x-amz-bucket-region": "eu-west-1"}), "eu-west-1"),
    ],
)
def test_a_wrong_region_names_the_right_one_and_the_flag(s3, rehearse, reply, cause):
    s3.rule = lambda _: reply
    fails(done := rehearse(), cause)
    assert "--archive-region" in done.stderr


@pytest.mark.parametrize(
    ("members", "cause"),
    [
        ("<NextContinuationToken>same</NextContinuationToken>", "does not advance"),
        ("", "truncated listing without a token"),
        ("<Contents>", "not an S3 reply"),
    ],
)
def test_a_listing_that_cannot_end_is_an_error(s3, rehearse, members, cause):
    xml = f"<ListBucketResult><IsTruncated>true</IsTruncated>{members}</ListBucketResult>"
    s3.rule = lambda _: (200, xml.encode(), {})
    fails(rehearse(), cause)


def test_each_source_of_a_workloads_credentials_works(s3, rehearse, tmp_path):
    (token := tmp_path / "token").write_text("web-token")
    (file := tmp_path / "credentials").write_text(
        f"[default]\nrole_arn = {ROLE}\nweb_identity_token_file = {token}\n"
    )
    sts = {"AWS_ENDPOINT_URL_STS": f"{s3.origin}/sts"}
    container = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{s3.origin}/container"}
    metadata = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": s3.origin}
    for flags, env, proof in [
        ([], sts | {"AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": ROLE}, "web-token"),
        ([f"--archive-credentials-file={file}"], sts | KEYS, "web-token"),
        ([], container | {"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token}, "web-token"),
        ([], container | {"AWS_CONTAINER_AUTHORIZATION_TOKEN": "plain-token"}, "plain-token"),
        (["--archive-instance-metadata"], metadata, "metadata-token"),
    ]:
        s3.issued.clear()
        succeeds(rehearse(*flags, env=env))
        (request,) = s3.issued
        assert proof in [*request.query.values(), *request.headers.values()]

    s3.issued.clear()
    fails(rehearse(env=metadata), "has no credentials")
    assert not s3.issued
    token.unlink()
    fails(rehearse(f"--archive-credentials-file={file}", env=sts), str(token))
    fails(rehearse(env=KEYS | {"AWS_ACCESS_KEY_ID": "other"}), "check AWS_ACCESS_KEY_ID")
    fails(rehearse(env=KEYS | {"AWS_SESSION_TOKEN": "two\nlines"}), "control character")


@pytest.fixture(params=["web identity", "container"])
def with_token(request, s3, rehearse, tmp_path):
    """Rehearses with the credentials that a token file of these bytes gets."""
    token = tmp_path / "token"
    env = {
        "web identity": {
            "AWS_ENDPOINT_URL_STS": f"{s3.origin}/sts",
            "AWS_WEB_IDENTITY_TOKEN_FILE": token,
            "AWS_ROLE_ARN": ROLE,
        },
        "container": {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{s3.origin}/container",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
        },
    }[request.param]

    def run(content):
        token.write_bytes(content)
        return rehearse(env=env)

    return run


@pytest.mark.parametrize(
    ("end", "encoding"), [("\n", "utf-8"), ("\r\n", "utf-8-sig"), ("\r\n", "utf-16")]
)
def test_a_token_file_is_read_like_any_other(s3, with_token, end, encoding):
    succeeds(with_token(f"web+token={end}".encode(encoding)))
    (request,) = s3.issued
    assert "web+token=" in [*request.query.values(), *request.headers.values()]


@pytest.mark.parametrize(
    ("content", "cause"), [(b"", "is empty"), (b"\n", "is empty"), (b"hush\nhush", "one line")]
)
def test_a_file_without_one_token_is_named_and_not_sent(s3, with_token, tmp_path, content, cause):
    fails(done := with_token(content), cause)
    assert str(tmp_path / "token") in done.stderr and "hush" not in done.stderr
    assert not s3.issued


@pytest.mark.parametrize(
    "line", [f"role_arn = {ROLE}  # note", f'role_arn = "{ROLE}"', "role_session_name = a ; note"]
)
def test_a_note_or_quotes_in_a_role_are_named_and_not_sent(s3, rehearse, tmp_path, line):
    (token := tmp_path / "token").write_text("web-token")
    (file := tmp_path / "credentials").write_text(
        f"[default]\nrole_arn = {ROLE}\nweb_identity_token_file = {token}\n{line}\n"
    )
    env = {"AWS_ENDPOINT_URL_STS": f"{s3.origin}/sts"}
    done = rehearse(f"--archive-credentials-file={file}", env=env)
    fails(done, f"`{file}`: line 4: `{line.split()[0]}` must be ASCII without quotes")
    assert not s3.issued


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_credential_process_may_print_a_byte_order_mark(rehearse, tmp_path, encoding):
    keys = {"Version": 1, "AccessKeyId": KEY, "SecretAccessKey": SECRET}
    (printed := tmp_path / "printed").write_text(json.dumps(keys), encoding)
    (file := tmp_path / "credentials").write_text(f"[default]\ncredential_process = cat {printed}")
    succeeds(rehearse(f"--archive-credentials-file={file}", env={}))


def test_a_credential_process_runs_once_while_its_credentials_last(rehearse, tmp_path):
    keys = {"Version": 1, "AccessKeyId": KEY, "SecretAccessKey": SECRET}
    keys["Expiration"] = "2999-01-01T00:00:00+00:00"
    script, runs = tmp_path / "my keys.py", tmp_path / "runs"
    script.write_text(f"open({str(runs)!r}, 'a').write('x'); print({json.dumps(keys)!r})")
    file = tmp_path / "credentials"
    file.write_text(f'[default]\ncredential_process = {sys.executable} "{script}"\n')
    succeeds(rehearse(f"--archive-credentials-file={file}", env={}))
    assert runs.read_text() == "x"
    script.write_text(f"print({SECRET!r})")
    fails(done := rehearse(f"--archive-credentials-file={file}", env={}), "printed no JSON")
    assert SECRET not in done.stderr


@pytest.mark.parametrize(
    "refusal", [error(400, "Throttling"), error(400, "IDPCommunicationError"), error(429, "")]
)
def test_a_passing_failure_of_the_credentials_is_repeated(s3, with_token, refusal):
    refusals = [refusal]
    s3.issue_rule = lambda: refusals.pop() if refusals else None
    succeeds(with_token(b"web-token"))
    assert not refusals


def test_valid_keys_outlast_a_failed_renewal(s3, with_token):
    s3.lifetime_s = 290
    s3.issue_rule = lambda: error(403, "AccessDenied") if s3.issued else None
    # The library renews no keys that it got in the last tenth of a second.
    s3.rule = lambda _: time.sleep(0.2 * (len(s3.requests) == 1))
    succeeds(with_token(b"web-token"))


def test_a_node_renews_its_role_and_asks_for_encryption(servers, s3):
    def rule(request):
        asked = [request.headers[f"x-amz-server-side-encryption{it}"] for it in ("", key_id)]
        is_denied = request.method == "PUT" and asked != ["aws:kms", "alias/writ"]
        return error(403, "AccessDenied") if is_denied else None

    key_id, s3.rule, s3.lifetime_s = "-aws-kms-key-id", rule, 60
    node = servers.writer("--init", "--audit-file-every-s=1")
    for table in "archive", "audit-delivery":
        node.flags += [f"--{table}-url={s3.origin}/archive/{table}"]
        node.flags += [f"--{table}-server-side-encryption=aws:kms"]
        node.flags += [f"--{table}-kms-key-id=alias/writ"]
    node.start(env={"AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{s3.origin}/container"})
    archive_user(node.ready().create_account(), "ada")
    eventually(lambda: any("/CloudTrail/" in it for it in s3.objects.copy()), 60, "an audit file")
    assert len(s3.issued) > 2 and TOKEN not in node.log.read_text()


@pytest.mark.parametrize(
    ("overwrite", "may_read", "forgotten"),
    [
        (error(409, "ObjectLockedByBucketPolicy"), False, "all"),
        (error(403, "AccessDenied"), True, "all"),
        # Releases up to 74595422 kept no record of the public key.
        (error(403, "AccessDenied"), False, "public-keys"),
    ],
)
def test_a_write_once_bucket_gets_the_trail_after_a_restart(
    servers, s3, overwrite, may_read, forgotten
):
    s3.overwrite, s3.slow_every = overwrite, 0
    s3.rule = lambda it: None if may_read or it.method == "PUT" else error(403, "AccessDenied")
    node = servers.writer("--audit-file-every-s=1", f"--audit-delivery-url={s3.origin}/archive")
    node.start("--init", env=KEYS).ready().create_account().iam().list_users()
    node.stop()
    ledger = node.data_dir / "audit/delivered.log"
    url, *keys = ledger.read_text().split()
    kept = [key for key in keys if forgotten != "all" and forgotten not in key]
    ledger.write_text("\n".join([url, *kept]))
    earlier = len(s3.objects)
    node.start(env=KEYS).ready().iam().list_users()
    eventually(lambda: len(s3.objects) > earlier, START_SECONDS, "a new audit file")
    pending = "writ_audit_delivery_pending_files"
    eventually(lambda: metric_at(node.ops, pending) == 0, START_SECONDS, "no pending file")
    assert "cannot deliver" not in node.log.read_text()


def test_a_rolled_back_writer_repeats_its_notice_until_the_bucket_takes_it(servers, s3, tmp_path):
    credentials = f"--archive-credentials-file={save_keys(tmp_path / 'credentials')}"
    node = servers.writer(f"--archive-url={s3.origin}/archive", credentials)
    node.start("--init").ready().create_account().kill()
    copy = shutil.copytree(node.data_dir, tmp_path / "copy")
    archive_user(node.start().ready(), "lost")
    destroy(node)
    copy.rename(node.data_dir)
    refusals = [error(403, "AccessDenied")] * 6
    s3.rule = lambda it: refusals.pop() if it.method == "PUT" and refusals else None
    assert node.start().process.wait(START_SECONDS) != 0
    assert any(key.endswith(".rolled-back") for key in s3.objects)
