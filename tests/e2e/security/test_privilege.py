"""A policy or a session that withholds IAM gets nothing that amounts to IAM."""

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from botocore.httpsession import URLLib3Session
from support.gateways import allow, deny, document, open_site, review_access

DEMO = "arn:aws:kubernetes:::demo"
ALL_BUT_IAM = {"Effect": "Allow", "NotAction": ["iam:*", "organizations:*"], "Resource": "*"}
CONTROL = {
    "writ:CreateJoinToken": "token create --role replica",
    "writ:CreateAccount": "account create 333333333333",
    "writ:CreateBackup": "backup create {directory}/backup",
    "writ:RemoveNode": "node remove 99",
    "writ:RotateKey": "keys rotate session --revoke-sessions",
}
CHECK = "--principal {arn} --action shop:Read --resource *"
READS = {
    "writ:ListPrincipalsWithAccess": "access who-can --action shop:Read --resource *",
    "writ:GetPrincipalAccess": "access what-can --principal {arn}",
    "writ:GetExplanation": f"check {CHECK} --explain",
    "writ:GetComplianceReport": "compliance report",
    "writ:ListConflicts": "conflicts list",
}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with open_site(tmp_path_factory.mktemp("site")) as site:
        yield site


@pytest.fixture(scope="module")
def power_user(site):
    user = site.user("power")
    site.iam.attach_user_policy(
        UserName=user.name, PolicyArn="arn:aws:iam::aws:policy/PowerUserAccess"
    )
    return user


def writ(site, key, command):
    words = command.format(directory=site.servers.directory, arn=site.gateway.arn).split()
    env = {"AWS_ACCESS_KEY_ID": key.access_key, "AWS_SECRET_ACCESS_KEY": key.secret_key}
    env |= {"AWS_SESSION_TOKEN": key.token} if key.token else {}
    return site.servers.writ(*words, "--endpoint", site.writer.grpc, env=env)


def assert_refused(site, key, commands):
    for action, command in commands.items():
        done = writ(site, key, command)
        assert done.returncode != 0 and action in done.stderr, (command, done.stdout, done.stderr)


@pytest.mark.parametrize(
    ("name", "statements"), [("omits", [ALL_BUT_IAM]), ("denies", [allow("*"), deny("iam:*")])]
)
def test_everything_except_iam_does_not_control_the_cluster(site, name, statements):
    key = site.user(name, *statements).credentials
    assert_refused(site, key, CONTROL | READS)
    assert writ(site, key, "status").returncode == 0
    site.iam.put_user_policy(
        UserName=name, PolicyName="named", PolicyDocument=document(allow("writ:CreateJoinToken"))
    )
    assert writ(site, key, CONTROL["writ:CreateJoinToken"]).returncode == 0


def test_a_caller_cannot_sign_an_iam_call_into_its_permitted_region(site):
    only = {"Condition": {"StringEquals": {"aws:RequestedRegion": "eu-west-1"}}}
    key = site.user("regional", allow("*") | only).credentials
    url = f"http://{site.writer.aws}/"

    def call(service, **form):
        request = AWSRequest("POST", url, data=form)
        request.headers["Content-Type"] = "application/x-www-form-urlencoded"
        SigV4Auth(key, service, "eu-west-1").add_auth(request)
        return URLLib3Session().send(request.prepare())

    made = call("iam", Action="CreateUser", Version="2010-05-08", UserName="second")
    assert made.status_code == 403 and "iam:CreateUser" in made.text
    assert (
        call("sts", Action="GetFederationToken", Version="2011-06-15", Name="guest").status_code
        == 200
    )


def test_a_session_that_cannot_call_iam_does_not_control_the_cluster(site):
    key = site.user("administrator", allow("*")).credentials
    session = boto3.Session(key.access_key, key.secret_key)
    sts = session.client("sts", endpoint_url=f"http://{site.writer.aws}")
    assert writ(site, key, CONTROL["writ:CreateJoinToken"]).returncode == 0
    for reply in [
        sts.get_session_token(),
        sts.get_federation_token(Name="guest", Policy=document(allow("*"), allow("writ:*"))),
    ]:
        issued = reply["Credentials"]
        key = Credentials(issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])
        assert_refused(site, key, CONTROL | READS)
        assert writ(site, key, "status").returncode == 0


def test_a_power_user_reads_no_more_than_iam_shows(site, power_user):
    assert_refused(site, power_user.credentials, READS)
    assert writ(site, power_user.credentials, f"check {CHECK}").stdout == "deny (implicit)\n"
    search = {
        "subject": {"type": "user"},
        "action": {"name": "shop:Read"},
        "resource": {"type": "arn", "id": "*"},
    }
    assert site.post("/access/v1/search/subject", search, power_user).status_code == 403


@pytest.mark.parametrize("key", ["ExternalId", "SourceIdentity"])
def test_a_deny_sees_the_optional_parameters_of_assume_role(site, key):
    assume = site.role(key, allow("shop:Read"))
    refusal = deny("sts:AssumeRole", Condition={"StringEquals": {f"sts:{key}": "refused"}})
    site.iam.put_user_policy(
        UserName=f"{key}-user", PolicyName="d", PolicyDocument=document(refusal)
    )
    assume(**{key: "accepted"})
    with pytest.raises(ClientError, match="explicit deny"):
        assume(**{key: "refused"})


def review(site, user, verb, resource, **more):
    attributes = {"verb": verb, "resource": resource, **more}
    status = review_access(site, user=user.arn, resourceAttributes=attributes).json()["status"]
    return "allowed" if status["allowed"] else "denied" if status["denied"] else "no opinion"


def test_a_power_user_does_not_administer_kubernetes(site, power_user):
    rbac = {"group": "rbac.authorization.k8s.io"}
    assert review(site, power_user, "create", "clusterrolebindings", **rbac) == "no opinion"
    assert review(site, power_user, "create", "pods", namespace="dev") == "no opinion"
    assert review(site, power_user, "get", "secrets", namespace="dev", name="db") == "no opinion"
    assert review(site, power_user, "list", "pods", namespace="dev") == "allowed"


def test_a_deny_on_one_secret_refuses_the_lists_that_hold_it(site):
    protected = deny("kubernetes:*", f"{DEMO}/dev/core/secrets/db")
    user = site.user("developer", allow("kubernetes:*", f"{DEMO}/*"), protected)
    for verb in "list", "watch", "deletecollection":
        assert review(site, user, verb, "secrets", namespace="dev") == "denied"
    assert review(site, user, "list", "secrets") == "denied"
    assert review(site, user, "list", "secrets", namespace="prod") == "allowed"
    assert review(site, user, "get", "secrets", namespace="dev", name="tls") == "allowed"
    assert review(site, user, "list", "pods", namespace="dev") == "allowed"
