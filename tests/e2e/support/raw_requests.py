"""Sends requests that botocore's validation would refuse."""

import http.client
import urllib.parse

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials as SigningKey
from botocore.model import OperationModel

from support import aws_model
from support.clients import Json
from support.cluster import Cluster, Credentials
from support.issuer import Issuer

FORM = "application/x-www-form-urlencoded; charset=utf-8"
# Whose tokens a session is asked for with.
ISSUER = Issuer("https://idp.example.com/walk")


class Raw:
    """Signed requests over one connection, as botocore's serializer makes them, unchecked."""

    def __init__(self, cluster: Cluster, credentials: Credentials) -> None:
        self.address = urllib.parse.urlsplit(cluster.endpoint(1)).netloc
        self.key = SigningKey(
            credentials.access_key_id, credentials.secret_access_key, credentials.session_token
        )
        self.connection = http.client.HTTPConnection(self.address, timeout=30)

    def send(self, operation: OperationModel, params: Json) -> tuple[int, bytes]:
        """Status and body of the answer."""
        body = urllib.parse.urlencode(aws_model.serialize(operation, params)).encode()
        url = f"http://{self.address}/"
        request = AWSRequest(method="POST", url=url, data=body, headers={"Content-Type": FORM})
        service = operation.service_model.service_name
        SigV4Auth(self.key, service, "us-east-1").add_auth(request)
        self.connection.request("POST", "/", body, dict(request.headers.items()))
        answer = self.connection.getresponse()
        return answer.status, answer.read()
