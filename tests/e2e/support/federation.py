"""Creates identity providers and the roles that trust them."""

import json
from typing import TYPE_CHECKING, Any

import botocore.config
from botocore import UNSIGNED

from support import clients
from support.calls import allow
from support.clients import AwsClient, Json
from support.cluster import Cluster, token_of
from support.issuer import Issuer

if TYPE_CHECKING:
    from support.saml_idp import IdentityProvider

AUDIENCE = ("InvalidIdentityToken", 400, "Incorrect token audience")
DENIED = ("AccessDenied", 403, "Not authorized to perform sts:AssumeRoleWithWebIdentity")
SIGNATURE = ("InvalidIdentityToken", 400, "Response signature invalid")


def without_cause(refused: tuple[str, int, str]) -> tuple[str, int, str]:
    """Removes the cause that must follow AWS's text in a refusal."""
    code, status, message = refused
    text, _, cause = message.partition(": ")
    assert cause, message
    return code, status, text


def anonymous(cluster: Cluster, number: int) -> AwsClient:
    """STS at a node, by nobody."""
    return clients.client(
        "sts",
        endpoint_url=cluster.endpoint(number),
        config=botocore.config.Config(
            signature_version=UNSIGNED, retries={"total_max_attempts": 1}
        ),
    )


def provider(cluster: Cluster, issuer: Issuer, **given: Any) -> str:
    """Has the account trust an issuer, for the client `web`; the provider's ARN."""
    made = cluster.iam(1).create_open_id_connect_provider(
        Url=issuer.url, ClientIDList=["web"], **given
    )
    return made["OpenIDConnectProviderArn"]


def role(cluster: Cluster, name: str, arn: str, *actions: str, **condition: Any) -> str:
    """A role that trusts a provider, known to every node; its ARN."""
    iam = cluster.iam(1)
    statement = {
        "Effect": "Allow",
        "Principal": {"Federated": arn},
        "Action": ["sts:AssumeRoleWithWebIdentity", *actions],
        "Condition": condition,
    }
    trust = json.dumps({"Version": "2012-10-17", "Statement": statement})
    made = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)
    done = iam.put_role_policy(RoleName=name, PolicyName="may", PolicyDocument=allow("iam:Get*"))
    cluster.wait("--token", token_of(done))
    return made["Role"]["Arn"]


def setup(cluster: Cluster, name: str, idp: "IdentityProvider", **condition: Any) -> Json:
    """A provider and a role that trusts it, both known to every node; their ARNs as STS asks."""
    iam = cluster.iam(1)
    made = iam.create_saml_provider(Name=name, SAMLMetadataDocument=idp.metadata)
    statement = {
        "Effect": "Allow",
        "Principal": {"Federated": made["SAMLProviderArn"]},
        "Action": ["sts:AssumeRoleWithSAML", "sts:TagSession", "sts:SetSourceIdentity"],
        "Condition": condition,
    }
    trust = json.dumps({"Version": "2012-10-17", "Statement": statement})
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]
    document = allow("iam:GetRole", "iam:GetUser")
    done = iam.put_role_policy(RoleName=name, PolicyName="may", PolicyDocument=document)
    cluster.wait("--token", token_of(done))
    return {"RoleArn": role["Arn"], "PrincipalArn": made["SAMLProviderArn"]}


def attributes(named: Json, **more: Any) -> Json:
    """What an assertion must say for a role."""
    pair = f"{named['RoleArn']},{named['PrincipalArn']}"
    return {"Role": [pair], "RoleSessionName": ["alice"], **more}
