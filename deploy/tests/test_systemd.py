"""Installs the Debian package on three machines that boot systemd. The tests run in order."""

import os
import time
from pathlib import Path

import pytest
from load import Load
from support import (
    DEPLOY,
    LOGS,
    blocks,
    daemon,
    eventually,
    healthy,
    ids,
    profile,
    run_tour,
    sh,
    use_key,
)


class Machine:
    """A Debian container on the sandbox's bridge, with the packages in /mnt."""

    def __init__(self, sandbox: Path, number: int):
        self.name = name = f"writ-{number}"
        self.root = sandbox / name
        layers = f"lowerdir={os.environ['DEBIAN_ROOT']},upperdir={name}.upper,workdir={name}.work"
        sh(f"""
            cd {sandbox}
            mkdir {name} {name}.upper {name}.work /sys/fs/cgroup/systemd/{name}
            mount -t overlay -o {layers} overlay {name}
            echo {name} > {name}/etc/hostname
            cp /etc/hosts /etc/resolv.conf {name}/etc
            systemctl --root {name} mask timers.target
            ip netns add {name}
            ip link add {name} type veth peer name eth0 netns {name}
            ip link set {name} master machines up
            ip -n {name} address add 10.74.0.{number}/24 dev eth0
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
        """)
        self.boot()

    def boot(self) -> None:
        # Each systemd manages the cgroup that it starts in, so each needs a different one.
        Path(f"/sys/fs/cgroup/systemd/{self.name}/cgroup.procs").write_text(str(os.getpid()))
        self.process = daemon(
            f"{self.name}-console",
            f"systemd-nspawn --boot --directory {self.root} --register=no --keep-unit "
            f"--network-namespace-path /run/netns/{self.name} --bind-ro {Path.home()}/debs:/mnt",
        )
        Path("/sys/fs/cgroup/systemd/cgroup.procs").write_text(str(os.getpid()))
        eventually(lambda: self.sh("systemctl is-active basic.target"))

    def sh(self, script: str) -> str:
        init = sh(f"pgrep --parent {self.process.pid} --exact systemd")
        enter = f"nsenter --target {init} --all env -i -C /srv HOME=/srv PATH=/usr/sbin:/usr/bin"
        return sh(script, prefix=tuple(enter.split()))

    def unit(self, name: str) -> str:
        return self.sh(f"systemctl show writ --value --property {name}")


@pytest.fixture(scope="module")
def machines(sandbox, figures):
    package = Path(sh(f"{DEPLOY}/systemd/build-deb {sandbox}/bin/writ debs/first"))
    figures["package size"] = f"{package.stat().st_size / 1e6:.1f} MB"
    sh(f"""
        DEB_REVISION=2 {DEPLOY}/systemd/build-deb {sandbox}/bin/writ debs/next
        ip link add machines address 02:00:00:00:00:01 up type bridge
        ip address add 10.74.0.254/24 dev machines
        for number in 1 2 3; do echo 10.74.0.$number writ-$number >> /etc/hosts; done
    """)
    machines = [Machine(sandbox, number) for number in (1, 2, 3)]
    yield machines
    for machine in machines:
        (LOGS / f"{machine.name}.log").write_text(machine.sh("journalctl -u writ"))


@pytest.fixture
def single(machines):
    """A machine that runs a new node with the shipped settings."""
    machine = machines[0]
    machine.sh("""
        for file in /etc/writ/{kek,bootstrap-secret}; do writ secret $file; chown writ $file; done
        systemctl start writ
    """)
    eventually(lambda: machine.sh("writ health"))
    yield machine
    machine.sh("""
        systemctl stop writ
        systemctl reset-failed
        rm -rf /var/lib/writ /etc/default/writ /etc/writ/{kek,bootstrap-secret}
    """)


