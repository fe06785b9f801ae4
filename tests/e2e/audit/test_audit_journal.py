"""Records in the journal: lookups find them, and no stop, removal or new node id strands them."""

import gzip
import subprocess
import sys

from support import clients
from support.bucket import Bucket
from support.cluster import ROOT, eventually
from support.seeds import one_cluster, seeded

SECONDS = 20


def test_a_lookup_finds_new_records_and_its_pages_survive_their_move_to_files(servers):
    node = servers.writer("--init").start().ready().create_account()
    keys = {name.lower(): value for name, value in servers.env.items() if "ACCESS_KEY" in name}
    iam, made = node.iam(), set()
    for name in "abc":
        made |= {request_id(iam.create_user(UserName=name)), request_id(iam.list_users())}

    def lookup(**page):
        source = [{"AttributeKey": "EventSource", "AttributeValue": "iam.amazonaws.com"}]
        trail = clients.client("cloudtrail", f"http://{node.aws}", **keys)
        return trail.lookup_events(LookupAttributes=source, **page)

    eventually(lambda: len(lookup()["Events"]) == len(made), 1, "all records")
    whole, first = lookup()["Events"], lookup(MaxResults=2)
    node.stop()
    assert is_signed(node.data_dir / "audit", *made)
    node.start().ready()
    assert first["Events"] + lookup(NextToken=first["NextToken"])["Events"] == whole


def test_a_removed_writer_signs_its_records(servers):
    (kept, removed), _ = seeded(servers, 2)
    one_cluster([kept.start(), removed.start()])
    kept.create_account().writ("wait")
    made, trail = request_id(removed.iam().create_user(UserName="ada")), removed.data_dir / "audit"
    kept.writ("node", "remove", str(removed.identity()["node"]))
    eventually(lambda: is_signed(trail, made), SECONDS, "signed files")
    removed.process.terminate()
    removed.process.wait(SECONDS)
    assert is_signed(trail, made) and not list(trail.glob("journal/*"))


def test_a_replica_delivers_and_archives_the_trails_of_its_earlier_ids(servers, tmp_path):
    (writer,), flags = seeded(servers, 1)
    writer.start().ready().create_account()
    bucket, made = Bucket(tmp_path), {}
    replica = servers.add("--role", "replica", "--cluster-leave-on-stop", *flags, *bucket.flags)
    journal = replica.data_dir / "audit/journal"

    def call():
        made[bucket.folder(replica)] = request = request_id(
            replica.start().ready().iam().list_users()
        )
        return request.encode()

    crashed = call()
    eventually(lambda: any(crashed in it.read_bytes() for it in journal.iterdir()), SECONDS)
    replica.kill()
    # The replica crashed just after it had learned of its removal.
    writer.writ("node", "remove", "2")
    (replica.data_dir / "fenced").write_text("removed")
    for _ in range(3):
        call()
        replica.stop()
    with bucket.serving():
        replica.start().ready()
        eventually(lambda: all(is_signed(*it) for it in made.items()), SECONDS, "the delivery")
    folders = sorted(replica.data_dir.glob("audit-*"))
    assert [folder.name for folder in folders] == ["audit-archive", "audit-node-4", "audit-node-5"]
    *older, _, newest = made.values()
    assert is_signed(folders[0], *older) and is_signed(folders[2], newest)


def request_id(response):
    return response["ResponseMetadata"]["RequestId"]


def is_signed(folder, *requests):
    """Whether the folder's digests are valid, and its files have one record of each request."""
    verify = [sys.executable, ROOT / "examples/audit/verify_trail.py", folder]
    if subprocess.run(verify, capture_output=True, check=False).returncode != 0:
        return False
    text = b"".join(gzip.decompress(path.read_bytes()) for path in folder.glob("**/*.json.gz"))
    return all(text.count(request.encode()) == 1 for request in requests)
