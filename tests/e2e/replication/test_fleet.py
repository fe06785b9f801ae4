"""A read replica learns the progress of other replicas when a wait or a status call needs it."""

from support.cluster import START_SECONDS, eventually, token_of


def test_a_replica_waits_for_and_reports_on_another_replica(servers):
    writer = servers.writer("--init").start().ready().create_account()

    def join():
        token = writer.writ("token", "create", "--role", "replica").strip()
        replica = servers.add("--role", "replica", "--join", writer.grpc)
        return replica.start(env={"WRIT_JOIN_TOKEN": token}).ready()

    asked, other = join(), join()
    asked.writ("wait", "--token", token_of(writer.iam().create_user(UserName="ada")))

    writer.iam("~all/").create_user(UserName="bob")
    eventually(
        lambda: [node["lag"] for node in asked.status()["nodes"]] == [0, 0, 0],
        START_SECONDS,
        "the replica sees no lag",
    )

    other.kill()
    token = token_of(writer.iam().create_user(UserName="eve"))
    done = servers.writ("wait", "--endpoint", asked.grpc, "--token", token, "--timeout", "1s")
    assert done.returncode == 3 and "node 3: " in done.stdout
