"""`writ policy diff` and `writ policy test`, which need no node."""

import json
import subprocess

import lxml.etree
import pytest
from support import dumps
from support.cluster import binary
from support.statements import MFA, allow, deny, pigeonholes, policy, trusts, widening_edits

WIDER, UNDECIDED = 4, 5
SUPPORT = policy(
    allow("shop:Refund", "arn:aws:shop:::order/*", Condition={"NumericLessThan": {"shop:Sum": 50}}),
    allow("iam:ListUsers", Sid="List", Condition=MFA),
    deny("shop:*", "arn:aws:shop:::order/vip-*"),
    indent=1,
)
REFUND = """
[[test]]
action = "shop:Refund"
resource = "arn:aws:shop:::order/17"
context = { "shop:Sum" = 20 }
expect = "allow"
"""


@pytest.fixture
def writ(tmp_path):
    """Saves files, named without their suffix, and runs `writ policy` in their directory."""

    def run(*arguments, encoding="utf-8", **files):
        for name, text in files.items():
            suffix = "json" if text.startswith("{") else "toml"
            (tmp_path / f"{name}.{suffix}").write_text(text, encoding)
        command = [binary(), "policy", *arguments]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    return run


@pytest.fixture
def diff(writ):
    return lambda old, new, *flags: writ("diff", "old.json", "new.json", *flags, old=old, new=new)


@pytest.fixture
def run_tests(writ):
    def run(tests, *flags, **more):
        text = f'policies = ["support.json"]\n{tests}'
        return writ("test", ".", *flags, support=SUPPORT, tests=text, **more)

    return run


@pytest.mark.parametrize("edit", widening_edits())
def test_diff_fails_for_a_widening_edit_and_passes_for_its_reverse(diff, edit):
    old, new = widening_edits()[edit]
    wider, narrower = diff(old, new), diff(new, old)
    assert (wider.returncode, wider.stdout.splitlines()[-1]) == (WIDER, "new.json: wider")
    assert "    example: " in wider.stdout
    assert (narrower.returncode, narrower.stdout[0]) == (0, "-")


def test_diff_counts_a_lifted_deny_unless_the_policy_stands_alone(diff):
    old, new = policy(deny("s3:Delete*")), policy(deny("s3:DeleteBucket"))
    (lifted,) = json.loads(diff(old, new, "-o", "json").stdout)["gained"]["entries"]
    assert (lifted["allowed_by"], lifted["denied_by"]) == (None, ["statement 0 at old.json:1"])
    assert diff(old, new, "--alone").stdout == "new.json: equivalent (proved)\n"


def test_diff_reads_trust_policies(diff):
    account, bob = "123456789012", "arn:aws:iam::123456789012:user/bob"
    wide, named = (policy(trusts({"AWS": one})) for one in (account, bob))
    assert diff(named, wide).returncode == WIDER
    narrower = diff(wide, named, "--alone")
    assert (narrower.returncode, f"{bob} needs no permission" in narrower.stdout) == (0, True)
    assert diff(wide, named, "--account", account).returncode == WIDER
    assert "different kinds" in diff(wide, SUPPORT).stderr


def test_diff_counts_the_ways_to_name_a_caller_in_a_resource_policy(diff):
    account, role = "123456789012", "arn:aws:iam::123456789012:role/app"

    def bucket(principal, **keys):
        more = {"Condition": {"StringEquals": keys}} if keys else {}
        return policy(allow("s3:GetObject", Principal={"AWS": principal}, **more))

    members = bucket("*", **{"aws:PrincipalAccount": account})
    unbounded = bucket("*", **{"aws:PrincipalArn": role})
    for old, new, effect in [
        (bucket(account), members, "needs no permission"),
        (bucket(role), unbounded, "is not limited by its boundary"),
    ]:
        done = diff(old, new, "--account", account)
        assert (done.returncode, effect in done.stdout) == (WIDER, True)


def test_a_policy_cannot_add_a_line_to_the_report(diff):
    forged = allow("s3:GetObject", "arn:aws:s3:::a\nnew.json: no wider (proved)")
    lines = diff(policy(allow("sqs:*")), policy(forged)).stdout.splitlines()
    assert [line for line in lines if line.startswith("new.json")] == ["new.json: wider"]


def test_a_proof_about_no_request_does_not_pass(run_tests):
    never = '[[never]]\naction = "shop:*"\n'
    short = run_tests(f'{never}resource = "arn:aws:shop::order/*"')
    assert (short.returncode, "line 2: the resource" in short.stderr) == (2, True)
    both = '{ Null = { "a:b" = true }, StringEquals = { "a:b" = "c" } }'
    empty = run_tests(f"{never}condition = {both}")
    assert (empty.returncode, "no request meets" in empty.stdout) == (1, True)


def test_diff_never_passes_without_a_proof(diff):
    assert diff(policy(allow("s3:GetObject")), pigeonholes(), "--alone").returncode == UNDECIDED
    malformed = diff(SUPPORT, SUPPORT.replace('"Deny"', '"Refuse"'))
    assert malformed.returncode == 2
    assert "new.json: line 26, column 14: invalid Effect `Refuse`" in malformed.stderr


