"""Races that change no call's authorization cost nothing, and a copied value keeps its doubt."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from botocore.exceptions import ClientError
from support.check_clients import make_user, policy
from support.cluster import WRITERS, Credentials, eventually
from support.operations import over_http
from support.relays import Relays, relayed_cluster
from support.restored import succeeds
from support.sign_in import ADMINISTRATOR

MEMBERS = ["210987654321", "310987654321"]
READ_ONLY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
READS = {"PolicyDocument": policy({"Action": "s3:GetObject"})}


@pytest.fixture(scope="module")
def relays():
    return Relays()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, relays):
    with relayed_cluster(tmp_path_factory.mktemp("writ"), relays) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def roots(cluster):
    created = [succeeds(cluster.writ("account", "create", it, "-o", "json")) for it in MEMBERS]
    cluster.wait()
    return [
        Credentials(it["access_key_id"], it["secret_access_key"]) for it in map(json.loads, created)
    ]


@pytest.fixture(scope="module")
def healed(cluster, relays, roots):
    """One partition, with the work of several administrators at node 2."""
    iam, organization = cluster.iam(1), cluster.organizations(1)
    ops, ada = administrator(iam, "ops"), administrator(iam, "ada")
    old = [make_user(iam, f"service{n}", {"Action": "iam:GetUser"})[1] for n in range(10)]
    scp = create_scp(organization, "unattached")
    cluster.wait()

    relays.cut = True
    iam.attach_group_policy(GroupName="ops", PolicyArn=READ_ONLY)
    iam.tag_user(UserName="ops", Tags=[{"Key": "team", "Value": "a"}])
    iam.tag_user(UserName="ada", Tags=[{"Key": "team", "Value": "a"}])
    organization.update_policy(PolicyId=scp, Content=denial("s3:PutObject"))
    keys = work(cluster, client(cluster, 2, ops), old)
    at_two = client(cluster, 2, ada)
    own = at_two.create_policy(PolicyName="All", PolicyDocument=policy({"Action": "*"}))
    at_two.attach_group_policy(GroupName="ada", PolicyArn=own["Policy"]["Arn"])
    at_two.detach_group_policy(GroupName="ada", PolicyArn=ADMINISTRATOR)
    root = client(cluster, 2, roots[0])
    new_root = Credentials.of(root.create_access_key()["AccessKey"])
    client(cluster, 2, new_root).delete_access_key(AccessKeyId=roots[0].access_key_id)

    clients, done = [client(cluster, 2, key) for key in keys], threading.Event()

    def use():
        refusals, is_last = 0, False
        while not is_last:
            is_last = done.is_set()
            refusals += sum(not accepts(one.get_user) for one in clients)
        return refusals

    with ThreadPoolExecutor() as pool:
        using, relays.cut = pool.submit(use), False
        try:
            cluster.wait("--timeout", "60s")
        finally:
            done.set()
    return SimpleNamespace(keys=keys, old=old, ada=ada, root=new_root, refusals=using.result())


def test_new_keys_work_throughout_the_heal(cluster, healed):
    assert healed.refusals == 0
    assert all(accepts(client(cluster, 1, key).get_user) for key in healed.keys)
    assert not any(accepts(client(cluster, 1, key).get_user) for key in healed.old)
    assert conflicts(cluster) == []


def test_administrators_who_replaced_their_policy_are_not_locked_out(cluster, healed):
    assert conflicts(cluster, healed.ada) == []


def test_a_root_users_rotation_outlasts_the_edit_of_an_unattached_scp(cluster, healed, roots):
    assert accepts(client(cluster, 1, healed.root).list_users)
    assert not accepts(client(cluster, 1, roots[0]).list_users)


def test_the_expiry_of_an_unrelated_grant_doubts_no_call(cluster, relays):
    iam, key = cluster.iam(1), administrator(cluster.iam(1), "job")
    for seconds in 2, 3, 4:
        iam.create_group(GroupName=f"unrelated{seconds}")
    cluster.wait()
    for seconds in 2, 3, 4:
        subject = ("--user", "job", "--group", f"unrelated{seconds}")
        succeeds(cluster.writ("grant", *subject, "--for", f"{seconds}s"))

    def outlast():
        listing = "grant", "list", "-o", "json"
        eventually(lambda: json.loads(succeeds(cluster.writ(*listing)))["grants"] == [], 60)

    before = conflicts(cluster)
    # One of the two nodes is a follower.
    while_creating(relays, [client(cluster, number, key) for number in (2, 3)], "granted", outlast)
    assert conflicts(cluster) == before


def test_tags_on_a_jobs_role_and_edits_of_an_scp_doubt_no_call(cluster, relays, roots):
    root, organization = client(cluster, 1, roots[1]), cluster.organizations(1)
    scp = create_scp(organization, "attached")
    organization.attach_policy(PolicyId=scp, TargetId=MEMBERS[1])
    session = role_session(cluster, root, MEMBERS[1], "job")

    def edit():
        for turn in range(5):
            root.tag_role(RoleName="job", Tags=[{"Key": "run", "Value": str(turn)}])
            organization.update_policy(PolicyId=scp, Content=denial(f"s3:Put{turn}"))
            cluster.wait()

    while_creating(relays, [client(cluster, 2, session)], "tagged", edit)
    assert conflicts(cluster, roots[1]) == []


def test_a_role_attaches_policies_to_itself_at_every_writer(cluster, relays):
    iam = cluster.iam(1)
    arns = [iam.create_policy(PolicyName=f"more{n}", **READS)["Policy"]["Arn"] for n in range(6)]
    session = role_session(cluster, iam, cluster.account_id, "self")
    clients = [client(cluster, 1 + turn % WRITERS, session) for turn in range(6)]
    before, relays.delay = conflicts(cluster), 0.08
    for one, arn in zip(clients, arns, strict=True):
        one.attach_role_policy(RoleName="self", PolicyArn=arn)
    relays.delay = 0
    assert conflicts(cluster) == before


def test_a_call_that_copies_a_doubted_grant_keeps_the_denies_and_gives_nothing(cluster, relays):
    iam = cluster.iam(1)
    eve = make_user(iam, "eve", {"Action": "iam:*"})[1]
    bob = client(cluster, 2, make_user(iam, "bob", {"Action": "iam:GetUser"})[1])
    for group, effect, action in ("frozen", "Deny", "iam:Get*"), ("listers", "Allow", "iam:List*"):
        iam.create_group(GroupName=group)
        document = policy({"Effect": effect, "Action": action})
        iam.put_group_policy(GroupName=group, PolicyName="own", PolicyDocument=document)
    cluster.wait()

    def call(number, name, fields, key=cluster.administrator):
        status, reply = over_http(cluster.endpoint(number), name, key, fields)
        assert status == 200, reply

    def grant(group, seconds):
        return {"subject": {"user": "bob", "member_of": group}, "duration_seconds": seconds}

    relays.cut = True
    call(1, "DisableUser", {"user": "eve"})
    call(2, "CreateGrant", grant("listers", 3600), eve)
    call(2, "ExtendGrant", grant("listers", 7200))
    call(2, "CreateGrant", grant("frozen", 8), eve)
    ends = time.monotonic() + 8
    cluster.iam(2).add_user_to_group(GroupName="frozen", UserName="bob")
    relays.cut = False
    cluster.wait("--timeout", "60s")
    assert not accepts(bob.list_users)

    # The leader removes grants in the order of their ends, so it has passed the doubted one.
    iam.create_group(GroupName="later")
    call(1, "CreateGrant", grant("later", max(1, round(ends - time.monotonic()) + 1)))
    cluster.wait()
    eventually(lambda: "later" not in succeeds(cluster.writ("grant", "list")), 60)
    cluster.wait()
    assert not accepts(bob.get_user)


def administrator(iam, name):
    """Returns the key of a user whose group of the same name may do everything."""
    key = make_user(iam, name)[1]
    iam.create_group(GroupName=name)
    iam.attach_group_policy(GroupName=name, PolicyArn=ADMINISTRATOR)
    iam.add_user_to_group(GroupName=name, UserName=name)
    return key


def work(cluster, iam, old_keys):
    """Makes 100 calls, and returns the 20 new keys."""
    keys = []
    for n, old in enumerate(old_keys):
        keys.append(make_user(iam, f"user{n}", {"Action": "iam:GetUser"})[1])
        iam.create_role(RoleName=f"role{n}", AssumeRolePolicyDocument=trust(cluster.account_id))
        arn = iam.create_policy(PolicyName=f"policy{n}", **READS)["Policy"]["Arn"]
        iam.attach_role_policy(RoleName=f"role{n}", PolicyArn=arn)
        iam.put_role_policy(RoleName=f"role{n}", PolicyName="own", **READS)
        keys.append(Credentials.of(iam.create_access_key(UserName=f"service{n}")["AccessKey"]))
        which = {"UserName": f"service{n}", "AccessKeyId": old.access_key_id}
        iam.update_access_key(**which, Status="Inactive")
        iam.delete_access_key(**which)
    return keys


def while_creating(relays, clients, prefix, action):
    """Runs an action while the clients create 25 users a second, with 80 ms between the nodes."""
    relays.delay, done = 0.08, threading.Event()

    def create():
        count = 0
        while not done.wait(0.04):
            clients[count % len(clients)].create_user(UserName=f"{prefix}{count}")
            count += 1
        return count

    with ThreadPoolExecutor() as pool:
        creating = pool.submit(create)
        try:
            action()
        finally:
            done.set()
    relays.delay = 0
    assert creating.result() >= 5


def role_session(cluster, iam, account, name):
    role = iam.create_role(RoleName=name, AssumeRolePolicyDocument=trust(account))["Role"]["Arn"]
    iam.put_role_policy(RoleName=name, PolicyName="all", PolicyDocument=policy({"Action": "*"}))
    key = make_user(iam, f"starts-{name}", {"Action": "sts:*"})[1]
    sts = cluster.sts(1, key.access_key_id, key.secret_access_key)
    made = sts.assume_role(RoleArn=role, RoleSessionName=name)["Credentials"]
    cluster.wait()
    return Credentials(made["AccessKeyId"], made["SecretAccessKey"], made["SessionToken"])


def trust(account):
    statement = {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": account}}
    return json.dumps({"Version": "2012-10-17", "Statement": statement})


def denial(action):
    return policy({"Effect": "Deny", "Action": action})


def create_scp(organization, name):
    about = {"Name": name, "Description": "", "Type": "SERVICE_CONTROL_POLICY"}
    created = organization.create_policy(Content=denial("s3:DeleteBucket"), **about)
    return created["Policy"]["PolicySummary"]["Id"]


def client(cluster, number, key):
    return cluster.iam(number, key.access_key_id, key.secret_access_key, key.session_token)


def accepts(call):
    try:
        return bool(call())
    except ClientError:
        return False


def conflicts(cluster, key=None):
    cluster.wait()
    env = key.environment() if key else None
    done = cluster.writ("conflicts", "list", "-o", "json", env=env)
    return json.loads(succeeds(done))["conflicts"]
