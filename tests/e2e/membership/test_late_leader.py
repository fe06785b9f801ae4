"""A node can join a cluster whose first members are gone."""

from support.cluster import START_SECONDS, eventually, metric_at


def join(node, member, role):
    token = member.writ("token", "create", "--role", role).strip()
    return node.start("--role", role, "--join", member.grpc, "--join-token", token).ready()


def test_new_node_follows_a_leader_that_the_start_of_the_raft_log_does_not_name(servers):
    first = servers.writer("--init").start().ready().create_account()
    iam = first.iam()
    # Each alias is a Raft entry. The new node receives them in several batches.
    for number in range(200):
        iam.create_account_alias(AccountAlias=f"alias{number}")
    second = join(servers.writer(), first, "writer")
    eventually(lambda: metric_at(second.ops, "writ_raft_voters") == 2, START_SECONDS, "two voters")
    second.writ("node", "remove", "1")
    eventually(lambda: second.status()["leader"] == 2, START_SECONDS, "the new leader")
    first.kill()
    replica = join(servers.add(), second, "replica")
    assert replica.iam().list_account_aliases()["AccountAliases"] == ["alias199"]
