"""What Terraform does with `aws_iam_service_linked_role`, and what a person may do to such a role.

Each test's names are its own, since the tests of a module share a cluster.
"""

import pytest
from support.calls import refusal
from support.cluster import token_of


def test_a_role_is_made_read_and_deleted_while_its_deletion_is_polled_for(cluster):
    iam = cluster.iam(1)
    service = {"AWSServiceName": "elasticbeanstalk.amazonaws.com"}
    made = iam.create_service_linked_role(**service, Description="walks")
    role = made["Role"]
    name = role["RoleName"]
    assert (name, role["Path"]) == (
        "AWSServiceRoleForElasticBeanstalk", "/aws-service-role/elasticbeanstalk.amazonaws.com/",
    )  # fmt: skip
    [statement] = role["AssumeRolePolicyDocument"]["Statement"]
    assert statement["Principal"] == {"Service": ["elasticbeanstalk.amazonaws.com"]}
    assert refusal(iam.create_service_linked_role, **service) == (
        "InvalidInput", 400, f"Service role name {name} has been taken in this account, please try a "
        "different suffix.",
    )  # fmt: skip
    cluster.wait("--token", token_of(made))
    elsewhere = cluster.iam(3)
    assert elsewhere.get_role(RoleName=name)["Role"]["Description"] == "walks"
    [statement] = elsewhere.get_role(RoleName=name)["Role"]["AssumeRolePolicyDocument"]["Statement"]
    assert statement["Principal"] == {"Service": "elasticbeanstalk.amazonaws.com"}
    assert refusal(elsewhere.attach_role_policy, RoleName=name, PolicyArn="arn:aws:iam::aws:policy/ReadOnlyAccess") == (
        "UnmodifiableEntity", 400, f"Cannot perform the operation on the protected role '{name}' - this role "
        "is only modifiable by AWS",
    )  # fmt: skip
    assert refusal(elsewhere.delete_role, RoleName=name)[0] == "UnmodifiableEntity"
    deleted = elsewhere.delete_service_linked_role(RoleName=name)
    task = {"DeletionTaskId": deleted["DeletionTaskId"]}
    assert elsewhere.get_service_linked_role_deletion_status(**task)["Status"] == "SUCCEEDED"
    # Whoever polls meets any node.
    assert iam.get_service_linked_role_deletion_status(**task)["Status"] in ("NOT_STARTED", "SUCCEEDED")
    cluster.wait("--token", token_of(deleted))
    assert iam.get_service_linked_role_deletion_status(**task)["Status"] == "SUCCEEDED"
    with pytest.raises(iam.exceptions.NoSuchEntityException):
        iam.get_role(RoleName=name)
