"""Produces the table of docs/operate/outages.md from real processes, one column at a time."""

import time

import pytest
from botocore.exceptions import ClientError
from support.cluster import ROOT, START_SECONDS, eventually, token_of
from support.regions import LEASE_SECONDS, REPLICA, regions

CHOICES = {
    "Deadline for all": (["--deadline=all"], ()),
    "Default": ([], ()),
    "Static replica": (["--static-for=12h"], ("--checks-static",)),
}


@pytest.mark.parametrize("choice", CHOICES)
def test_the_manual_has_the_result_of_each_outage(choice, tmp_path):
    terms, flags = CHOICES[choice]
    with regions(tmp_path, *terms, replica_flags=flags) as site:
        if flags:
            eventually(lambda: "replica is static" in site.output(REPLICA), START_SECONDS)
        column = {name: observe(site, writer) for name, writer in outages(site)}
    assert column == documented(choice)


def outages(site):
    """Causes each outage, and yields its name and the writer that gets a change."""
    site.network.cut_off(REPLICA)
    yield "The replica is cut off", 1
    heal(site)
    site.cut_region()
    yield "Writer 3 and the replica are cut off together", 1
    heal(site)
    site.kill(1)
    yield "Writer 1 is down", 3
    site.kill(2)
    yield "Writers 1 and 2 are down", 3
    site.kill(3)
    yield "All writers are down", None
    site.kill(REPLICA)
    site.start_replica()
    eventually(lambda: "the node starts" in site.output(REPLICA), START_SECONDS, "the restart")
    yield "The replica also restarts", None


def heal(site):
    site.network.heal()
    for number in 3, REPLICA:
        status = "status", "-o", "json", "--endpoint", site.grpc(number)
        eventually(
            lambda it=status: site.writ(1, *it).stdout.count('"connected": true') == 4,
            START_SECONDS,
            "all streams",
        )


def observe(site, writer):
    """Reports the answers after the lease that a node had at the start of the outage."""
    lease_end = time.monotonic() + LEASE_SECONDS
    eventually(lambda: time.monotonic() > lease_end, START_SECONDS, "the end of the lease")
    parts = [f"Replica {service(site, REPLICA)}"]
    if writer:
        parts += [f"writer 3 {service(site, 3)}", wait(site, writer)]
    return "; ".join(parts)


def service(site, number):
    """A node refuses only if it goes on doing so: a busy machine can delay one renewal."""
    end = time.monotonic() + 2
    while (verdict := site.verdict(number)) == "refuses" and time.monotonic() < end:
        time.sleep(0.1)
    return {"allows": "answers", "refuses": "refuses"}[verdict]


def wait(site, writer):
    tag = {"UserName": "ada", "Tags": [{"Key": "at", "Value": str(time.time())}]}
    try:
        token = token_of(site.iam(writer, lambda iam: iam.tag_user(**tag)))
    except ClientError as error:
        assert "no serving lease" in str(error)
        return "no writes"
    timeout_ms = 2000 * LEASE_SECONDS
    reply = site.post(writer, "/v1/wait", consistency_token=token, timeout_ms=timeout_ms).json()
    word, nodes = ("names", reply["missing"]) if reply["missing"] else ("fences", reply["fenced"])
    return f"wait {word} " + " and ".join(str(one["node"]) for one in nodes)


def documented(choice):
    text = (ROOT / "docs/operate/outages.md").read_text()
    table = text[text.index("| Outage |") :].split("\n\n")[0]
    head, _, *rows = ([cell.strip() for cell in line.split("|")] for line in table.splitlines())
    return {row[1]: row[head.index(choice)] for row in rows}
