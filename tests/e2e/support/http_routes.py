"""Lists the HTTP routes that a node serves beside the AWS API."""

from collections.abc import Iterator

import requests

from support.cluster import Cluster

# Only the console can list its routes, so this module probes the others. Add new routes here.
ROUTES = [
    "GET /.well-known/authzen-configuration",
    "GET /{account}/.well-known/jwks.json",
    "GET /{account}/.well-known/openid-configuration",
    "GET /scim/v2/ResourceTypes",
    "GET /scim/v2/Schemas",
    "GET /scim/v2/ServiceProviderConfig",
    "GET /v1/changes",
    "GET /v1/forward-auth/{service}",
    "GET /v1/openapi.json",
    "POST /access/v1/evaluation",
    "POST /access/v1/evaluations",
    "POST /access/v1/search/action",
    "POST /access/v1/search/resource",
    "POST /access/v1/search/subject",
    "POST /v1/authenticate",
    "POST /v1/authorize",
    "POST /v1/check",
    "POST /v1/check/batch",
    "POST /v1/kubernetes/{cluster}/subject-access-review",
    "POST /v1/kubernetes/{cluster}/token-review",
    "POST /v1/plan",
    "POST /v1/wait",
    *(
        f"{method} /scim/v2/{collection}{rest}"
        for collection in ("Groups", "Users")
        for rest, methods in (
            ("", "GET POST"),
            ("/.search", "POST"),
            ("/{id}", "GET PUT PATCH DELETE"),
        )
        for method in methods.split()
    ),
]


def entries(cluster: Cluster) -> Iterator[str]:
    """One interface entry for each route. Writes to the cluster."""
    console = requests.get(f"{cluster.endpoint(1)}/console/routes.json", timeout=60)
    if console.ok:
        yield from (f"http {route['method']} {route['path']}" for route in console.json())
    yield from (f"http {route}" for route in served(cluster, ROUTES))


def served(cluster: Cluster, routes: list[str]) -> Iterator[str]:
    """The routes that answer an empty request, or refuse it as invalid."""
    iam, user = cluster.iam(1), {"UserName": "prober"}
    iam.create_user(**user)
    iam.attach_user_policy(**user, PolicyArn="arn:aws:iam::aws:policy/AdministratorAccess")
    iam.enable_outbound_web_identity_federation()
    made = iam.create_service_specific_credential(**user, ServiceName="writ.amazonaws.com")
    key = made["ServiceSpecificCredential"]["ServiceCredentialSecret"]
    headers = {"Authorization": f"Bearer {key}", "X-Writ-Gateway-Key": key}
    names = {"account": cluster.account_id, "cluster": "probed", "service": "probed"}
    user_id = iam.create_user(UserName="probed")["User"]["UserId"]
    group_id = iam.create_group(GroupName="probed")["Group"]["GroupId"]
    for route in routes:
        method, path = route.format(**names, id=group_id if "/Groups" in route else user_id).split()
        body = None if method in ("GET", "DELETE") else "{}"
        url = cluster.endpoint(1) + path
        reply = requests.request(method, url, headers=headers, data=body, timeout=60)
        # The AWS API gets every path that no other protocol claims, and answers in XML.
        if reply.ok or (reply.status_code == 400 and not reply.text.startswith("<")):
            yield route
