"""The console of `writ dev --demo`, behind a round-robin nginx that ends TLS."""

import base64
import contextlib
import hashlib
import json
import os
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlencode

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from playwright.sync_api import Page

from support import programs
from support.cluster import WRITER_NUMBERS, Cluster, dev_cluster, free_base_port
from support.console_pages import press
from support.issuer import certificate

# The sizes of nginx's buffers keep their defaults, because a large header fails only with those.
NGINX = """
daemon off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path body;
    proxy_temp_path proxy;
    fastcgi_temp_path fastcgi;
    uwsgi_temp_path uwsgi;
    scgi_temp_path scgi;
    upstream writ {{ {servers} }}
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_certificate {tls}/chain.pem;
        ssl_certificate_key {tls}/key.pem;
        proxy_set_header Host $http_host;
        proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
        proxy_set_header X-Forwarded-Proto $scheme;
        location / {{ proxy_pass http://writ; }}
        # Assets take no turn, so that consecutive pages come from different nodes.
        location /console/assets/ {{ proxy_pass {first}; }}
    }}
}}
"""
LAPTOP = {"width": 1366, "height": 768}


@dataclass(frozen=True)
class Site:
    cluster: Cluster
    origin: str
    # The password of every demo user that has one.
    password: str
    # The Chromium flag that makes nginx's certificate valid, and not only tolerated.
    trust_flag: str

    def url(self, path: str = "", **query: str) -> str:
        return f"{self.origin}/console/{path}" + (f"?{urlencode(query)}" if query else "")

    def visitor(self, new_page: Callable[..., Page], **options: object) -> Page:
        """Opens a browser that is not signed in."""
        return new_page(**{"ignore_https_errors": True, "viewport": LAPTOP, **options})

    def sign_in(self, page: Page, user: str = "admin", password: str = "") -> Page:
        page.goto(self.url("signin/acme"))
        page.get_by_label("User name").fill(user)
        page.get_by_label("Password").fill(password or self.password)
        press(page, "Sign in")
        return page


@contextlib.contextmanager
def demo_site(directory: Path, env: dict[str, str] | None = None) -> Iterator[Site]:
    """Runs the cluster and nginx. WRIT_POLICIES names a file of policies to load too."""
    port = free_base_port()
    origin = f"https://localhost:{port}"
    settings = {"WRIT_TRUSTED_PROXIES": "127.0.0.1/32", "WRIT_CONSOLE_URL": origin, **(env or {})}
    policies = os.environ.get("WRIT_POLICIES")
    flags = ["--demo", *(["--import", policies] if policies else [])]
    data, proxy = directory / "writ", directory / "nginx"
    data.mkdir()
    proxy.mkdir()
    with dev_cluster(data, settings, flags) as cluster:
        nodes = [cluster.endpoint(number) for number in WRITER_NUMBERS]
        servers = " ".join(f"server {node.removeprefix('http://')};" for node in nodes)
        tls = certificate(directory / "tls")
        config = NGINX.format(servers=servers, port=port, tls=tls, first=nodes[0])
        (proxy / "nginx.conf").write_text(config)
        with programs.running(programs.nginx(proxy), proxy, port):
            password = json.loads((data / "demo.json").read_text())["password"]
            yield Site(cluster, origin, password, _trust_flag(tls / "chain.pem"))


def _trust_flag(chain: Path) -> str:
    key = x509.load_pem_x509_certificates(chain.read_bytes())[0].public_key()
    digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    return f"--ignore-certificate-errors-spki-list={base64.b64encode(digest.digest()).decode()}"
