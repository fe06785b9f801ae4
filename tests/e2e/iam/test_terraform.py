"""OpenTofu applies, plans again without a change, changes and destroys what it has of IAM.

The provider's cache of answers is its own process: what one call changed the next must see.
"""

import datetime
import json

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import NameOID
from support import dumps
from support.cluster import ROOT
from support.terraform import CHANGES, CONFIGURATION, NO_CHANGES, Terraform

pytestmark = pytest.mark.soak("WRIT_PROGRAMS")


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
        "certificate": certificate,
        "certificate_key": certificate_key,
        "ssh_key": ssh_key(),
        "pgp_key": "".join((CONFIGURATION / "pgp.pub").read_text().split()),
        "saml_metadata": (ROOT / "crates/identity/testdata/metadata-1.xml").read_text(),
    }
    terraform = Terraform(tmp_path, variables, cluster.administrator.environment())
    terraform.at(cluster.endpoint(1))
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
