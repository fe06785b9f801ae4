"""`writ dev run`: its report, exit status and clean-up. WRIT_RUNS repeats the first test."""

import contextlib
import json
import os
import re
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from support.cluster import ROOT, START_SECONDS, binary, eventually
from support.scripted_node import ScriptedNode
from support.terraform import Terraform

NAIVE = sys.executable, Path(__file__).parent / "scripts" / "naive.py"
GUIDE = (ROOT / "docs/integrate/testing.md").read_text()
ROTATE = sys.executable, Path(__file__).parent / "scripts" / "rotate.py"
# The seconds between two calls. The longer pause outlasts a timed lag of 5 s.
PAUSES = ["0", pytest.param("10", marks=pytest.mark.soak("WRIT_PAUSES"))]


@pytest.fixture
def scratch(tmp_path, monkeypatch):
    """The directory for temporary files. No run may leave anything there, or any process."""
    directory = tmp_path / "scratch"
    directory.mkdir()
    monkeypatch.setenv("TMPDIR", str(directory))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    yield directory
    assert (list(directory.glob("writ-*")), processes(directory)) == ([], [])


@pytest.fixture
def run(scratch, tmp_path):
    def run(*arguments, status=0, env=None):
        command = [binary(), "dev", "run", "--report=out", *arguments]
        done = subprocess.run(
            command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=600, check=False
        )
        assert done.returncode == status, done.stdout + done.stderr
        assert "not compared" not in done.stderr, done.stderr
        for log in tmp_path.glob("out/nodes.log"):
            assert not re.search("panicked|alarm", log.read_text())
        return done

    return run


@pytest.mark.parametrize("_", range(int(os.environ.get("WRIT_RUNS", "1"))))
@pytest.mark.parametrize("pause", PAUSES)
def test_a_naive_script_gets_four_errors_and_their_remedy(run, tmp_path, monkeypatch, pause, _):
    monkeypatch.setenv("PAUSE", pause)
    errors = ["InvalidClientTokenId", "AccessDenied", "AccessDenied", "MalformedPolicyDocument"]
    assert run("--fail-on=stale-error", *NAIVE, status=3).stdout.split() == errors
    found = stale_answers(tmp_path)
    assert [it["answer"] for it in found] == errors
    assert [(it["call"]["action"], it["missed_write"]["action"]) for it in found] == [
        ("GetCallerIdentity", "CreateAccessKey"),
        ("AssumeRole", "CreateRole"),
        ("ListGroups", "PutUserPolicy"),
        ("CreateRole", "CreateUser"),
    ]
    assert (tmp_path / "out/timeline.html").read_text().count("<a class='stale'") == 4
    [prefix] = {it["remedy"]["prefix"] for it in found}
    assert run("--fail-on=any", *NAIVE, prefix).stdout.split() == ["ok"] * 4
    assert stale_answers(tmp_path) == []


@pytest.mark.parametrize("pause", PAUSES)
def test_a_script_that_polls_passes_and_its_racy_version_fails(run, tmp_path, monkeypatch, pause):
    monkeypatch.setenv("PAUSE", pause)
    done = run("--fail-on=any", *ROTATE, "polls")
    assert done.stdout.split() == ["success", "InvalidClientTokenId"]
    assert "went to calls that polled" in done.stderr and "on AWS" not in done.stderr
    done = run("--fail-on=stale-allow", *ROTATE, status=3)
    assert done.stdout.split() == ["InvalidClientTokenId", "success"]
    assert [it["remedy"]["on_aws"] for it in stale_answers(tmp_path)] == [
        "after UpdateAccessKey, repeat GetCallerIdentity until it fails with InvalidClientTokenId",
        "repeat GetCallerIdentity while it fails with InvalidClientTokenId",
    ]


