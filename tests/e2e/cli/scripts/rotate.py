"""Rotates an access key, and prints the answer to the new key and then to the old one.

With an argument it polls, as a script for AWS must. PAUSE has the seconds before each probe.
"""

import os
import sys
import time

import boto3
from botocore.exceptions import ClientError


def probe(key, wanted):
    sts = boto3.Session(key["AccessKeyId"], key["SecretAccessKey"]).client("sts")
    while True:
        time.sleep(float(os.environ["PAUSE"]))
        try:
            answer = sts.get_caller_identity() and "success"
        except ClientError as error:
            answer = error.response["Error"]["Code"]
        if answer == wanted or not sys.argv[1:]:
            return answer


iam = boto3.client("iam")
settled = boto3.client("iam", endpoint_url=os.environ["AWS_ENDPOINT_URL"] + "/~all/")
settled.create_user(UserName="ci")
old = settled.create_access_key(UserName="ci")["AccessKey"]

print(probe(iam.create_access_key(UserName="ci")["AccessKey"], "success"))
iam.update_access_key(UserName="ci", AccessKeyId=old["AccessKeyId"], Status="Inactive")
print(probe(old, "InvalidClientTokenId"))
