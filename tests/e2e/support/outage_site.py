"""Writers and one replica, with a user whose access tests check."""

import json
from collections.abc import Sequence
from contextlib import suppress

import requests

from support.check_clients import make_api_key, make_user
from support.clients import Json
from support.cluster import START_SECONDS, eventually
from support.seeds import one_cluster, seeded
from support.servers import ACCOUNT, Server, Servers

CHECK = {"principal": f"arn:aws:iam::{ACCOUNT}:user/eve", "action": "s3:GetObject", "resource": "*"}


class Site:
    """The context lists all nodes. `flags` go to each writer's first start."""

    def __init__(
        self, servers: Servers, count: int, *flags: str, replica_flags: Sequence[str] = ()
    ) -> None:
        self.writers, self.flags = seeded(servers, count)
        for writer in self.writers:
            writer.start("--profile-lease-ms=3000", *flags)
        one_cluster(self.writers)
        first = self.writers[0].create_account()
        self.replica = servers.add("--role=replica", *self.flags, *replica_flags).start().ready()
        make_user(first.iam(), "eve", {"Action": "s3:*"})
        self.key = make_api_key(first.iam("~all/"), "app")[0]
        lines = [f"ca_pem = {json.dumps((first.data_dir / 'ca.pem').read_text())}"]
        for node in servers.nodes:
            entry = 'id = {node}\nrole = "{role}"\nregion = "local"'.format(**node.identity())
            lines += ["[[nodes]]", entry, f'grpc = "{node.grpc}"']
        (servers.directory / "context.toml").write_text("\n".join(lines))

    def post_check(self, address: str, **headers: str) -> requests.Response:
        headers["Authorization"] = f"Bearer {self.key}"
        return requests.post(f"http://{address}/v1/check", json=CHECK, headers=headers, timeout=8)

    def check(self, node: Server) -> Json:
        """Returns the reply's body, or nothing while the port is closed."""
        body: Json = {}
        with suppress(requests.ConnectionError):
            reply = self.post_check(node.aws)
            assert reply.status_code in (200, 503), reply.text
            body = reply.json()
        return body

    def refuses(self, node: Server, why: str) -> None:
        eventually(lambda: why in str(self.check(node).get("error")), START_SECONDS, why)

    def allows_at_age(self, node: Server, age_ms: int) -> None:
        def is_old() -> bool:
            reply = self.check(node)
            assert reply.get("allowed"), reply
            return bool(reply["staleness_ms"] > age_ms)

        eventually(is_old, START_SECONDS, "an old answer")