def test_naming_stale_allow_fails_a_revoked_user_that_polls_until_it_is_denied(run, tmp_path):
    script = """if True:
        import json, os, boto3, botocore.exceptions
        settled = boto3.client("iam", endpoint_url=os.environ["AWS_ENDPOINT_URL"] + "/~all/")
        own = dict(UserName="eve", PolicyName="p")
        statement = dict(Effect="Allow", Action="iam:ListUsers", Resource="*")
        settled.create_user(UserName="eve")
        settled.put_user_policy(**own, PolicyDocument=json.dumps(dict(Statement=statement)))
        key = settled.create_access_key(UserName="eve")["AccessKey"]
        eve = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("iam")
        boto3.client("iam").delete_user_policy(**own)
        try:
            while True:
                eve.list_users()
        except botocore.exceptions.ClientError as error:
            print(error.response["Error"]["Code"])
    """
    done = run("--fail-on=stale-allow", sys.executable, "-c", script, status=3)
    assert done.stdout == "AccessDenied\n"
    [found] = stale_answers(tmp_path)
    assert (found["kind"], found["polled"]) == ("stale-allow", found["count"])


def test_a_poll_gets_the_error_of_each_missed_write(run, tmp_path):
    script = Path(__file__).parent / "scripts" / "assume.py"
    assert "AccessDenied" in run(sys.executable, script, "InvalidClientTokenId", status=1).stderr
    assert "CreateAccessKey" in [it["missed_write"]["action"] for it in stale_answers(tmp_path)]
    run("--fail-on=any", sys.executable, script, "InvalidClientTokenId", "AccessDenied")


def test_a_report_says_that_a_timed_lag_ran_out(run, monkeypatch):
    monkeypatch.setenv("PAUSE", "0.5")
    assert "the lag ran out before " in run("--lag=1ms", *ROTATE).stderr


def test_one_command_tries_every_route(run, tmp_path):
    script = (
        "import boto3; iam = boto3.client('iam'); iam.create_user(UserName='a'); iam.list_users()"
    )
    command = "--fail-on=any", sys.executable, "-c", script
    assert "not tried: the routes stale and failover" in run(*command).stderr
    statuses = re.findall(
        r"route (\w+): exit status (\d)", run("--all-routes", *command, status=3).stderr
    )
    assert statuses == [("aws", "0"), ("stale", "3"), ("failover", "3")]
    assert {it.parent.name for it in tmp_path.glob("out/*/report.json")} == set(dict(statuses))


def test_another_service_gets_its_own_endpoint_or_an_error_that_names_it(run, monkeypatch):
    script = """if True:
        import boto3, botocore.exceptions
        for service, call in dict(s3="list_buckets", ec2="describe_vpcs", sns="list_topics",
                                  secretsmanager="list_secrets", eks="list_clusters").items():
            try:
                getattr(boto3.client(service), call)()
            except botocore.exceptions.ClientError as error:
                print(error.response["Error"]["Code"], error.response["Error"]["Message"])
    """
    with ScriptedNode(lambda _: (200, b"<ListAllMyBucketsResult/>")) as mock:
        monkeypatch.setenv("AWS_ENDPOINT_URL_S3", mock.url)
        lines = run(sys.executable, "-c", script).stdout.splitlines()
    assert len(mock.requests) == 1
    found = [
        re.fullmatch(r"UnsupportedService .* set AWS_ENDPOINT_URL_(\w+) .*", it)[1] for it in lines
    ]
    assert found == ["EC2", "SNS", "SECRETS_MANAGER", "EKS"]


def test_the_guide_takes_a_script_from_flaky_to_correct(run, tmp_path):
    flaky, remedy, poll, _ = blocks("python")
    first, second, _ = (shlex.split(text)[3:] for text in blocks("sh"))
    (tmp_path / "onboard.py").write_text(flaky)
    assert blocks("text")[0] in re.sub(r"\d+ ms", "85 ms", run(*first, status=1).stderr)
    (tmp_path / "onboard.py").write_text(re.sub("iam = .*", remedy, flaky))
    assert run(*second).stdout == "arn:aws:iam::123456789012:user/ada\n"
    (tmp_path / "onboard.py").write_text(re.sub("print.*", poll, flaky))
    assert run(*second).stdout == "arn:aws:iam::123456789012:user/ada\n"


