"""Helpers for the sign-in tests: a browser without JavaScript, test users and a passkey."""

import hashlib
import json
from urllib.parse import urljoin

import lxml.html
import requests
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from support.cluster import WRITER_NUMBERS
from support.issuer import Keys, encode

PASSWORD = "Correct1horse"
NEW_PASSWORD = "Battery2staple"
ADMINISTRATOR = "arn:aws:iam::aws:policy/AdministratorAccess"
# A page that needs a session and no permission.
PRIVATE = "switch-role"


def console(cluster, number, path=""):
    return f"{cluster.endpoint(number).rstrip('/')}/console/{path}".replace(
        "127.0.0.1", "localhost"
    )


def add_user(cluster, name, reset=False):
    iam = cluster.iam(1)
    iam.create_user(UserName=name)
    iam.attach_user_policy(UserName=name, PolicyArn=ADMINISTRATOR)
    cluster.iam(1, prefix="~all").create_login_profile(
        UserName=name, Password=PASSWORD, PasswordResetRequired=reset
    )


def add_role(cluster, name, principal, action):
    statement = {"Effect": "Allow", "Principal": principal, "Action": action}
    trust = json.dumps({"Version": "2012-10-17", "Statement": statement})
    iam = cluster.iam(1, prefix="~all")
    return iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]


def find(response, xpath):
    return " ".join(lxml.html.fromstring(response.text).xpath(f"string({xpath})").split())


def alert(response):
    return find(response, "//*[@role='alert']")


class Client:
    """Keeps cookies, and follows no redirects."""

    def __init__(self, cluster, node=1):
        self.cluster, self.node, self.http = cluster, node, requests.Session()
        self.http.trust_env = False

    def send(self, method, path, **options):
        url = urljoin(console(self.cluster, self.node), path)
        return self.http.request(method, url, allow_redirects=False, timeout=60, **options)

    def get(self, path, **query):
        return self.send("GET", path, params=query)

    def post(self, path, **fields):
        csrf = find(self.get("signin"), "//*[@name='csrf']/@value")
        return self.send("POST", path, data={"csrf": csrf, **fields})

    def sign_in(self, username, password=PASSWORD, **fields):
        fields = {"account": self.cluster.account_id, **fields}
        return self.post("signin", username=username, password=password, **fields)

    def copy(self, node):
        other = Client(self.cluster, node)
        other.http.cookies.update(self.http.cookies)
        return other

    def name(self):
        """Returns the signed-in principal's name, or None."""
        response = self.get(PRIVATE)
        assert response.status_code in (200, 303), response.text
        return find(response, "//summary/b") if response.status_code == 200 else None

    def names_at_all_writers(self):
        return {self.copy(node).name() for node in WRITER_NUMBERS}


class Passkey:
    """A software authenticator that can also give wrong responses."""

    def __init__(self, algorithm, origin):
        self.algorithm, self.origin, self.keys = algorithm, origin, Keys()

    def respond(self, page, count, host="localhost", flags=1, **client):
        client = {
            "type": "webauthn." + find(page, "//@data-passkey"),
            "challenge": encode(find(page, "//@data-challenge").encode()),
            "origin": self.origin,
            **client,
        }
        client_data = json.dumps(client).encode()
        data = hashlib.sha256(host.encode()).digest() + bytes([flags]) + count.to_bytes(4)
        signed = data + hashlib.sha256(client_data).digest()
        cose, key = {
            "ES256": (-7, self.keys.p256),
            "EdDSA": (-8, self.keys.ed25519),
            "RS256": (-257, self.keys.rsa),
        }[self.algorithm]
        if self.algorithm == "ES256":
            signature = key.sign(signed, ec.ECDSA(hashes.SHA256()))
        else:
            signature = self.keys.sign(self.algorithm, signed)
        spki = serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
        binary = {
            "id": b"credential",
            "client_data": client_data,
            "authenticator_data": data,
            "signature": signature,
            "public_key": key.public_key().public_bytes(*spki),
        }
        return json.dumps({"algorithm": cose} | {k: encode(v) for k, v in binary.items()})
