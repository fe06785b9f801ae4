"""`writ export --at` and `writ diff` show an account's past."""

import contextlib
import json
import random

import pytest
from botocore.exceptions import ClientError
from support.archive import Archive, archive_user, archived, destroy
from support.check_clients import make_user, policy
from support.cluster import START_SECONDS, dev_cluster, eventually, metric_at
from support.cuts import cut, heal
from support.history import exported_users, moment
from support.restored import fails, kek_of, succeeds
from support.seeds import join
from support.servers import ACCOUNT

READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
TIMES = 100


def trust(service):
    principal = {"Service": f"{service}.amazonaws.com"}
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": principal}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def change(cluster, number, rng):
    """Makes a random call, which the node may refuse."""
    iam = cluster.iam(number)
    user, group, role, name = (f"{kind}{rng.randrange(3)}" for kind in "ugrp")
    document, arn = policy({"Action": f"s3:Get{rng.randrange(99)}"}), f"arn:aws:iam::{ACCOUNT}:"
    managed = {"PolicyArn": rng.choice([READ_ONLY, f"{arn}policy/{name}"])}
    inline, member = {"PolicyName": name}, {"UserName": user, "GroupName": group}
    calls = [
        lambda: iam.create_user(UserName=user),
        lambda: iam.delete_user(UserName=user),
        lambda: iam.update_user(UserName=user, NewPath=f"/{name}/"),
        lambda: iam.tag_user(UserName=user, Tags=[{"Key": name, "Value": role}]),
        lambda: iam.create_group(GroupName=group),
        lambda: iam.update_group(GroupName=group, NewGroupName=f"g{rng.randrange(3)}"),
        lambda: iam.add_user_to_group(**member),
        lambda: iam.remove_user_from_group(**member),
        lambda: iam.put_group_policy(GroupName=group, PolicyDocument=document, **inline),
        lambda: iam.create_role(RoleName=role, AssumeRolePolicyDocument=trust("ec2")),
        lambda: iam.update_assume_role_policy(RoleName=role, PolicyDocument=trust(name)),
        lambda: iam.delete_role(RoleName=role),
        lambda: iam.create_policy(PolicyDocument=document, **inline),
        lambda: iam.create_policy_version(PolicyDocument=document, SetAsDefault=True, **managed),
        lambda: iam.attach_role_policy(RoleName=role, **managed),
        lambda: iam.detach_role_policy(RoleName=role, **managed),
        lambda: iam.put_user_permissions_boundary(UserName=user, PermissionsBoundary=READ_ONLY),
    ]
    if rng.randrange(30) == 0:
        verb = rng.choice(["disable", "enable"])
        cluster.writ("user", verb, user, "--timeout=1ms", "--endpoint", cluster.grpc(number))
    with contextlib.suppress(ClientError):
        rng.choice(calls)()


def test_the_export_at_each_time_of_a_generated_history_equals_the_one_taken_then(tmp_path):
    archive, rng, taken = tmp_path / "archive", random.Random(96), []
    env = {"WRIT_ARCHIVE_URL": str(archive), "WRIT_BACKUP_EVERY_S": "7", "WRIT_BACKUP_KEEP": "999"}
    (tmp_path / "dev").mkdir()
    with dev_cluster(tmp_path / "dev", env) as cluster:
        eventually(lambda: any(archive.rglob("*.last")), START_SECONDS, "a base backup")
        for step in range(TIMES):
            is_split = step % 20 == 10
            if is_split:
                cut(cluster, 3)
                for number in 1, 3:
                    cluster.iam(number).create_group(GroupName=f"twice{step}")
            for _ in range(24 if is_split else 5):
                change(cluster, rng.randint(1, 3), rng)
            if is_split:
                heal(cluster)
            cluster.wait("--timeout=60s")
            eventually(
                lambda: not any(cluster.metric(n, "writ_names_provisional") for n in (1, 2, 3)),
                START_SECONDS,
                "the names are decided",
            )
            taken.append((cluster.writ("export"), moment()))
        assert len({export.stdout for export, _ in taken}) > TIMES * 0.7
        assert "open conflicts" in taken[-1][0].stderr
        for step, (export, at) in enumerate(taken):
            past = cluster.writ("export", "--at", at, "--endpoint", cluster.grpc(1 + step % 3))
            assert (past.stdout, past.returncode) == (export.stdout, export.returncode), step
        offline = ("--archive", archive, "--kek-file", kek_of(cluster))
    for export, at in taken[::5]:
        past = cluster.writ("export", "--at", at, *offline)
        assert (past.stdout, past.returncode) == (export.stdout, export.returncode), past.stderr


