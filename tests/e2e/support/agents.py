"""Runs `writ agent`, and AWS SDKs that find their own credentials."""

import base64
import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import requests

from support import nodes, programs
from support.cluster import COMMAND_SECONDS, START_SECONDS, binary, end, eventually
from support.restored import succeeds

TOKEN = "X-aws-ec2-metadata-token"
TTL = "X-aws-ec2-metadata-token-ttl-seconds"
ROLES = "/latest/meta-data/iam/security-credentials/"
ENROL, ASSUME = "EnrolInstance", "AssumeRoleWithInstanceKey"

BOTO3 = """import boto3
session = boto3.Session()
print(session.client("sts").get_caller_identity()["Arn"], session.get_credentials().access_key)"""
JAVASCRIPT = """const sts = new (require("@aws-sdk/client-sts").STS)();
sts.getCallerIdentity().then(async ({ Arn }) =>
  console.log(Arn, (await sts.config.credentials()).accessKeyId));"""
SDKS = {
    "boto3": [sys.executable, "-c", BOTO3],
    "cli": [Path(sys.executable).parent / "aws", "--debug", "sts", "get-caller-identity"],
    "javascript": ["node", "-e", JAVASCRIPT],
}


def run_sdk(sdk, endpoint, variables):
    """Prints the caller's ARN and key. IMDS is disabled unless `variables` name an agent."""
    imds = variables.get("AWS_EC2_METADATA_SERVICE_ENDPOINT", "")
    env = os.environ | variables | {"AWS_ENDPOINT_URL": endpoint, "AWS_REGION": "us-east-1"}
    env["AWS_EC2_METADATA_DISABLED"] = "true"
    if imds.startswith("http://127.0.0.1:"):
        del env["AWS_EC2_METADATA_DISABLED"]
    if sdk == "javascript":
        env["NODE_PATH"] = programs.from_npm("@aws-sdk/client-sts@3.1200.0")
    return subprocess.run(
        SDKS[sdk], env=env, capture_output=True, text=True, timeout=COMMAND_SECONDS
    )


def trust(**changes):
    statement = {
        "Effect": "Allow",
        "Action": "sts:AssumeRole",
        "Principal": {"Service": "ec2.amazonaws.com"},
    }
    return json.dumps({"Version": "2012-10-17", "Statement": [statement | changes]})


def create_profile(iam, name):
    """Creates an instance profile and a role, both with that name."""
    iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust())
    iam.create_instance_profile(InstanceProfileName=name)
    iam.add_role_to_instance_profile(InstanceProfileName=name, RoleName=name)


def register(cluster, name, *flags, profile="web"):
    """Registers an instance at node 1, and returns its token."""
    flags = ["--instance-profile", profile, "--endpoint", cluster.grpc(1), *flags]
    [token] = succeeds(cluster.writ("instance", "register", name, *flags)).splitlines()
    return token


def proof(token, key, action, skew=0):
    """Builds a request from the description of the protocol in docs/integrate/workloads.md."""
    _, account, instance, secret, _ = token.split("_", 4)
    signed = {
        "Action": action,
        "AccountId": account,
        "InstanceId": instance,
        "SignedAtMs": int((time.time() + skew) * 1000),
        "DurationSeconds": 900,
        "EnrolmentSecret": secret if action == ENROL else None,
    }
    text = "\n".join(["writ-instance-v1", *(str(value or "") for value in signed.values())])
    return signed | {
        "Version": "2011-06-15",
        "PublicKey": base64.b64encode(key.public_key().public_bytes_raw()),
        "Proof": base64.b64encode(key.sign(text.encode())),
    }


class Agent:
    """A context manager that stops the agent on exit."""

    def __init__(self, directory, endpoints, *flags, env=None, wrapper=()):
        self.directory, self.log = directory, directory.with_suffix(".log")
        command = [binary(), "agent", "--state-dir", directory, "--endpoint", ",".join(endpoints)]
        env = {"WRIT_AGENT_LISTEN": "127.0.0.1:0", "NO_COLOR": "1"} | (env or {})
        self.log.unlink(missing_ok=True)
        self.process = nodes.start([*wrapper, *command, *flags], self.log, env)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        end(self.process)

    @property
    def url(self):
        return "http://" + self.logs(r"address=(\S+) ")[1]

    def logs(self, pattern):
        def search():
            ended, text = self.process.poll() is not None, self.log.read_text()
            found = re.search(pattern, text)
            assert found or not ended, text
            return found

        return eventually(search, START_SECONDS, f"{pattern!r} in {self.log}")

    def fails(self, cause):
        assert self.process.wait(START_SECONDS) == 1
        self.logs(cause)

    def send(self, method, path, headers=None, timeout=60):
        return requests.request(method, self.url + path, headers=headers, timeout=timeout)

    def token(self, seconds=600):
        return {TOKEN: self.send("PUT", "/latest/api/token", {TTL: str(seconds)}).text}

    def get(self, path):
        return self.send("GET", path, self.token())

    def credentials(self, role="web"):
        """Waits for credentials, and returns their key id, secret and session token."""
        reply = eventually(lambda: self.get(ROLES + role), START_SECONDS, self.log).json()
        return reply["AccessKeyId"], reply["SecretAccessKey"], reply["Token"]

    def imds_variables(self):
        return {"AWS_EC2_METADATA_SERVICE_ENDPOINT": self.url}

    def container_variables(self):
        return {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": f"{self.url}/v1/credentials",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(self.directory / "container-token"),
        }
