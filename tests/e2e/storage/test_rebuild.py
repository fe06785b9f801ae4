"""`writ backup rebuild`: the survivors continue after a majority of writers is lost."""

import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from botocore.exceptions import ClientError
from support.cluster import START_SECONDS, Credentials, eventually
from support.restored import Restored, fails, succeeds, users


def test_the_survivors_continue_and_the_lost_majority_is_refused(own_cluster, tmp_path):
    old = own_cluster
    survivors = [old.node(number).data_dir for number in (3, 4)]
    old.iam(1, prefix="~all").create_user(UserName="everywhere")
    # The replica gets a write and a Raft entry that the surviving writer lacks.
    old.kill(3)
    old.iam(1).create_user(UserName="only-at-the-replica")
    old.iam(1).create_account_alias(AccountAlias="only-at-the-replica")
    replica = old.iam(4)
    eventually(
        lambda: len(users(replica)) == 2 and replica.list_account_aliases()["AccountAliases"],
        START_SECONDS,
    )
    done = old.writ("backup", "create", tmp_path / "degraded.backup")
    assert succeeds(done) and "only unreachable writers have (node 3" in done.stderr
    for number in (1, 2, 4):
        old.kill(number)
    old.restart(3)
    old.iam(3).create_user(UserName="only-at-the-writer")
    expected = {"everywhere", "only-at-the-replica", "only-at-the-writer"}

    with Restored(old, tmp_path / "new") as new:
        rebuild = ("backup", "rebuild", *new.target)
        fails(new.writ(*rebuild, *survivors), "in use")
        old.kill(3)
        fails(new.writ(*rebuild, *survivors, survivors[0]), "listed twice")
        fails(new.writ(*rebuild, new.directory), "not a node's data directory")
        (tmp_path / "other-kek").write_text("ab" * 32)
        fails(new.writ(*rebuild[:-1], tmp_path / "other-kek", *survivors), "wrong key")
        assert not list(new.directory.iterdir())
        # The target is a fresh volume.
        (new.first / "lost+found").mkdir(parents=True)
        done = new.writ(*rebuild, *survivors)
        assert succeeds(done) and "node 2 is not included" in done.stderr
        mixed = (survivors[0], new.first, "--data-dir", tmp_path / "mixed", "--kek-file", new.kek)
        fails(new.writ("backup", "rebuild", *mixed), "different cluster")

        # The lost writers will dial this address.
        new.start(grpc=old.grpc(3))
        new.join_writer()
        new.join_writer()
        assert users(new.iam(3)) == expected
        assert new.iam(3).list_account_aliases()["AccountAliases"] == ["only-at-the-replica"]

        old.restart_together(1, 2)
        old.iam(1, prefix="~quorum").create_user(UserName="from-the-lost")
        eventually(lambda: old.status(1)["leader"], START_SECONDS, "a leader of the old majority")
        old.iam(1).create_account_alias(AccountAlias="from-the-lost")
        new.iam(2, prefix="~quorum").create_user(UserName="after")
        assert "from before the restore" in new.writ("wait", "--timeout=100ms").stdout
        new.assert_healthy()
        for number in new.numbers():
            assert users(new.iam(number)) == expected | {"after"}
        assert new.iam(1).list_account_aliases()["AccountAliases"] == ["only-at-the-replica"]
        assert "after" not in users(old.iam(1))
        assert not old.status(1)["nodes"][2]["connected"]
        old.kill(1)
        assert "from-the-lost" in succeeds(new.writ("recover", old.node(1).data_dir))


def test_races_between_survivors_widen_no_access_after_rebuild_or_restore(own_cluster, tmp_path):
    old, everywhere = own_cluster, own_cluster.iam(1, prefix="~all")
    key = user_with_key(everywhere, "revoked")
    everywhere.put_user_policy(UserName="revoked", **policy("Allow", "iam:*"))
    everywhere.create_user(UserName="friend")
    everywhere.put_user_policy(UserName="friend", **policy("Allow", "s3:*"))
    everywhere.put_user_policy(UserName="friend", **policy("Deny", "s3:Delete*"))

    # Node 3 is alone. It uses a name first, and a key that the majority then deactivates.
    for number in (1, 2, 4):
        old.kill(number)
    loser = user_with_key(old.iam(3), "twin")
    old.iam(3, *key).delete_user_policy(UserName="friend", PolicyName="Deny")
    with ThreadPoolExecutor() as pool:
        strict = pool.submit(old.writ, "backup", "create", tmp_path / "strict")
        stale = old.writ("backup", "create", tmp_path / "stale", "--allow-stale")
    fails(strict.result(), "quorum", code=7)
    assert succeeds(stale) and "warning" in stale.stderr and not list(tmp_path.glob("strict*"))
    old.kill(3)
    old.restart_together(1, 2)
    winner = user_with_key(old.iam(1), "twin")
    old.iam(1).update_access_key(UserName="revoked", AccessKeyId=key[0], Status="Inactive")
    eventually(lambda: old.metric(1, "writ_names_provisional") == 0, START_SECONDS, "confirmation")
    old.kill(1)
    old.kill(2)

    def check(cluster) -> str:
        cluster.start()
        cluster.assert_healthy()
        friend = f"arn:aws:iam::{old.account_id}:user/friend"
        ask = ("check", "--principal", friend, "--resource", "arn:aws:s3:::b/k", "--action")
        succeeds(cluster.writ(*ask, "s3:GetObject"))
        assert cluster.writ(*ask, "s3:DeleteObject").returncode == 4
        cluster.sts(1, *winner).get_caller_identity()
        for refused in (loser, key):
            with pytest.raises(ClientError):
                cluster.sts(1, *refused).get_caller_identity()
        listed = json.loads(succeeds(cluster.writ("conflicts", "list", "-o", "json")))
        return json.dumps(listed["conflicts"])

    with Restored(old, tmp_path / "rebuilt") as new:
        survivors = (old.node(3).data_dir, old.node(1).data_dir)
        succeeds(new.writ("backup", "rebuild", *survivors, *new.target))
        conflicts = check(new)
        assert "doubted" in conflicts and "twin" in conflicts
        succeeds(new.writ("backup", "create", tmp_path / "conflicts"))
    with Restored(old, tmp_path / "restored") as new:
        succeeds(new.writ("backup", "restore", tmp_path / "conflicts", *new.target))
        assert check(new) == conflicts


def test_a_removed_node_is_no_survivor(own_cluster, tmp_path):
    old = own_cluster
    old.kill(4)
    succeeds(old.writ("node", "remove", "4"))
    old.kill(1)
    with Restored(old, tmp_path / "new") as new:
        survivors = (old.node(4).data_dir, old.node(1).data_dir)
        fails(new.writ("backup", "rebuild", *survivors, *new.target), "node 4 was removed")
        assert not list(new.directory.iterdir())


def user_with_key(iam, name) -> tuple[str, str]:
    iam.create_user(UserName=name)
    key = Credentials.of(iam.create_access_key(UserName=name)["AccessKey"])
    return key.access_key_id, key.secret_access_key


def policy(effect, action) -> dict:
    statement = {"Effect": effect, "Action": action, "Resource": "*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": statement})
    return {"PolicyName": effect, "PolicyDocument": document}
