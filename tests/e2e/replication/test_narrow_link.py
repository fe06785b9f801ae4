"""A link that takes longer for one transaction than a stream may be silent."""

import json
import os

from support.check_clients import make_user, policy


def test_one_large_transaction_crosses_a_narrow_link_once(deployment):
    deployment.iam(1, lambda iam: make_user(iam, "eve", {"Action": "s3:*"}))
    deployment.wait()
    deployment.network.narrow(3, 256)
    document = json.loads(
        policy({"Action": [f"s3:Get{os.urandom(50).hex()}" for _ in range(2700)]})
    )
    version = {"VersionId": "v1", "IsDefaultVersion": True, "Document": document}
    large = {"PolicyName": "Large", "Arn": "arn:aws:iam::aws:policy/Large", "Path": "/"}
    file = deployment.directory / "large.json"
    file.write_text(json.dumps({"Policies": [large | {"PolicyVersionList": [version]}]}))
    assert "Large" not in deployment.writ(1, "import", file).stderr
    deployment.expect_writ(1, "user", "disable", "eve", "--timeout=50s")
    # TCP may starve another stream of this link until it restarts, so only the bytes count.
    assert deployment.network.narrowed_bytes(3) < 1.9 * file.stat().st_size
