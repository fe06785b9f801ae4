"""A writer and a read replica for the tests of gateways, and the proxies of examples/proxies."""

import base64
import contextlib
import http.client
import http.server
import json
import re
import shutil
import threading
from dataclasses import dataclass

import boto3
import envoy
import grpc
import requests
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from support import programs
from support.cluster import ROOT, START_SECONDS, answers_200, eventually
from support.servers import ACCOUNT, PERMIT_STATIC, Servers

EXAMPLES = ROOT / "examples"
PROXIES = ["nginx", "caddy", "traefik", "envoy"]
# A test plays a load balancer by sending from this address.
BALANCER = "127.0.0.2"


def allow(action, resource="*", **more):
    return {"Effect": "Allow", "Action": action, "Resource": resource, **more}


def deny(action, resource="*", **more):
    return allow(action, resource, Effect="Deny", **more)


def document(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


@dataclass
class User:
    name: str
    arn: str
    unique_id: str
    credentials: Credentials
    api_key: str
    api_key_id: str


class Site:
    """Gateways ask `replica`. A write through `iam` returns when the replica has it."""

    def __init__(self, servers, flags):
        self.servers = servers
        is_static = "--checks-static" in flags
        terms = [PERMIT_STATIC] if is_static else []
        self.writer = servers.writer("--init", *terms).start().ready().create_account()
        token = self.writer.writ("token", "create", "--role", "replica").strip()
        join = ["--role", "replica", "--join", self.writer.grpc, "--join-token", token]
        replica = servers.add(*join, *flags)
        self.replica = replica.start_static() if is_static else replica.start().ready()
        self.url = f"http://{self.replica.aws}"
        self.ca_file = None
        self.ports = iter(range(servers.base_port + 16, servers.base_port + 64))
        self.iam = self.writer.iam("~all/")
        self.gateway = self.user("gateway", allow("writ:Check"))

    def user(self, name, *statements):
        user = self.iam.create_user(UserName=name)["User"]
        if statements:
            self.iam.put_user_policy(
                UserName=name, PolicyName="p", PolicyDocument=document(*statements)
            )
        key = self.iam.create_access_key(UserName=name)["AccessKey"]
        api_key = self.iam.create_service_specific_credential(
            UserName=name, ServiceName="writ.amazonaws.com"
        )["ServiceSpecificCredential"]
        return User(
            name,
            user["Arn"],
            user["UserId"],
            Credentials(key["AccessKeyId"], key["SecretAccessKey"]),
            api_key["ServiceCredentialSecret"],
            api_key["ServiceSpecificCredentialId"],
        )

    def role(self, name, *statements):
        """Returns a function that takes parameters of AssumeRole and returns credentials."""
        user = self.user(f"{name}-user", allow("sts:*"))
        trust = document({"Effect": "Allow", "Action": "sts:*", "Principal": {"AWS": ACCOUNT}})
        arn = self.iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
        self.iam.put_role_policy(
            RoleName=name, PolicyName="p", PolicyDocument=document(*statements)
        )
        session = boto3.Session(user.credentials.access_key, user.credentials.secret_key)
        sts = session.client("sts", endpoint_url=f"http://{self.writer.aws}/~all/")

        def assume(**options):
            key = sts.assume_role(RoleArn=arn, RoleSessionName="work", **options)["Credentials"]
            return Credentials(key["AccessKeyId"], key["SecretAccessKey"], key["SessionToken"])

        return assume

    def foreign_root(self):
        """Creates a second account, 210987654321, and returns its root credentials."""
        printed = self.writer.writ(
            "account", "create", "210987654321", "--as-node", self.writer.data_dir
        )
        self.writer.writ("wait")
        env = dict(line.split("=", 1) for line in printed.splitlines() if "=" in line)
        return Credentials(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"])

    def revoke(self, user):
        self.iam.delete_access_key(UserName=user.name, AccessKeyId=user.credentials.access_key)
        self.iam.delete_service_specific_credential(
            UserName=user.name, ServiceSpecificCredentialId=user.api_key_id
        )

    def post(self, path, body, caller=None, headers=None):
        headers = {**bearer(caller or self.gateway), **(headers or {})}
        data = body if isinstance(body, bytes) else json.dumps(body)
        return requests.post(
            self.url + path, data, headers=headers, timeout=60, verify=self.ca_file
        )

    def channel(self):
        trust = grpc.ssl_channel_credentials((self.replica.data_dir / "ca.pem").read_bytes())
        options = [("grpc.ssl_target_name_override", "writ")]
        return grpc.secure_channel(self.replica.grpc, trust, options)

    def make_stale(self):
        """Bounds the replica's staleness, and kills the writer."""
        self.replica.kill()
        self.replica.start("--checks-max-staleness-ms", "1500").ready()
        self.writer.kill()
        ready = f"http://{self.replica.ops}/readyz"
        eventually(lambda: not answers_200(ready), START_SECONDS, "the replica is stale")

    def copy_example(self, name, directory, listen=None, backend=None):
        """Copies a folder of examples/, with this test's ports and paths."""
        local = {
            "7400": self.replica.port,
            "7401": self.replica.port + 1,
            "8080": listen,
            "9000": backend,
            "/etc/kubernetes/writ": directory,
        }
        directory.mkdir(exist_ok=True)
        for source in (EXAMPLES / name).iterdir():
            if source.is_file():
                text = re.sub("|".join(local), lambda old: str(local[old[0]]), source.read_text())
                (directory / source.name).write_text(text)

    @contextlib.contextmanager
    def proxy(self, name, backend, gateway=None):
        """Runs one proxy of examples/proxies, and yields its port."""
        port, key = next(self.ports), (gateway or self.gateway).api_key
        directory = self.servers.directory / f"{name}-{port}"
        self.copy_example("proxies", directory, port, backend)
        shutil.copy(self.replica.data_dir / "ca.pem", directory)
        (directory / "gateway-key.conf").write_text(f"proxy_set_header X-Writ-Gateway-Key {key};")
        command = proxy_command(name, directory)
        with programs.running(command, directory, port, {"WRIT_GATEWAY_KEY": key}):
            # Traefik listens before it has loaded its routes.
            eventually(lambda: send(port, "GET", "/").status != 404, START_SECONDS, "routes")
            yield port


def proxy_command(name, directory):
    match name:
        case "nginx":
            return programs.nginx(directory)
        case "caddy":
            return [programs.from_debian("caddy", "usr/bin/caddy"), "run", "--config", "Caddyfile"]
        case "traefik":
            return [programs.from_conda("traefik=3", "traefik"), "--configFile", "traefik.yaml"]
        case "envoy":
            options = ["--disable-hot-restart", "--concurrency", "1"]
            return [envoy.get_envoy_path(), "-c", "envoy.yaml", *options]


@contextlib.contextmanager
def open_site(directory, *replica_flags):
    with Servers(directory) as servers:
        yield Site(servers, replica_flags)


class _Echo(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        sent = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(errors="replace")
        headers = [(name.lower(), value) for name, value in self.headers.items()]
        echoed = {"method": self.command, "uri": self.path, "headers": headers, "body": sent}
        body = json.dumps(echoed).encode()
        self.send_response(200)
        # Without a length, a proxy streams the reply, and cuts it off if the connection resets.
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_PUT = do_DELETE = do_POST = do_OPTIONS = do_GET

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def echo_backend():
    """Yields the port of a server that answers with the request that it received."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), _Echo) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_port
        finally:
            server.shutdown()


def send(port, method, uri, headers=None, body=None, source="127.0.0.1"):
    """Sends the URI unchanged, which `requests` would not. The reply has its body in `text`."""
    client = http.client.HTTPConnection("127.0.0.1", port, timeout=60, source_address=(source, 0))
    with contextlib.closing(client):
        client.request(method, uri, body, headers or {})
        reply = client.getresponse()
        reply.text = reply.read().decode()
        return reply


def bearer(user):
    return {"Authorization": f"Bearer {user.api_key}"}


def sign(credentials, port, method, uri, service="shop", **request):
    request = AWSRequest(method, f"http://127.0.0.1:{port}{uri}", **request)
    SigV4Auth(credentials, service, "us-east-1").add_auth(request)
    return dict(request.headers)


def review_token(site, credentials, cluster="demo", service="sts"):
    """Builds a token as `aws eks get-token` does, and returns its review for the cluster `demo`."""
    url = f"{site.url}/?Action=GetCallerIdentity&Version=2011-06-15"
    request = AWSRequest("GET", url, headers={"x-k8s-aws-id": cluster} if cluster else {})
    SigV4QueryAuth(credentials, service, "us-east-1", expires=60).add_auth(request)
    token = "k8s-aws-v1." + base64.urlsafe_b64encode(request.url.encode()).decode().rstrip("=")
    body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview"}
    return site.post("/v1/kubernetes/demo/token-review", {**body, "spec": {"token": token}})


def review_access(site, **spec):
    body = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
    return site.post("/v1/kubernetes/demo/subject-access-review", body)
