"""Assumes a new role with a new key. It repeats the call after the errors in its arguments."""

import json
import sys

import boto3
from botocore.exceptions import ClientError

iam = boto3.client("iam")
account = iam.create_user(UserName="ci")["User"]["Arn"].split(":")[4]
key = iam.create_access_key(UserName="ci")["AccessKey"]
allow = {"Effect": "Allow", "Action": "sts:AssumeRole"}
own, trust = (
    json.dumps({"Version": "2012-10-17", "Statement": allow | it})
    for it in ({"Resource": "*"}, {"Principal": {"AWS": account}})
)
iam.put_user_policy(UserName="ci", PolicyName="assume", PolicyDocument=own)
role = iam.create_role(RoleName="deploy", AssumeRolePolicyDocument=trust)["Role"]["Arn"]

sts = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("sts")
while True:
    try:
        sts.assume_role(RoleArn=role, RoleSessionName="deploy")
        break
    except ClientError as error:
        if error.response["Error"]["Code"] not in sys.argv[1:]:
            raise
