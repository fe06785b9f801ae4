"""Backups on a volume that has neither hard links nor `RENAME_NOREPLACE`."""

import os
import subprocess

from support import programs
from support.cluster import binary, eventually, metric_at


def test_backups_need_no_hard_links(servers, tmp_path):
    programs.from_system("strace", "strace")
    # These calls fail in the same way on a mounted object store.
    limited = [
        "strace", "-Df", "--seccomp-bpf", "-o", os.devnull, "--trace=linkat,renameat2",
        "--inject=linkat:error=EPERM", "--inject=renameat2:error=EINVAL",
    ]  # fmt: skip
    volume = tmp_path / "volume"
    node = servers.writer("--init", "--backup-dir", volume)
    node.start(wrapper=limited).ready().create_account()
    eventually(lambda: metric_at(node.ops, "writ_backup_last_success_timestamp_seconds"), 20)
    create = [*limited, binary(), "backup", "create", volume / "one.backup"]
    for code in (0, 1):
        assert subprocess.run(create, env=os.environ | servers.env, check=False).returncode == code
    assert [path.suffix for path in volume.iterdir()] == [".backup"] * 2
    assert all(servers.writ("backup", "verify", it).returncode == 0 for it in volume.iterdir())