def test_files_compare_with_each_other_with_a_time_and_with_the_present(servers, tmp_path):
    node = Archive(servers).found()
    node.iam().create_user(UserName="ada")
    old, new = tmp_path / "old.json", tmp_path / "new.json"
    old.write_text(node.writ("export"), "utf-16")
    between = moment()
    node.iam().tag_user(UserName="ada", Tags=[{"Key": "a/b", "Value": "two words"}])
    new.write_text(node.writ("export"))
    expected = 'changed user/ada\n  added tag a/b\n    + "two words"\n'
    for sides in [old, new], [old], [between, new], [old, "now"]:
        assert node.writ("diff", *sides) == expected
    assert node.writ("diff", old, between, "--only", "user/ADA") == "no differences\n"
    both = tmp_path / "both.json"
    both.write_text(old.read_text("utf-16") + new.read_text())
    fails(servers.writ("diff", both), "user/ada: the file lists this name twice", 2)
    fails(servers.writ("diff", old, "--only", "typo"), "neither side has", 2)
    fails(servers.writ("diff", old, "--author", "root"), "needs times", 2)
    fails(servers.writ("diff", "2027-01-02T08:35:58"), "needs an offset", 2)
    fails(servers.writ("diff", "now", "1h"), "is before")
    node.writ("undelete", "list", "--since", between)


def test_the_past_needs_the_permission_of_today_and_a_time_that_the_archive_has(servers):
    archive = Archive(servers)
    node = archive.found()
    action = {"Action": "iam:GetAccountAuthorizationDetails"}
    auditor = make_user(node.iam(), "auditor", action)[1].environment()
    permitted = moment()
    other = node.writ("account", "create", "999999999999")
    other = dict(line.split("=", 1) for line in other.splitlines() if "=" in line)
    assert "auditor" in succeeds(servers.writ("export", "--at", permitted, env=auditor))
    assert "auditor" not in succeeds(servers.writ("diff", permitted, env=other))
    node.iam().delete_user_policy(UserName="auditor", PolicyName="own")
    fails(servers.writ("export", "--at", permitted, env=auditor), "not authorized")

    fails(servers.writ("export", "--at", "2020-01-01"), "its oldest base backup is of")
    fails(servers.writ("export", "--at", "2999-01-01"), "in the future")
    replica = join(node, "replica")
    fails(servers.writ("export", "--at=now", "--endpoint", replica.grpc), "writer")
    destroy(node)
    offline = (archive.source, "--kek-file", servers.kek)
    fails(servers.writ("export", *offline), "--account-id: 123456789012, 999999999999")
    done = servers.writ("export", *offline, "--account-id", ACCOUNT)
    assert "auditor" in succeeds(done) and "node 1 has a log up to" in done.stderr


@pytest.mark.expects_alarm("archive")
def test_a_time_in_a_gap_of_the_logs_is_an_error(servers):
    archive = Archive(servers)
    node = archive.found("--snapshot-every-records=10", "--snapshot-log-bytes-max=0")
    archive_user(node, "ada")
    iam, before, names = node.iam(), moment(), {"ada", "cy"}
    archive_user(node, "cy")
    with archive.outage():
        names.add(iam.create_user(UserName="bob")["User"]["UserName"])
        inside, end = moment(), metric_at(node.ops, "writ_log_last") + 20
        while metric_at(node.ops, "writ_log_first") <= end:
            names.add(iam.create_user(UserName=f"user{len(names)}")["User"]["UserName"])
        node.kill()
    archived(node.start().ready())
    fails(servers.writ("export", "--at", inside), "no log has some writes")
    assert exported_users(servers, "--at", "now") == names
    assert "ada" not in succeeds(done := servers.writ("diff", before))
    assert "created user/bob\n" in done.stdout and "some authors are unknown" in done.stderr
