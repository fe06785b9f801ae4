"""Tokens and key sets with the fields that identity providers document. The values are made up."""

from dataclasses import dataclass, field
from typing import Any

from support.clients import Json
from support.issuer import KEY_IDS, Issuer

ID = "5d1c0e7a-3b64-4f29-8a17-c92e6b40d3f8"
API = "a41f7c02-96de-4b35-b7c8-1e5039d2f6aa"
SIGNING = {"use": "sig", "alg": "RS256"}
CERTIFIED = {"x5t": "dGh1bWI", "x5c": ["Y2VydGlmaWNhdGU="]}


@dataclass
class Shape:
    # The values for the recipe's words in capitals.
    words: dict[str, str]
    claims: Json
    # Changes to the claims. The first makes the recipe's condition false.
    outsider: Json
    refused: list[Json]
    accepted: list[Json] = field(default_factory=list)
    header: Json = field(default_factory=lambda: {"alg": "RS256", "typ": "JWT"})
    # The fields of a public key, besides its id and its numbers.
    key: Json = field(default_factory=lambda: SIGNING)

    def token(self, signer: Issuer, **changes: Any) -> str:
        header = self.header | {"kid": KEY_IDS[self.header["alg"]]}
        return signer.token(header["alg"], **{"header": header, **self.claims, **changes})

    def key_set(self, signer: Issuer) -> Json:
        keys = {key["kid"]: key for key in signer.keys.set()["keys"]}
        return {"keys": [keys[KEY_IDS[self.header["alg"]]] | self.key]}


SHAPES = {
    # Microsoft: "Access token claims reference" and "Access tokens".
    "Entra ID": Shape(
        words={"TENANT": ID, "API": API},
        claims={
            "iss": f"https://login.microsoftonline.com/{ID}/v2.0",
            "aud": API,
            "sub": "q7Lw-0cXn2_Vb5RkT8yHs1mZe4UaJ9dGf3PoC6iNxEY",
            **dict.fromkeys(["azp", "oid", "tid"], ID),
            **dict.fromkeys(["aio", "rh", "uti"], "opaque"),
            "azpacr": "0",
            "nbf": 1,
            "preferred_username": "ada@example.com",
            "scp": "orders.read orders.write",
            "roles": ["support"],
            "groups": [ID] * 200,
            "ver": "2.0",
        },
        outsider={"roles": None},
        refused=[{"iss": f"https://sts.windows.net/{ID}/", "ver": "1.0"}, {"aud": ID}],
        accepted=[{"groups": None, "_claim_names": {"groups": "src1"}}],
        key={"issuer": "https://login.microsoftonline.com/{tenantid}/v2.0", **CERTIFIED},
    ),
    # Okta: "OpenID Connect & OAuth 2.0 API".
    "Okta": Shape(
        words={"ORG": "example"},
        claims={
            "iss": "https://example.okta.com/oauth2/default",
            "aud": "api://default",
            "sub": "ada@example.com",
            "ver": 1,
            "jti": "AT.opaque",
            "cid": "0oaShopWeb",
            "uid": "00uAda",
            "scp": ["openid", "orders"],
            "groups": ["Everyone", "support"],
        },
        outsider={"groups": ["Everyone"]},
        refused=[dict.fromkeys(["iss", "aud"], "https://example.okta.com"), {"aud": "0oaShopWeb"}],
        header={"alg": "RS256"},
    ),
    # Auth0: "Access Token Profiles" and "JSON Web Key Set Properties".
    "Auth0": Shape(
        words={"TENANT": "example"},
        claims={
            "iss": "https://example.auth0.com/",
            "aud": ["https://shop.example/api", "https://example.auth0.com/userinfo"],
            "sub": "auth0|17",
            "azp": "shop-web",
            "scope": "openid read:orders",
            "https://shop.example/roles": ["support"],
        },
        outsider={"https://shop.example/roles": []},
        refused=[{"aud": "shop-web"}],
        accepted=[
            {
                "header": {"alg": "RS256", "kid": "rsa", "typ": "at+jwt"},
                "azp": None,
                "client_id": "shop-web",
            }
        ],
        key=SIGNING | CERTIFIED,
    ),
    # Amazon: "Using the access token" and "Verifying a JSON Web Token".
    "Cognito": Shape(
        words={"REGION": "eu-west-1", "POOL": "eu-west-1_ExAmPlE", "CLIENT": "4shopweb"},
        claims={
            "iss": "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_ExAmPlE",
            "aud": None,
            **dict.fromkeys(["sub", "jti", "origin_jti", "device_key"], ID),
            "client_id": "4shopweb",
            "token_use": "access",
            "scope": "aws.cognito.signin.user.admin",
            "auth_time": 1,
            "username": "ada",
            "cognito:groups": ["staff", "support"],
        },
        outsider={"cognito:groups": ["staff"]},
        refused=[{"token_use": "id", "aud": "4shopweb"}, {"client_id": "other"}],
        header={"alg": "RS256"},
    ),
    # Keycloak: "Audience support" and "Role mappings in the token". The key follows RFC 7517.
    "Keycloak": Shape(
        words={"HOST": "sso.example.test:8443", "REALM": "shop"},
        claims={
            "iss": "https://sso.example.test:8443/realms/shop",
            "aud": ["shop-api", "account"],
            "sub": ID,
            "azp": "shop-web",
            "scope": "openid profile",
            "realm_access": {"roles": ["staff", "support"]},
            "resource_access": {"shop-api": {"roles": ["clerk"]}, "account": {"roles": ["view"]}},
        },
        outsider={"realm_access": {"roles": ["staff"]}},
        refused=[{"aud": "account"}, {"aud": None}],
    ),
    # Google: "OpenID Connect API Reference" and "TokenPayload". The key follows RFC 7517.
    "Google": Shape(
        words={"CLIENT": "17-web"},
        claims={
            "iss": "https://accounts.google.com",
            "aud": "17-web.apps.googleusercontent.com",
            "sub": "100000000000000000017",
            "azp": "17-android.apps.googleusercontent.com",
            "at_hash": "opaque",
            "hd": "example.com",
            "email": "ada@example.com",
            "email_verified": True,
        },
        outsider={"email": "lin@example.com"},
        refused=[{"hd": None}, {"hd": "example.org"}],
        accepted=[{"iss": "accounts.google.com"}],
    ),
    # Supabase: "JWT Claims Reference" and "JSON Web Token (JWT)".
    "Supabase": Shape(
        words={"PROJECT": "example"},
        claims={
            "iss": "https://example.supabase.co/auth/v1",
            **dict.fromkeys(["aud", "role"], "authenticated"),
            **dict.fromkeys(["sub", "session_id"], ID),
            "aal": "aal1",
            "amr": [{"method": "password", "timestamp": 1}],
            "email": "ada@example.com",
            "phone": "",
            "is_anonymous": False,
            "app_metadata": {"provider": "email", "providers": ["email"], "roles": ["support"]},
            "user_metadata": {},
        },
        outsider={"app_metadata": {}, "user_metadata": {"roles": ["support"]}},
        refused=[
            {"is_anonymous": True},
            {"header": {"alg": "HS256"}},
            # "OAuth 2.1 Server": the token of a third party's application.
            {"client_id": ID, "scope": "email"},
        ],
        accepted=[{"email": "", "phone": "+15550100"}],
        header={"alg": "ES256", "typ": "JWT"},
        key={"alg": "ES256", "key_ops": ["verify"]},
    ),
}
