"""Compares the rate of checks for a known JWT with the rate for a client's API key.

PYTHONPATH=tests/e2e python tests/bench/bench_bearer.py

wrk calls a read replica. The subjects take turns, so their ratio does not depend on the machine.
"""

import json
import re
import statistics
import subprocess
import tempfile
from pathlib import Path

from support import programs
from support.clients import Json
from support.gateways import Site, allow, open_site
from support.issuer import Issuer
from support.servers import ACCOUNT

ROUNDS = 5
ISSUER = Issuer("https://idp.example.com")
PROVIDER = f"arn:aws:iam::{ACCOUNT}:oidc-provider/idp.example.com"
RULE = f'[{{provider="{PROVIDER}", audience="web", services=["shop"], name_claim="sub"}}]'


def rate(site: Site, directory: Path, subject: Json) -> float:
    body = {**subject, "action": "shop:GetOrder", "resource": "arn:aws:shop:::order/1"}
    assert site.post("/v1/check", body).json()["allowed"]
    script = directory / "request.lua"
    script.write_text(f'wrk.method = "POST"\nwrk.body = [[{json.dumps(body)}]]\n')
    key = f"Authorization: Bearer {site.gateway.api_key}"
    wrk = [programs.from_system("wrk", "wrk"), "-t1", "-c32", "-d2s", "-s", script, "-H", key]
    report = subprocess.check_output([*wrk, f"{site.url}/v1/check"], text=True)
    assert "Non-2xx" not in report, report
    return float(re.findall(r"Requests/sec: *(\S+)", report)[0])


def main(directory: Path) -> None:
    keys = directory / "keys.json"
    keys.write_text(json.dumps(ISSUER.keys.set()))
    flags = "--gateways-tokens", RULE, "--web-identity-key-files", f"{ISSUER.url}={keys}"
    with open_site(directory, *flags) as site:
        site.iam.create_open_id_connect_provider(Url=ISSUER.url, ClientIDList=["web"])
        user = site.user("ada", allow("shop:GetOrder"))
        subjects = {
            "API key": {"bearer_token": user.api_key},
            "JWT": {"bearer_token": ISSUER.token(sub="ada", groups=["sales", "staff"])},
            "principal": {"principal": user.arn},
        }
        rounds = [[rate(site, directory, it) for it in subjects.values()] for _ in range(ROUNDS)]
    medians = [statistics.median(rates) for rates in zip(*rounds, strict=True)]
    for name, median in zip(subjects, medians, strict=True):
        print(f"{name:10} {median:8.0f} checks/s  {median / medians[0]:.2f} of the API key's rate")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        main(Path(scratch))
