"""A backup product in an account of its own is let into a customer's, for a while and no further."""

import json
import re

import pytest
from botocore.exceptions import ClientError
from support.calls import refusal
from support.cluster import Credentials, token_of

PRODUCT = "222222222222"
USERS = "arn:aws:iam::@{customer}:user/@{users}"
TEMPLATE = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Action": ["iam:GetUser", "iam:ListUserTags"], "Resource": USERS},
        {"Effect": "Allow", "Action": "iam:TagUser", "Resource": USERS},
    ],
}


@pytest.fixture(scope="module")
def product(cluster):
    """The root key of the product's account."""
    created = cluster.writ("account", "create", PRODUCT)
    assert created.returncode == 0, created.stderr
    found = dict(re.findall(r"^(\w+)=(\S+)$", created.stdout, re.MULTILINE))
    cluster.wait()
    return Credentials(found["AWS_ACCESS_KEY_ID"], found["AWS_SECRET_ACCESS_KEY"])


def client(cluster, number, key, service="iam"):
    make = cluster.sts if service == "sts" else cluster.iam
    return make(number, key.access_key_id, key.secret_access_key, key.session_token)


def test_a_customer_lets_a_product_in_and_out_again(cluster, product):
    customer = cluster.iam(1)
    for name in ("guarded", "other", "approver", "clerk"):
        customer.create_user(UserName=name)
    every = {"Version": "2012-10-17"}
    allow = {**every, "Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}
    customer.put_user_policy(
        UserName="approver", PolicyName="all", PolicyDocument=json.dumps(allow)
    )
    approver = Credentials.of(customer.create_access_key(UserName="approver")["AccessKey"])
    guarded = f"arn:aws:iam::{cluster.account_id}:user/guarded"

    asks = client(cluster, 2, product)
    policy = asks.create_policy(PolicyName="Backup", PolicyDocument=json.dumps(TEMPLATE))
    made = asks.create_delegation_request(
        OwnerAccountId=cluster.account_id,
        Description="Keeps tags in order",
        Permissions={
            "PolicyTemplateArn": policy["Policy"]["Arn"],
            "Parameters": [
                {"Name": "customer", "Values": [cluster.account_id], "Type": "string"},
                {"Name": "users", "Values": ["guarded"], "Type": "stringList"},
            ],
        },
        RequestorWorkflowId="setup-1",
        NotificationChannel=f"arn:aws:sns:us-east-1:{PRODUCT}:requests",
        SessionDuration=900,
    )
    named = {"DelegationRequestId": made["DelegationRequestId"]}
    cluster.wait("--token", token_of(made))

    approves = client(cluster, 3, approver)
    approves.associate_delegation_request(**named)
    entity = f"arn:aws:iam::{cluster.account_id}:delegation-request/{made['DelegationRequestId']}"
    summary = approves.get_human_readable_summary(EntityArn=entity)
    assert summary["SummaryState"] == "AVAILABLE"
    assert f"Account {PRODUCT} asks for access" in summary["SummaryContent"]
    assert f"iam:TagUser on {guarded}" in summary["SummaryContent"]
    got = approves.get_delegation_request(**named, DelegationPermissionCheck=True)
    assert (got["PermissionCheckStatus"], got["PermissionCheckResult"]) == ("COMPLETE", "ALLOWED")
    assert got["DelegationRequest"]["State"] == "ASSIGNED"
    assert json.loads(got["DelegationRequest"]["PermissionPolicy"])["Statement"][1]["Resource"] == guarded
    approves.accept_delegation_request(**named)
    sent = approves.send_delegation_token(**named)
    cluster.wait("--token", token_of(sent))

    # It polls: no message is sent to the notification channel.
    assert asks.get_delegation_request(**named)["DelegationRequest"]["State"] == "FINALIZED"
    trades = client(cluster, 2, product, "sts")
    traded = trades.get_delegated_access_token(TradeInToken=made["DelegationRequestId"])
    assert traded["AssumedPrincipal"] == f"arn:aws:iam::{cluster.account_id}:user/approver"
    session = Credentials.of(traded["Credentials"])
    delegate = client(cluster, 1, session)
    tagged = delegate.tag_user(UserName="guarded", Tags=[{"Key": "backup", "Value": "daily"}])
    cluster.wait("--token", token_of(tagged))
    assert customer.list_user_tags(UserName="guarded")["Tags"] == [{"Key": "backup", "Value": "daily"}]
    for call, params in (
        (delegate.tag_user, {"UserName": "other", "Tags": [{"Key": "a", "Value": "b"}]}),
        (delegate.list_users, {}),
        (delegate.create_access_key, {"UserName": "guarded"}),
    ):
        assert refusal(call, **params)[:2] == ("AccessDenied", 403)

    # The customer takes it back at another node: it ends everywhere.
    rejected = customer.reject_delegation_request(**named, Notes="done")
    cluster.wait("--token", token_of(rejected))
    for number in cluster.numbers():
        with pytest.raises(ClientError) as refused:
            client(cluster, number, session, "sts").get_caller_identity()
        assert refused.value.response["Error"]["Code"] == "InvalidClientTokenId"
    again = refusal(trades.get_delegated_access_token, TradeInToken=made["DelegationRequestId"])
    assert again[:2] == ("ExpiredTradeInTokenException", 400)
    state = asks.get_delegation_request(**named)["DelegationRequest"]
    assert (state["State"], state["RejectionReason"]) == ("REJECTED", "done")


def test_wrong_requests_are_refused(cluster, product):
    asks = client(cluster, 1, product)
    asked = {
        "Description": "x",
        "Permissions": {"PolicyTemplateArn": "arn:aws:iam::aws:policy/ReadOnlyAccess"},
        "RequestorWorkflowId": "setup-2",
        "NotificationChannel": "none",
        "SessionDuration": 300,
    }
    create = asks.create_delegation_request
    absent = {"PolicyTemplateArn": f"arn:aws:iam::{PRODUCT}:policy/absent"}
    assert refusal(create, **{**asked, "Permissions": absent}) == (
        "InvalidInput", 400, f"PolicyTemplateArn {absent['PolicyTemplateArn']} is no managed policy of the account.",
    )  # fmt: skip
    made = create(**asked)
    assert refusal(create, **asked)[:2] == ("EntityAlreadyExists", 409)
    named = {"DelegationRequestId": made["DelegationRequestId"]}
    cluster.wait("--token", token_of(made))
    assert refusal(cluster.iam(2).accept_delegation_request, **named)[:2] == ("InvalidInput", 400)
