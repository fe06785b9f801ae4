"""Clients that write during faults and remember each acknowledged write."""

import threading
import time

from botocore.exceptions import BotoCoreError, ClientError

from support.clients import AwsClient
from support.cluster import Cluster, eventually

USERS_PER_CLIENT = 40
GROUPS_PER_CLIENT = 10
TAG = "last"
POLICY = "arn:aws:iam::aws:policy/ReadOnlyAccess"
# Between two kills, so that each hits nodes that are at work.
WRITES_BETWEEN_KILLS = 20
PROGRESS_SECONDS = 60


class Client(threading.Thread):
    """Writes at one node until stopped, and remembers what was acknowledged.

    It alone writes the names that it uses. A call that failed may have taken effect or not.
    """

    def __init__(self, cluster: Cluster, number: int, prefix: str = "client") -> None:
        super().__init__(name=f"{prefix}-{number}", daemon=True)
        self.iam = cluster.iam(number)
        self.stopped = threading.Event()
        self.acknowledged = 0
        self.refused: list[str] = []
        self.users: list[str] = []
        self.groups: list[str] = []
        self.members: set[tuple[str, str]] = set()
        self.attached: set[str] = set()
        # The last value that was acknowledged, and the last that was tried, of each user's tag.
        self.tags: dict[str, list[int]] = {}

    def run(self) -> None:
        step = 0
        while not self.stopped.is_set():
            step += 1
            try:
                self.write(step)
                self.acknowledged += 1
            except ClientError as error:
                # The node may be starting or stopping. Everything else is a broken promise.
                if error.response["ResponseMetadata"]["HTTPStatusCode"] != 503:
                    self.refused.append(str(error))
                time.sleep(0.02)
            except BotoCoreError:
                time.sleep(0.02)

    def write(self, step: int) -> None:
        """One call, acknowledged if it returns."""
        name = f"{self.name}-{step}"
        if len(self.users) < USERS_PER_CLIENT and step % 3 == 0:
            self.iam.create_user(UserName=name)
            self.users.append(name)
        elif len(self.groups) < GROUPS_PER_CLIENT and step % 10 == 0:
            self.iam.create_group(GroupName=name)
            self.groups.append(name)
        elif not self.users:
            return
        elif step % 7 == 0:
            user = self.users[step % len(self.users)]
            self.iam.attach_user_policy(UserName=user, PolicyArn=POLICY)
            self.attached.add(user)
        elif self.groups and step % 11 == 0:
            user, group = self.users[step % len(self.users)], self.groups[0]
            self.iam.add_user_to_group(UserName=user, GroupName=group)
            self.members.add((user, group))
        else:
            user = self.users[step % len(self.users)]
            seen = self.tags.setdefault(user, [0, 0])
            seen[1] = step
            self.iam.tag_user(UserName=user, Tags=[{"Key": TAG, "Value": str(step)}])
            seen[0] = step


def wait_for_writes(clients: list[Client], what: str) -> None:
    """Waits until each of the clients has had some more writes acknowledged."""
    goals = [(client, client.acknowledged + WRITES_BETWEEN_KILLS) for client in clients]
    eventually(
        lambda: all(client.acknowledged >= goal for client, goal in goals), PROGRESS_SECONDS, what
    )


def check(iam: AwsClient, client: Client, where: str) -> None:
    """Everything that the client was promised is there."""
    users = names(iam, "list_users", "Users", "UserName")
    assert set(client.users) <= users, where
    assert set(client.groups) <= names(iam, "list_groups", "Groups", "GroupName"), where
    for user in client.attached:
        attached = iam.list_attached_user_policies(UserName=user)["AttachedPolicies"]
        assert [policy["PolicyArn"] for policy in attached] == [POLICY], (where, user)
    for group in {group for _, group in client.members}:
        members = {user["UserName"] for user in iam.get_group(GroupName=group)["Users"]}
        assert {user for user, of in client.members if of == group} <= members, (where, group)
    for user, (acknowledged, tried) in client.tags.items():
        tags = {tag["Key"]: int(tag["Value"]) for tag in iam.list_user_tags(UserName=user)["Tags"]}
        assert acknowledged <= tags.get(TAG, 0) <= tried, (where, user)


def names(iam: AwsClient, operation: str, field: str, name: str) -> set[str]:
    pages = iam.get_paginator(operation).paginate()
    return {item[name] for page in pages for item in page[field]}