def test_the_package_installs_its_files_and_starts_nothing(machines):
    for machine in machines:
        machine.sh("dpkg --install /mnt/first/*.deb")
        assert machine.unit("ActiveState") == "inactive"
    # systemd-analyze prints unknown keys but still exits with 0.
    assert machines[0].sh("systemd-analyze verify --man=no writ.service 2>&1") == ""
    machines[0].sh("""
        zgrep '^.TH' /usr/share/man/man1/writ.1.gz
        . /usr/share/bash-completion/completions/writ
        complete -p writ
        test -s /usr/share/zsh/vendor-completions/_writ
        test -s /usr/share/fish/vendor_completions.d/writ.fish
    """)


def test_the_shipped_settings_run_a_single_node(single):
    single.sh("systemctl stop writ")
    assert single.unit("Result") == "success"


@pytest.mark.parametrize(
    ("fault", "status"),
    [
        ("echo WRIT_QUOTAS=Unknown=1 > /etc/default/writ", "2"),
        ("echo it was removed > /var/lib/writ/data/fenced", "8"),
    ],
    ids=["settings", "fenced"],
)
def test_a_node_that_cannot_start_stays_failed(single, fault, status):
    single.sh(f"{fault}; systemctl restart writ || true")
    assert (single.unit("ActiveState"), single.unit("ExecMainStatus")) == ("failed", status)


def test_a_node_restarts_until_its_key_is_back(single):
    single.sh("mv /etc/writ/kek kek; systemctl restart writ || true")
    assert (single.unit("ActiveState"), single.unit("ExecMainStatus")) == ("activating", "1")
    single.sh("mv kek /etc/writ/kek")
    eventually(lambda: single.sh("writ health"))


def test_a_node_does_not_start_without_the_mount_of_its_archive(single):
    single.sh("""
        systemctl stop writ
        echo /missing.img /var/backups/writ ext4 nofail > /etc/fstab
        systemctl daemon-reload
    """)
    try:
        with pytest.raises(AssertionError, match=r"dependency job for writ\.service failed"):
            single.sh("systemctl start writ")
    finally:
        single.sh(": > /etc/fstab; systemctl daemon-reload; systemctl reset-failed")


def test_a_reload_keeps_the_process_and_a_stop_drains(single):
    pid = single.unit("MainPID")
    single.sh("systemctl reload writ")
    eventually(lambda: single.sh("journalctl -u writ -t writ | grep -i reload"))
    assert single.unit("MainPID") == pid
    started = time.monotonic()
    single.sh("systemctl stop writ")
    assert time.monotonic() - started >= 5
    assert single.unit("Result") == "success"


def test_three_machines_form_a_cluster_as_the_readme_says(machines):
    secrets, start, account = blocks(DEPLOY / "systemd/README.md", "Start a cluster")
    first, *others = machines
    first.sh(secrets)
    first.sh(start)
    eventually(lambda: first.sh(": < /dev/tcp/127.0.0.1/7402"))
    assert first.unit("ActiveState") == "activating"
    for machine in others:
        sh(f"cp {first.root}/etc/writ/{{kek,bootstrap-secret}} {machine.root}/etc/writ")
        machine.sh(start)
    first.sh(account)
    use_key(first.sh("cat root.env"))
    sh(f"cp -r {first.root}/srv/{{.config,ca.pem}} .")
    os.environ["AWS_CA_BUNDLE"] = str(Path.home() / "ca.pem")
    healthy(writers=3, replicas=0)
    assert profile() == "production"
    for machine in machines:
        assert (machine.unit("ActiveState"), machine.unit("NRestarts")) == ("active", "0")


def test_the_readme_tour_works(machines):
    run_tour([f"{machine.name}:7400" for machine in machines], "https")


def test_the_node_is_confined(machines, figures):
    first = machines[0]
    pid = first.unit("MainPID")
    assert first.sh(f"stat -c %U /proc/{pid}") == "writ"
    status = set(first.sh(f"cat /proc/{pid}/status").splitlines())
    assert {"NoNewPrivs:\t1", "Seccomp:\t2", f"CapBnd:\t{0:016}"} <= status
    assert first.sh(f"findmnt --task {pid} -no OPTIONS /").startswith("ro,")
    report = first.sh("systemd-analyze security --threshold=20 writ.service")
    figures["systemd exposure level"] = report.rsplit("writ.service: ")[-1].split()[0]


