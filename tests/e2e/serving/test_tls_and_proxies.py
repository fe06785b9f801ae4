"""Policies and the audit trail see the real client, directly over TLS and behind nginx."""

import gzip
import json
import shutil
import socket
import ssl
from functools import partial

from botocore.exceptions import ClientError
from support import programs
from support.cluster import eventually
from support.issuer import certificate

PROXY = "127.0.0.9"
FORGED = {"X-Forwarded-Proto": "https"}
# Each action tests one condition.
DENIALS = {
    "ListUsers": {"Bool": {"aws:SecureTransport": "false"}},
    "ListGroups": {"NotIpAddress": {"aws:SourceIp": "127.0.0.1/32"}},
    "ListRoles": {"NotIpAddress": {"aws:SourceIp": ["192.0.2.1/32", f"{PROXY}/32"]}},
}
NGINX = """
daemon off; pid nginx.pid; error_log stderr; events {{}}
http {{
    access_log off; client_body_temp_path t; proxy_temp_path t;
    fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
    server {{
        listen 127.0.0.1:{plain}; listen 127.0.0.1:{secure} ssl;
        ssl_certificate chain.pem; ssl_certificate_key key.pem;
        location / {{
            proxy_pass http://{node}; proxy_bind {proxy};
            proxy_set_header Host $http_host;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Proto $scheme;
        }}
    }}
}}
"""


def restricted_user(iam):
    statements = [{"Effect": "Allow", "Action": "iam:List*", "Resource": "*"}]
    for action, condition in DENIALS.items():
        statements.append(
            {"Effect": "Deny", "Action": f"iam:{action}", "Resource": "*", "Condition": condition}
        )
    iam.create_user(UserName="ada")
    policy = json.dumps({"Version": "2012-10-17", "Statement": statements})
    iam.put_user_policy(UserName="ada", PolicyName="network", PolicyDocument=policy)
    key = iam.create_access_key(UserName="ada")["AccessKey"]
    return {
        "aws_access_key_id": key["AccessKeyId"],
        "aws_secret_access_key": key["SecretAccessKey"],
    }


def allowed(iam, forged=FORGED):
    """Returns the actions that succeed for a client that forges the forwarding headers."""
    iam.meta.events.register("before-send", lambda request, **_: request.headers.update(forged))
    found = set()
    for action in DENIALS:
        try:
            getattr(iam, action.lower().replace("list", "list_"))()
            found.add(action)
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied"
    return found


def trusts(node, tls):
    context = ssl.create_default_context(cafile=tls / "ca.pem")
    with socket.create_connection(("127.0.0.1", node.port), 30) as stream:
        try:
            context.wrap_socket(stream, server_hostname="localhost").close()
        except ssl.SSLError:
            return False
    return True


def test_node_serves_tls_and_reloads_only_a_matching_pair(servers, tmp_path):
    old, new = certificate(tmp_path / "old"), certificate(tmp_path / "new")
    node = servers.writer("--init", "--tls-cert", old / "chain.pem")
    assert node.start("--tls-key", new / "key.pem").process.wait(60) == 1
    node.logs("the key does not fit the certificate")
    node.start("--tls-key", old / "key.pem").ready().create_account()
    url, verify = f"https://{node.aws}", str(old / "ca.pem")
    user = restricted_user(servers.client(url, verify=verify))
    assert allowed(servers.client(url, verify=verify, **user)) == {"ListUsers", "ListGroups"}
    shutil.copy(new / "chain.pem", old)
    node.logs("keeping the previous TLS certificate")
    assert trusts(node, old)
    shutil.copy(new / "key.pem", old)
    eventually(lambda: trusts(node, new), 30, "the new certificate")


def test_forwarding_headers_count_only_from_the_trusted_proxy(servers, tmp_path):
    tls = certificate(tmp_path / "tls")
    node = servers.writer("--init", "--trusted-proxies", PROXY, "--audit-file-every-s", "1")
    user = restricted_user(node.start().ready().create_account().iam())
    plain, secure = node.port + 3, node.port + 4
    (tls / "nginx.conf").write_text(
        NGINX.format(plain=plain, secure=secure, node=node.aws, proxy=PROXY)
    )
    with programs.running(programs.nginx(tls), tls, secure):
        for url, expected in {
            f"https://127.0.0.1:{secure}": {"ListUsers", "ListGroups"},
            f"http://127.0.0.1:{plain}": {"ListGroups"},
            f"http://{node.aws}": {"ListGroups"},
        }.items():
            client = partial(servers.client, url, verify=str(tls / "ca.pem"), **user)
            assert allowed(client()) == expected, url
            # A client that names another address looks like an unlisted proxy.
            hidden = allowed(client(), FORGED | {"X-Forwarded-For": "192.0.2.1"})
            assert hidden == expected - {"ListGroups"}, url

    def sources():
        files = node.data_dir.glob("audit/AWSLogs/*/CloudTrail/**/*.json.gz")
        logs = [json.loads(gzip.decompress(file.read_bytes()))["Records"] for file in files]
        return [
            one["sourceIPAddress"] for log in logs for one in log if one["eventName"] in DENIALS
        ]

    eventually(lambda: len(sources()) == 18, 60, "all audit records")
    assert set(sources()) == {"127.0.0.1"}