def test_examples_and_proofs_pass_with_their_coverage(run_tests):
    proofs = """
[[never]]
action = ["iam:Create*", "iam:Delete*"]
[[never]]
action = "iam:*"
condition = { BoolIfExists = { "aws:MultiFactorAuthPresent" = false } }
[[never]]
action = "shop:*"
context = { "shop:Sum" = 50 }
"""
    done = run_tests(REFUND + proofs, encoding="utf-16")
    assert done.returncode == 0, done.stdout + done.stderr
    assert "not covered: statement 2 `List` at support.json:14\n" in done.stdout
    assert done.stdout.endswith("4 passed, 0 failed; coverage: 1 of 3 statements (33 %)\n")
    assert run_tests(REFUND, "--min-coverage", "34").returncode == 1


def test_failures_are_explained_in_text_and_in_junit(run_tests, tmp_path):
    failing = REFUND.replace("20", "80") + 'name = "<large>"\n'
    proofs = '[[never]]\naction = "iam:*"\n[[never]]\naction = "iam:DeleteUsr"\n'
    done = run_tests(failing + proofs, "--junit", "report.xml")
    assert done.returncode == 1
    assert "it would be allowed if shop:Sum were 49 (it is 80)" in done.stdout
    assert "iam:ListUsers on * when aws:MultiFactorAuthPresent is true is allowed" in done.stdout
    assert "did you mean `iam:DeleteUser`?" in done.stdout
    report = lxml.etree.parse(tmp_path / "report.xml").getroot()
    assert (report.get("tests"), report.get("failures")) == ("3", "3")
    assert report.xpath("//testcase/@name")[0] == "<large>"


def test_a_run_without_tests_fails(run_tests):
    done = run_tests("")
    assert (done.returncode, "no `[[test]]` or `[[never]]`" in done.stdout) == (1, True)


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("expect", "expects", "line 7 in `test`: unknown field `expects`"),
        ('"allow"', '"yes"', "line 7 in `test.expect`: unknown variant `yes`"),
        ('"shop:Refund"', '"Refund"', "line 3: "),
        ('"shop:Refund"', '"shop:*"', "line 3: a test's `action` cannot have a wildcard"),
        ("= 20", "= { a = 1 }", "line 3: `shop:Sum` must be a value"),
        ("[[test]]", 'boundary = "gone.json"\n[[test]]', "line 3: cannot read `./gone.json`"),
        ("[[test]]", '[[test]]\nprincipal = "bob"', "line 3: `principal` needs `account`"),
    ],
)
def test_a_malformed_test_file_gets_its_line_and_cause(run_tests, old, new, cause):
    done = run_tests(REFUND.replace(old, new))
    assert (done.returncode, done.stdout) == (2, "")
    assert f"tests.toml: {cause}" in done.stderr


def test_a_test_applies_a_deny_on_a_key_that_it_omits(writ):
    own = policy(allow("shop:*"), deny("shop:*", Condition={"Bool": {"shop:Held": "true"}}))
    for more, code in (
        ("", 1),
        ("strict = true", 1),
        ('absent = ["shop:*"]', 0),
        ("strict = false", 0),
    ):
        done = writ("test", ".", own=own, tests=f'policies = ["own.json"]{REFUND}{more}')
        assert done.returncode == code, done.stdout


def test_an_exported_account_is_decided_with_its_groups_boundaries_and_own_keys(writ):
    home = dumps.policy("home", v1=dumps.document("s3:*", Resource="arn:aws:s3:::${aws:username}"))
    limit = dumps.policy("limit", v1=dumps.document("s3:Get*"))
    account = dumps.dump(
        home,
        limit,
        dumps.entity("group/staff", attached=[home]),
        dumps.entity("user/ada", dumps.document("*")),
        dumps.entity("user/hq/bob", boundary=limit, GroupList=["staff"]),
        dumps.entity("role/ci", dumps.document("iam:PassRole")),
        dumps.entity("role/admin", AssumeRolePolicyDocument=dumps.trust(AWS=dumps.arn("role/ci"))),
    )
    tests = """account = "export.json"
[[test]]
principal = "bob"
action = "s3:GetBucketPolicy"
resource = "arn:aws:s3:::bob"
expect = "allow"
[[test]]
principal = "user/bob"
action = ["s3:GetBucketPolicy", "s3:DeleteBucket"]
resource = "arn:aws:s3:::ada"
context = { "aws:username" = "ada" }
expect = "implicit-deny"
[[never]]
action = "iam:*"
except = ["ada"]
[[never]]
principal = "ci"
action = "sts:*"
"""
    for principal, verdict in [("ci", "allow"), ("ada", "deny")]:
        tests += f"""[[test]]
principal = "{principal}"
action = "sts:AssumeRole"
resource = "{dumps.arn("role/admin")}"
expect = "{verdict}"
"""
    done = writ("test", "tests.toml", "-o", "json", export=json.dumps(account), tests=tests)
    failures = [one["failures"] for one in json.loads(done.stdout)["tests"]]
    assert failures[:4] == [[]] * 4
    assert [one.splitlines()[0] for proof in failures[4:] for one in proof] == [
        "role/ci: iam:PassRole on * is allowed",
        f"role/ci: sts:AssumeRole on {dumps.arn('role/admin')} is allowed",
    ]


def test_text_and_junit_count_statements_from_1_and_json_from_0(run_tests, diff, tmp_path):
    wrong = REFUND.replace('"allow"', '"deny"')
    assert "by statement 1 at support.json" in run_tests(wrong).stdout
    assert "by statement 0 at" in run_tests(wrong, "-o", "json", "--junit", "out.xml").stdout
    assert "by statement 1 at support.json" in (tmp_path / "out.xml").read_text()
    old, new = policy(allow("shop:Get")), policy(allow("shop:*"))
    assert "allowed by statement 1 at new.json" in diff(old, new).stdout
