"""OpenTofu applies, plans again without a change, changes and destroys what it has of IAM.

The provider's cache of answers is its own process: what one call changed the next must see.
"""

import datetime
import json
import os
import subprocess
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import NameOID
from support import dumps, programs
from support.cluster import ROOT

CONFIGURATION = Path(__file__).parent / "terraform"
APPLY_SECONDS = 600
# What `terraform plan -detailed-exitcode` ends with.
NO_CHANGES, CHANGES = 0, 2


class Terraform:
    """A working directory of OpenTofu, whose provider comes from a package."""

    def __init__(self, directory: Path, variables: dict, environment: dict, file="main.tf"):
        self.directory = directory
        self.program = programs.from_conda("opentofu=1.11", "tofu")
        host = programs.from_conda("terraform-provider-aws=6.46", "registry.terraform.io", "plugins")
        provider = next(host.glob("hashicorp/aws/*/*"))
        # With an override, OpenTofu needs no `init` and does not hash 1.3 GB for each command.
        settings = directory / "terraform.rc"
        settings.write_text(
            "disable_checkpoint = true\n"
            f'provider_installation {{\n dev_overrides {{ "hashicorp/aws" = "{provider}" }}\n}}\n'
        )
        (directory / "main.tf").symlink_to(CONFIGURATION / file)
        (directory / "terraform.tfvars.json").write_text(json.dumps(variables))
        self.environment = {**os.environ, **environment, "TF_CLI_CONFIG_FILE": str(settings)}
        # Each command starts the provider several times, and Go's collector slows each start.
        self.environment |= {"GOGC": "off", "GOMEMLIMIT": "1GiB"}

    def run(self, command: str, *arguments: str, ends: int = 0) -> str:
        """Runs a command; returns what it printed. Fails unless it ends with that exit code."""
        done = subprocess.run(
            [self.program, command, "-no-color", *arguments],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            timeout=APPLY_SECONDS,
            check=False,
        )
        if done.returncode != ends:
            errors = done.stderr[done.stderr.find("Error:") :]
            pytest.fail(f"terraform {command} ended with {done.returncode}:\n{done.stdout}{errors}")
        return done.stdout


def self_signed() -> tuple[str, str]:
    """A certificate and its private key, PEM."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "site.example.com")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=30))
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.NoEncryption(),
    )
    return certificate.public_bytes(serialization.Encoding.PEM).decode(), private.decode()


def ssh_key() -> str:
    """An SSH public key."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048).public_key()
    form = (serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
    return key.public_bytes(*form).decode()


def test_terraform_applies_plans_no_change_and_destroys(cluster, tmp_path):
    certificate, certificate_key = self_signed()
    variables = {
        "endpoint": cluster.endpoint(1),
        "certificate": certificate,
        "certificate_key": certificate_key,
        "ssh_key": ssh_key(),
        "pgp_key": "".join((CONFIGURATION / "pgp.pub").read_text().split()),
        "saml_metadata": (ROOT / "crates/identity/testdata/metadata-1.xml").read_text(),
    }
    terraform = Terraform(tmp_path, variables, cluster.administrator.environment())
    before = cluster.iam(1).get_account_summary()["SummaryMap"]

    terraform.run("apply", "-auto-approve")
    terraform.run("plan", "-detailed-exitcode", ends=NO_CHANGES)
    output = json.loads(terraform.run("output", "-json"))
    assert output["account"]["value"] == cluster.account_id
    assert output["members"]["value"] == ["terraform-ada"]

    second = ("-var", "generation=second")
    terraform.run("plan", "-detailed-exitcode", *second, ends=CHANGES)
    terraform.run("apply", "-auto-approve", *second)
    terraform.run("plan", "-detailed-exitcode", *second, ends=NO_CHANGES)

    terraform.run("destroy", "-auto-approve", *second)
    assert cluster.iam(1).get_account_summary()["SummaryMap"] == before


def test_common_configurations_apply_with_loaded_policies_and_plan_no_change(cluster, tmp_path):
    names = [
        "service-role/AWSLambdaBasicExecutionRole",
        "service-role/AWSLambdaVPCAccessExecutionRole",
        "service-role/AmazonEBSCSIDriverPolicy",
        "aws-service-role/AWSEC2SpotServiceRolePolicy",
        "job-function/ViewOnlyAccess",
        "SecurityAudit",
    ]
    file = tmp_path / "policies.jsonl"
    file.write_text(dumps.policy_lines(dict.fromkeys(names, dumps.document("shop:Get*"))))
    assert cluster.writ("import", file).returncode == 0
    variables = {"endpoint": cluster.endpoint(1)}
    terraform = Terraform(tmp_path, variables, cluster.administrator.environment(), "common/main.tf")
    terraform.run("apply", "-auto-approve")
    terraform.run("plan", "-detailed-exitcode", ends=NO_CHANGES)
    attached = cluster.iam(1).list_policies(Scope="AWS", OnlyAttached=True)["Policies"]
    assert {one["Arn"].split("/", 1)[1] for one in attached} == {*names, "ReadOnlyAccess"}
