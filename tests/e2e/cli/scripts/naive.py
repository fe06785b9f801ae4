"""Uses four changes at once, and prints each call's error code. The argument is a path prefix.

PAUSE has the seconds before each such use.
"""

import json
import os
import sys
import time

import boto3
from botocore.exceptions import ClientError

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]


def policy(**statement):
    return json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", **statement}})


def client_of(user, service, creator):
    key = creator.create_access_key(UserName=user)["AccessKey"]
    secret = key["SecretAccessKey"]
    return boto3.client(service, aws_access_key_id=key["AccessKeyId"], aws_secret_access_key=secret)


def create_role(name, trusted):
    trust = policy(Action="sts:AssumeRole", Principal={"AWS": trusted})
    return iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]


def attempt(call, *arguments, **parameters):
    time.sleep(float(os.environ["PAUSE"]))
    try:
        call(*arguments, **parameters)
        print("ok")
    except ClientError as error:
        print(error.response["Error"]["Code"])


settled = boto3.client("iam", endpoint_url=f"{ENDPOINT}/~all/")
ci = settled.create_user(UserName="ci")["User"]["Arn"]
ci_sts, ci_iam = client_of("ci", "sts", settled), client_of("ci", "iam", settled)
iam = boto3.client("iam", endpoint_url=ENDPOINT + "".join(sys.argv[1:]))

iam.create_user(UserName="ada")
attempt(client_of("ada", "sts", iam).get_caller_identity)
attempt(ci_sts.assume_role, RoleArn=create_role("deploy", ci), RoleSessionName="ci")
document = policy(Action="iam:ListGroups", Resource="*")
iam.put_user_policy(UserName="ci", PolicyName="list", PolicyDocument=document)
iam.tag_user(UserName="ci", Tags=[{"Key": "unrelated", "Value": "later"}])
attempt(ci_iam.list_groups)
attempt(create_role, "personal", iam.create_user(UserName="bob")["User"]["Arn"])
