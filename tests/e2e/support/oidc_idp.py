"""An OpenID Connect provider that people sign in to: oidc-provider-mock, over HTTPS."""

import ssl
import threading
from pathlib import Path

import oidc_provider_mock
import requests
from werkzeug.serving import make_server


class IdentityProvider:
    """One provider, at a host whose certificate an authority of ours vouches for."""

    def __init__(self, certificate: ssl.SSLContext, ca_file: Path):
        app = oidc_provider_mock.app()
        self.server = make_server("127.0.0.1", 0, app, threaded=True, ssl_context=certificate)
        self.url = f"https://localhost:{self.server.server_port}"
        self.ca_file = ca_file
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def sign_in(self, client: str, subject: str) -> str:
        """The ID token that a client is given once somebody has signed in (OpenID Connect Core 1.0, 3.1)."""
        browser = requests.Session()
        browser.trust_env, browser.verify = False, self.ca_file
        known = browser.get(f"{self.url}/.well-known/openid-configuration").json()
        back = "https://client.example.com/"
        asked = {"client_id": client, "redirect_uri": back, "response_type": "code", "scope": "openid email"}
        signed_in = browser.post(
            known["authorization_endpoint"], params=asked, data={"sub": subject}, allow_redirects=False
        )
        [_, code] = signed_in.headers["location"].split("code=")
        given = {"grant_type": "authorization_code", "code": code, "redirect_uri": back}
        tokens = browser.post(known["token_endpoint"], data=given, auth=(client, "secret"))
        return tokens.json()["id_token"]

    def stop(self):
        """Ends it."""
        self.server.shutdown()
        self.server.server_close()