def test_the_agent_enrols_and_restarts_without_its_token(machines):
    trust = (
        '{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"Service":"ec2.amazonaws.com"}}'
    )
    token = sh(f"""
        iam() {{ aws --endpoint-url https://writ-1:7400/~all/ iam "$@" >/dev/null; }}
        iam create-role --role-name web --assume-role-policy-document '{{"Statement":[{trust}]}}'
        iam create-instance-profile --instance-profile-name web
        iam add-role-to-instance-profile --instance-profile-name web --role-name web
        writ instance register web-1 --instance-profile web
    """)
    last = machines[-1]
    assert last.sh("systemd-analyze verify --man=no writ-agent.service 2>&1") == ""
    last.sh("""
        echo WRIT_AGENT_ENDPOINT=https://writ-1:7400 > /etc/default/writ-agent
        writ node ca /var/lib/writ/data > /etc/writ-ca.pem
        chmod 644 /etc/writ-ca.pem
        echo WRIT_AGENT_CA_FILE=/etc/writ-ca.pem >> /etc/default/writ-agent
        systemctl start --no-block writ-agent
    """)
    # Without a token, no restart can help.
    eventually(lambda: last.sh("systemctl is-failed writ-agent"))
    # The unit starts only when the agent has credentials.
    last.sh(f"""
        systemctl reset-failed writ-agent
        echo WRIT_AGENT_TOKEN={token} >> /etc/default/writ-agent
        systemctl start writ-agent
        sed -i /TOKEN/d /etc/default/writ-agent
        systemctl restart writ-agent
        systemd-analyze security --threshold=20 writ-agent.service
    """)
    assert "Enrolled" in sh("writ wait; writ instance list")


def test_a_node_returns_after_an_upgrade_a_crash_and_a_reboot(machines):
    before = healthy(writers=3, replicas=0)
    last = machines[-1]
    with Load("https://writ-1:7400", "https://writ-2:7400", "writ-2:7401") as load:
        pid = last.unit("MainPID")
        last.sh("dpkg --install /mnt/next/*.deb")
        assert last.unit("MainPID") not in ("0", pid)
        last.sh("systemctl kill --signal KILL writ")
        healthy(writers=3, replicas=0)
        assert last.unit("NRestarts") == "1"
        last.process.terminate()
        last.process.wait(timeout=120)
        last.boot()
    assert ids(healthy(writers=3, replicas=0)) == ids(before)
    load.assert_stored_at(f"https://{last.name}:7400")


def test_the_archive_restores_the_cluster_as_the_readme_says(machines):
    readme = DEPLOY / "systemd/README.md"
    stop, restore = blocks(readme, "Restore from the archive")
    for machine in machines:
        machine.sh(blocks(readme, "Turn on the archive")[0])
    with Load("https://writ-1:7400", "https://writ-2:7400", "writ-2:7401") as load:
        sh("writ wait --stage archived --timeout 1m")
    for machine in machines:
        machine.sh(stop)
    machines[0].sh(restore)
    for machine in machines:
        machine.sh("systemctl start writ; until writ health; do sleep 1; done")
    sh(f"""
        writ node ca {machines[0].root}/var/lib/writ/data > ca.pem
        writ context add restored --endpoint writ-1:7401 --ca-file ca.pem
        writ context use restored
    """)
    healthy(writers=3, replicas=0)
    load.assert_stored_at("https://writ-3:7400")


def test_a_purge_stops_the_node_and_keeps_its_data_and_key(machines):
    last = machines[-1]
    last.sh("dpkg --purge writ; test -s /etc/writ/kek; test -s /var/lib/writ/data/node.key")
    assert last.unit("ActiveState") == "inactive"
    assert last.sh("find /etc/systemd /etc/writ /usr/bin -name writ.* -o -name writ -type f") == ""
