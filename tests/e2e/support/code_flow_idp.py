"""An OpenID Connect provider that approves every request. It enforces PKCE and its `secret`."""

import base64
import hashlib
import json
import secrets
from urllib.parse import parse_qsl, unquote_plus, urlencode, urlsplit

from support.issuer import Host, encode


class CodeFlowProvider(Host):
    def __init__(self, directory):
        super().__init__(directory)
        self.requests, self.claims, self.secret = {}, {}, None
        self.pages["/a/.well-known/openid-configuration"] |= {
            "authorization_endpoint": f"{self.issuer.url}/authorize",
            "token_endpoint": f"{self.issuer.url}/token",
        }

    def approve(self, url):
        """Returns the callback URL for an authorization URL. Its code can be used repeatedly."""
        code = secrets.token_hex()
        request = self.requests[code] = dict(parse_qsl(urlsplit(url).query))
        return f"{request['redirect_uri']}?{urlencode({'code': code, 'state': request['state']})}"

    def redeem(self, form):
        request = self.requests[form["code"]]
        challenge = encode(hashlib.sha256(form["code_verifier"].encode()).digest())
        assert (request["code_challenge"], request["code_challenge_method"]) == (challenge, "S256")
        assert all(form[name] == request[name] for name in ("client_id", "redirect_uri"))
        claims = {"sub": "olga", "aud": form["client_id"], "nonce": request["nonce"]}
        return {"id_token": self.issuer.token(**claims | self.claims)}

    def secret_of(self, form, authorization):
        """Returns the client's secret, from the one place where this provider takes it."""
        described = self.pages["/a/.well-known/openid-configuration"]
        if described.get("token_endpoint_auth_methods_supported") == ["client_secret_post"]:
            return form.get("client_secret")
        basic = base64.b64decode(authorization.removeprefix("Basic ")).decode()
        return unquote_plus(basic.partition(":")[2]) or None

    def _handler(self):
        provider = self

        class Handler(super()._handler()):
            def do_GET(self):
                if self.path.startswith("/a/authorize?"):
                    provider.pages[self.path] = provider.approve(self.path)
                super().do_GET()

            def do_POST(self):
                provider.asked.append(self.path)
                form = self.rfile.read(int(self.headers["content-length"])).decode()
                form = dict(parse_qsl(form))
                sent = provider.secret_of(form, self.headers.get("authorization", ""))
                if sent != provider.secret:
                    return self.send_error(401)
                body = json.dumps(provider.redeem(form)).encode()
                self.send_response(200)
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        return Handler
