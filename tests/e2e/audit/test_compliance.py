"""`writ compliance` judges and hardens an account with old credentials. The tests run in order."""

import csv
import json
import re

import pytest
from botocore.exceptions import ClientError
from support.aged_account import AgedAccount, enable_mfa, report
from support.browser import assert_accessible
from support.bucket import Bucket
from support.check_clients import Http, make_user
from support.cluster import ROOT, START_SECONDS, eventually
from support.servers import ACCOUNT, Servers
from support.sign_in import PASSWORD, Client

POLICY = ("UpdateAccountPasswordPolicy", "password policy")


@pytest.fixture(scope="module")
def account(tmp_path_factory):
    with Servers(tmp_path_factory.mktemp("aged")) as servers:
        yield AgedAccount(servers)


def name(item):
    return re.split("[:/]", item["resource"])[-1]


def findings(account, *flags):
    checks = report(account.servers.writ, *flags).values()
    return {it["id"]: sorted(map(name, it["findings"])) for it in checks if it["findings"]}


def apply(account, caller, *flags, code=0):
    done = account.writ(caller, "apply", "-o", "json", *flags)
    assert done.returncode == code, done.stdout + done.stderr
    return {(it["status"], it["action"], name(it)) for it in json.loads(done.stdout)["changes"]}


def password_policy(account):
    return account.node.iam().get_account_password_policy()["PasswordPolicy"]


def test_iam_reports_the_last_use_of_user_and_root_passwords(account):
    iam, browser = account.node.iam(), Client(account)
    busy, idle = [user for user in iam.list_users()["Users"] if "PasswordLastUsed" in user]
    assert iam.get_user(UserName="busy")["User"]["PasswordLastUsed"] == busy["PasswordLastUsed"]
    assert (busy["PasswordLastUsed"] - idle["PasswordLastUsed"]).days == 100
    token = account.node.writ("account", "root-link", ACCOUNT).strip().split("token=")[1]
    root = {"email": "root@example.com", "password": PASSWORD}
    browser.post("root-setup", token=token, confirm=PASSWORD, **root)
    browser.post("root-signin", **root)
    iam.generate_credential_report()
    row = next(csv.DictReader(iam.get_credential_report()["Content"].decode().splitlines()))
    assert row["password_enabled"] == "true"
    assert row["password_last_used"] == iam.get_user()["User"]["PasswordLastUsed"].isoformat()


def test_the_report_names_each_finding(account):
    rules = ("length", "characters", "reuse", "expiry")
    assert findings(account) == {
        **{f"password-{rule}": ["password policy"] for rule in rules},
        **{f"root-{rule}": ["root"] for rule in ("mfa", "keys", "use")},
        "user-mfa": ["admin", "fresh", "idle"],
        "unused-passwords": ["admin", "idle"],
        "unused-keys": ["idle", "robot", "robot"],
        "old-keys": ["admin", "busy", "idle", "robot", "robot", "root"],
        "audit-delivery": ["node 1"],
    }
    assert "12 failed, 0 unknown, 7 passed" in account.writ("admin", "report").stdout
    assert account.writ("admin", "report", "--skip", "typo").returncode == 2


def test_the_html_report_is_accessible(account, new_page):
    page = new_page()
    page.set_content(account.writ("admin", "report", "-o", "html").stdout)
    assert "user/idle: the password has been unused" in page.inner_text("#unused-passwords")
    assert_accessible(page)


def test_a_missing_permission_passes_and_changes_nothing(account):
    iam, before = account.node.iam(), findings(account)
    _, account.keys["none"] = make_user(iam, "none")
    _, account.keys["some"] = make_user(iam, "some", {"Action": "writ:*Compliance*"})
    for command in ("report", "apply"):
        done = account.writ("none", command)
        assert (done.returncode, done.stdout) == (1, "") and "not authorized" in done.stderr
    assert "7 unknown" in account.writ("some", "report").stdout
    assert "0 unknown" in account.writ("some", "report", "--skip", "nodes").stdout
    assert {change[0] for change in apply(account, "some", code=1)} == {"failed"}
    assert findings(account) == before