@pytest.mark.soak("WRIT_PROGRAMS")
def test_the_report_names_the_read_that_made_opentofu_forget_an_attachment(run, tmp_path):
    tofu = Terraform(tmp_path, {}, {}, "stale/main.tf")
    script = shlex.split(blocks("sh")[2])[-1].replace(" tofu ", f" {tofu.program} ")
    script = f"aws iam create-user --user-name ada; writ dev release; {script}"
    done = run("--fail-on=stale-allow", "sh", "-ec", script, env=tofu.environment)
    assert "0 destroyed" in done.stdout
    [found] = stale_answers(tmp_path)
    assert (found["kind"], found["call"]["action"]) == ("stale-read", "ListAttachedUserPolicies")
    assert found["missed_write"]["action"] == "AttachUserPolicy"
    assert "AdministratorAccess" in found["current_answer"]
    assert found["remedy"]["prefix"] == "/~strict/"


@pytest.mark.parametrize(
    ("route", "nodes"), [("aws", "111"), ("stale", "113"), ("failover", "123")]
)
def test_a_route_chooses_the_nodes(run, tmp_path, route, nodes):
    script = """if True:
        import boto3
        iam = boto3.client("iam")
        for reply in [iam.create_user(UserName="a"), iam.create_user(UserName="b", Path="/<i>/"),
                      iam.list_users(PathPrefix="/<i>/")]:
            print(reply["ResponseMetadata"]["HTTPHeaders"]["x-writ-dev-node"], end="")
    """
    assert run(f"--route={route}", sys.executable, "-c", script).stdout == nodes
    missed = [it["missed_write"]["subject"] for it in stale_answers(tmp_path)]
    assert missed == ([] if route == "aws" else ["UserName=b"])
    assert "<i>" not in (tmp_path / "out/timeline.html").read_text()


def test_the_key_of_a_new_account_lags_too(run, tmp_path):
    script = "export $(writ account create 222222222222 | grep ^AWS); ! aws sts get-caller-identity"
    run("sh", "-c", script)
    assert [it["missed_write"]["action"] for it in stale_answers(tmp_path)] == ["CreateAccount"]


def test_a_failed_command_keeps_its_status_and_gets_no_real_credential(run, monkeypatch):
    for name in "AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_ENDPOINT_URL_IAM":
        monkeypatch.setenv(name, "of-the-user")
    done = run(
        "--nodes=1", "sh", "-c", "env; writ dev pause 2; (setsid sleep 900 &); exit 7", status=7
    )
    assert "of-the-user" not in done.stdout
    assert "only checks can lag" in done.stderr
    assert "no call reached the endpoint" in done.stderr


@pytest.mark.parametrize(
    ("arguments", "status", "named"),
    [
        (["--lga=5s", "true"], 2, "--lga"),
        (["--lag=5", "true"], 2, "--lag"),
        (["--route=random", "true"], 2, "random"),
        (["--fail-on=stale", "true"], 2, "stale-allow"),
        (["--import=absent.json", "true"], 125, "absent.json"),
        ([], 2, "<COMMAND>"),
        (["--", "no-such-program"], 127, "cannot run `no-such-program`"),
    ],
)
def test_an_error_names_the_bad_argument(run, arguments, status, named):
    assert named in run(*arguments, status=status).stderr


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
@pytest.mark.parametrize("moment", ["node2", "running"])
def test_a_signal_leaves_nothing(scratch, number, moment):
    script = "sleep 900 & touch $WRIT_DEV_DIR/running; wait"
    command = [binary(), "dev", "run", "sh", "-c", script]
    with subprocess.Popen(command, start_new_session=True) as process:
        eventually(lambda: list(scratch.glob(f"*/{moment}")), START_SECONDS, moment)
        process.send_signal(number)
        assert process.wait(START_SECONDS) == 128 + number


def blocks(language):
    return re.findall(f"```{language}\n(.*?)```", GUIDE, re.S)


def stale_answers(directory):
    return json.loads((directory / "out/report.json").read_text())["stale_answers"]


def processes(scratch):
    """The processes that have inherited this directory as TMPDIR."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            if bytes(scratch) in Path("/proc", pid, "environ").read_bytes():
                found.append(Path("/proc", pid, "cmdline").read_text())
    return found
