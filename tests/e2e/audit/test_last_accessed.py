"""An administrator looks for permissions that nobody uses.

Each test's names are its own, since the tests of a module share a cluster.
"""

import json

from support.calls import new_user_key, of, refusal
from support.cluster import REPLICAS, WRITERS, eventually, token_of

# A use is written down after it was answered, and the replica's is passed on.
NOTED_WITHIN_SECONDS = 20


def services(iam, arn, **more) -> dict:
    """The services of a report, by namespace."""
    job = iam.generate_service_last_accessed_details(Arn=arn, **more)["JobId"]
    report = iam.get_service_last_accessed_details(JobId=job)
    assert report["JobStatus"] == "COMPLETED"
    return {service["ServiceNamespace"]: service for service in report["ServicesLastAccessed"]}


def allow(iam, user, *actions) -> str:
    """Lets a user do things; the token."""
    statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": statement})
    return token_of(iam.put_user_policy(UserName=user, PolicyName="in", PolicyDocument=policy))


def test_a_call_at_one_node_is_told_by_another(cluster):
    key = new_user_key(cluster, "caller")
    iam = cluster.iam(1)
    arn = iam.get_user(UserName="caller")["User"]["Arn"]
    cluster.wait("--token", allow(iam, "caller", "iam:ListUsers", "s3:*"))
    assert set(services(iam, arn)) == {"iam", "s3"}
    # An attempt that is denied is one.
    assert refusal(of(cluster, "iam", 2, key).list_groups)[0] == "AccessDenied"
    eventually(
        lambda: "LastAuthenticated" in services(iam, arn)["iam"], NOTED_WITHIN_SECONDS, "a use"
    )
    told = services(iam, arn, Granularity="ACTION_LEVEL")
    assert (told["iam"]["ServiceName"], told["iam"]["LastAuthenticatedEntity"]) == (
        "AWS Identity and Access Management", arn,
    )  # fmt: skip
    [action] = told["iam"]["TrackedActionsLastAccessed"]
    assert (action["ActionName"], action["LastAccessedRegion"]) == ("ListGroups", "us-east-1")
    assert "LastAuthenticated" not in told["s3"]


def test_a_check_at_a_read_replica_is_a_use_of_the_service(cluster):
    iam = cluster.iam(1)
    arn = iam.create_user(UserName="checked")["User"]["Arn"]
    cluster.wait("--token", allow(iam, "checked", "s3:GetObject"))
    asked = cluster.writ(
        "check", "--endpoint", cluster.grpc(WRITERS + REPLICAS), "--principal", arn,
        "--action", "s3:GetObject", "--resource", "arn:aws:s3:::b/k",
    )  # fmt: skip
    assert asked.returncode == 0, asked.stderr
    eventually(
        lambda: "LastAuthenticated" in services(iam, arn)["s3"], NOTED_WITHIN_SECONDS, "a use"
    )
    job = iam.generate_service_last_accessed_details(Arn=arn)["JobId"]
    named = {"JobId": job, "ServiceNamespace": "s3"}
    [entity] = iam.get_service_last_accessed_details_with_entities(**named)["EntityDetailsList"]
    assert (entity["EntityInfo"]["Name"], entity["EntityInfo"]["Type"]) == ("checked", "USER")


def test_a_role_tells_when_it_was_last_used(cluster):
    iam = cluster.iam(1)
    trusted = {"Effect": "Allow", "Principal": {"AWS": cluster.account_id}, "Action": "sts:AssumeRole"}
    trust = json.dumps({"Version": "2012-10-17", "Statement": trusted})
    arn = iam.create_role(RoleName="seldom", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    key = new_user_key(cluster, "assumer")
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Resource": arn}
    policy = json.dumps({"Version": "2012-10-17", "Statement": statement})
    written = iam.put_user_policy(UserName="assumer", PolicyName="in", PolicyDocument=policy)
    cluster.wait("--token", token_of(written))
    assert iam.get_role(RoleName="seldom")["Role"]["RoleLastUsed"] == {}
    assumed = of(cluster, "sts", 1, key).assume_role(RoleArn=arn, RoleSessionName="seldom")["Credentials"]
    credentials = (assumed["AccessKeyId"], assumed["SecretAccessKey"], assumed["SessionToken"])
    cluster.sts(1, *credentials).get_caller_identity()

    def used():
        return "LastUsedDate" in iam.get_role(RoleName="seldom")["Role"]["RoleLastUsed"]

    eventually(used, NOTED_WITHIN_SECONDS, "the role's last use")
