"""An account whose credentials were created 100 days ago, and a reader for its report."""

import json
from unittest import mock

from support import programs
from support.check_clients import make_api_key, make_user
from support.client_requests import signing_clock
from support.cluster import START_SECONDS, eventually
from support.servers import ACCOUNT
from support.sign_in import PASSWORD, Client
from support.totp import Device


class AgedAccount:
    """`idle` was last active then, and `robot` never. Today `busy`, which has MFA, used its key and
    password, and `admin` only its key. `fresh` is new.
    """

    account_id = ACCOUNT

    def __init__(self, servers):
        self.servers = servers
        self.node = servers.writer("--init")
        self.keys = {}
        self._create_in_the_past()
        iam = self.node.start().ready().iam()
        self._add_person(iam, "fresh")
        assert Client(self).sign_in("busy").status_code == 303
        enable_mfa(iam, "busy")
        for name in ("busy", "admin"):
            eventually(lambda name=name: self._use_key(name), START_SECONDS, "a recorded use")

    def endpoint(self, _number=1):
        return f"http://{self.node.aws}"

    def iam(self, name):
        key = {name.lower(): value for name, value in self.keys[name].environment().items()}
        return self.servers.client(self.endpoint(), **key)

    def writ(self, name, *arguments):
        with mock.patch.dict(self.servers.env, self.keys[name].environment()):
            return self.servers.writ("compliance", *arguments)

    def _create_in_the_past(self):
        self.servers.env = {
            "LD_PRELOAD": programs.libfaketime(),
            "FAKETIME": "-100d",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        }
        iam = self.node.start(env=self.servers.env).ready().create_account().iam()
        with signing_clock(days=-100):
            for name in ("idle", "busy", "admin"):
                self._add_person(iam, name)
            self.api_key, _ = make_api_key(iam, "robot")
            assert Client(self).sign_in("idle").status_code == 303
            eventually(lambda: self._use_key("idle"), START_SECONDS, "a recorded use")
        self.node.stop()

    def _add_person(self, iam, name):
        _, self.keys[name] = make_user(iam, name, {"Action": "*"})
        iam.create_login_profile(UserName=name, Password=PASSWORD)

    def _use_key(self, name):
        used = self.iam(name).get_access_key_last_used(AccessKeyId=self.keys[name].access_key_id)
        return "LastUsedDate" in used["AccessKeyLastUsed"]


def enable_mfa(iam, name):
    device = Device(iam.create_virtual_mfa_device(VirtualMFADeviceName=name)["VirtualMFADevice"])
    iam.enable_mfa_device(UserName=name, SerialNumber=device.serial, **device.two_codes())


def report(writ, *flags):
    """Runs a report with the function `writ`, and returns its checks by id."""
    done = writ("compliance", "report", "-o", "json", *flags)
    assert done.stdout, done.stderr
    checks = json.loads(done.stdout)["checks"]
    assert done.returncode == any(check["status"] in ("fail", "unknown") for check in checks)
    return {check["id"]: check for check in checks}
