"""Times and exports for the tests of an account's past."""

import datetime
import json
import time
from pathlib import Path

from support.clients import Json
from support.restored import succeeds
from support.servers import Servers


def moment() -> str:
    """Returns a time that is later than every earlier write, and earlier than every later one."""

    def next_millisecond() -> int:
        started = time.time_ns() // 10**6
        while (now := time.time_ns() // 10**6) == started:
            pass
        return now

    at = datetime.datetime.fromtimestamp(next_millisecond() / 1000, datetime.UTC)
    next_millisecond()
    zone = datetime.timezone(datetime.timedelta(hours=2))
    return at.astimezone(zone).isoformat(timespec="microseconds")


def exported_users(servers: Servers, *flags: str | Path) -> set[str]:
    export: Json = json.loads(succeeds(servers.writ("export", *flags)))
    return {user["UserName"] for user in export["UserDetailList"]}
