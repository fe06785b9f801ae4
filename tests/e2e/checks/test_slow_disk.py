"""Checks at a node whose disk has not yet synced a write."""

import contextlib
import subprocess
from concurrent.futures import ThreadPoolExecutor

from support import programs
from support.check_clients import Http, make_api_key, make_user, policy
from support.cluster import COMMAND_SECONDS, eventually, metric_at, token_of


@contextlib.contextmanager
def stalled_disk(node):
    """Holds every sync of the store's journal."""
    programs.from_system("strace", "strace")
    [journal] = node.data_dir.rglob("JOURNAL")
    command = ["strace", "-f", "-p", str(node.process.pid), "-P", journal, "--trace=fdatasync"]
    tracer = subprocess.Popen(
        [*command, "--inject=fdatasync:delay_enter=600s"], stderr=subprocess.PIPE, text=True
    )
    try:
        assert "attached" in tracer.stderr.readline()
        yield
    finally:
        tracer.kill()
        tracer.communicate()


def test_a_check_waits_only_for_a_write_that_can_change_its_answer(servers):
    node = servers.writer("--init").start().ready().create_account()
    iam, grant = node.iam(), {"PolicyName": "new", "PolicyDocument": policy({"Action": "shop:*"})}
    ada, _ = make_user(iam, "ada", {"Action": "shop:*"})
    bob, _ = make_user(iam, "bob")
    http = Http(f"http://{node.aws}", make_api_key(iam, "service")[0])
    assert [http.check(ada)["allowed"], http.check(bob)["allowed"]] == [True, False]
    with ThreadPoolExecutor() as pool:
        with stalled_disk(node):
            written = pool.submit(iam.put_user_policy, UserName="bob", **grant)
            eventually(lambda: metric_at(node.ops, "writ_answers_held") > 0, COMMAND_SECONDS)
            affected = pool.submit(http.check, bob)
            unrelated = [http.check(ada) for _ in range(20)]
            assert all(reply["allowed"] for reply in unrelated)
            assert not written.done() and not affected.done()
        assert affected.result()["allowed"]
        assert token_of(written.result()) not in {one["consistency_token"] for one in unrelated}


def test_a_held_answer_ends_with_the_lease(servers):
    writer = servers.writer("--init").start().ready().create_account()
    token = writer.writ("token", "create", "--role", "replica").strip()
    replica = servers.add("--role", "replica", "--join", writer.grpc, "--checks-lease-ms", "3000")
    replica.start(env={"WRIT_JOIN_TOKEN": token}).ready()
    bob, _ = make_user(writer.iam(), "bob")
    http = Http(f"http://{replica.aws}", make_api_key(writer.iam("~all/"), "service")[0])
    check = {"principal": bob, "action": "shop:Read", "resource": "*"}
    with stalled_disk(replica):
        granted = writer.iam().put_user_policy(
            UserName="bob", PolicyName="new", PolicyDocument=policy({"Action": "shop:*"})
        )
        writer.writ("wait", "--token", token_of(granted), "--stage", "received")
        status, reply = http.post("/v1/check", check)
    assert status == 503 and "no serving lease" in reply["error"]["message"]