def test_apply_disables_unused_credentials_except_the_callers(account):
    changes = [
        POLICY,
        ("DeleteLoginProfile", "idle"),
        ("UpdateAccessKey", "idle"),
        ("UpdateAccessKey", "robot"),
        ("UpdateServiceSpecificCredential", "robot"),
    ]
    own, before = ("skipped", "DeleteLoginProfile", "admin"), findings(account)
    assert apply(account, "admin", "--dry-run") == {own, *(("planned", *it) for it in changes)}
    assert findings(account) == before
    assert apply(account, "admin") == {own, *(("applied", *it) for it in changes)}
    assert apply(account, "admin") == {own}
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        account.iam("idle").get_user()
    assert Client(account).sign_in("idle").status_code != 303
    assert Client(account).sign_in("admin").status_code == 303
    assert not [check for check in findings(account) if check.startswith(("password", "unused"))]


def test_apply_spares_a_key_that_may_explain_its_users_activity(servers):
    account = AgedAccount(servers)
    Http(account.endpoint(), account.api_key).check(f"arn:aws:iam::{ACCOUNT}:user/robot")
    spared = ("skipped", "UpdateAccessKey", "robot")
    eventually(lambda: spared in apply(account, "admin", "--dry-run"), 30, "a recorded use")
    assert [change for change in apply(account, "admin") if "robot" in change] == [spared]
    assert report(servers.writ)["unused-keys"]["status"] == "unknown"


def test_the_preset_refuses_short_simple_and_reused_passwords(account):
    for password in ("Short1short", "NoDigitsInThisOne", "only2classes2here", PASSWORD):
        with pytest.raises(ClientError, match="PasswordPolicyViolation"):
            account.iam("busy").update_login_profile(UserName="fresh", Password=password)


def test_apply_keeps_stricter_rules_and_does_not_expire_the_caller(account):
    iam = account.node.iam()
    strict = {"MinimumPasswordLength": 20, "PasswordReusePrevention": 24, "RequireSymbols": True}
    strict |= {"HardExpiry": True, "AllowUsersToChangePassword": False}
    iam.update_account_password_policy(**strict)
    assert apply(account, "admin") == {("skipped", *POLICY), ("applied", *POLICY)}
    assert not password_policy(account)["ExpirePasswords"]
    iam.update_account_password_policy(**strict, MaxPasswordAge=30)
    assert apply(account, "admin") == {("applied", *POLICY)}
    expected = {**strict, "MaxPasswordAge": 30, "RequireNumbers": True}
    assert expected.items() <= password_policy(account).items()


def test_weak_node_settings_are_findings(account):
    account.node.stop()
    weak = ["--console-idle-timeout-s=901", "--console-lockout-failures=11"]
    account.node.start(*weak, "--audit-enabled=false", "--audit-keep-days=364").ready()
    assert {"idle-timeout", "lockout", "audit-recording", "audit-retention"} <= {*findings(account)}


def test_a_hardened_account_passes(account, tmp_path):
    iam, bucket = account.node.iam(), Bucket(tmp_path)
    for user in ("admin", "fresh", ACCOUNT):
        enable_mfa(iam, user)
    for user in ("admin", "busy"):
        iam.delete_access_key(UserName=user, AccessKeyId=account.keys[user].access_key_id)
    iam.delete_access_key(AccessKeyId=account.servers.env["AWS_ACCESS_KEY_ID"])
    account.servers.env |= account.keys["fresh"].environment()
    account.node.stop()
    with bucket.serving():
        account.node.start(*bucket.flags).ready()
        eventually(lambda: findings(account) == {"root-use": ["root"]}, START_SECONDS)
        assert account.writ("fresh", "report", "--skip", "root-use").returncode == 0


def test_the_docs_name_every_check_and_only_tests_that_exist(account):
    text = (ROOT / "docs/administer/pci-dss.md").read_text()
    assert all(f"`{check}`" in text for check in report(account.servers.writ))
    tests = re.findall(r"\[`(\w+)`\]\(\.\./\.\./([^)]+)\)", text)
    assert len(tests) > 20
    assert [it for it in tests if f" {it[0]}(" not in (ROOT / it[1]).read_text()] == []
