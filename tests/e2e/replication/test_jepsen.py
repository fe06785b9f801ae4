"""Short `jepsen` scenarios against the real binary, and the clean-up after Ctrl-C.

`./test all` runs one scenario with network namespaces and one without. `tests/soak scenarios` runs
the others.
"""

import contextlib
import json
import os
import signal
import subprocess
from pathlib import Path

import pytest
from support import network, programs
from support.cluster import ROOT, START_SECONDS, binary, eventually

# The Rust tests build this binary.
JEPSEN = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug" / "jepsen"


@pytest.fixture
def namespaces():
    if reason := network.why_unavailable():
        pytest.skip(reason)


@pytest.fixture
def disks(namespaces):
    for program, package in (("xfs_io", "xfsprogs"), ("mkfs.ext4", "e2fsprogs")):
        programs.from_system(package, program)
    if not Path("/dev/loop-control").exists():
        pytest.skip("there are no loop devices")


@pytest.mark.soak("WRIT_SCENARIOS")
def test_partitions(namespaces, tmp_path):
    assert_valid(tmp_path, "partitions")
    events = map(json.loads, (tmp_path / "history.jsonl").read_text().splitlines())
    tried = {it["value"]["text"] for it in events if (it["f"], it["type"]) == ("use", "ok")}
    # The checker would also pass if no leaver had got past a partition.
    assert tried >= {"new-user-session", "trust-policy", "join-token"}


@pytest.mark.soak("WRIT_SCENARIOS")
def test_ordinary_work(namespaces, tmp_path):
    assert_valid(tmp_path, "ordinary-work")
    events = map(json.loads, (tmp_path / "history.jsonl").read_text().splitlines())
    raced = {it["value"]["text"] for it in events if (it["f"], it["type"]) == ("regrant", "ok")}
    # A merge that doubts nothing would pass if no author had got past the partition.
    assert raced >= {"author-detached", "author-narrowed", "author-ungrouped", "author-denied"}


def test_removals(namespaces, tmp_path):
    assert_valid(tmp_path, "removals")


@pytest.mark.soak("WRIT_SCENARIOS")
def test_models(namespaces, tmp_path):
    assert_valid(tmp_path, "models")
    events = [json.loads(line) for line in (tmp_path / "history.jsonl").read_text().splitlines()]
    done = [it["value"] for it in events if it["type"] == "ok" and it["f"] in ("put", "get")]
    prefixes = {it.get("prefix", "").partition(":")[0] for it in done}
    assert prefixes >= {"strict", "latest", "propagated", "all", "quorum", "region", "node"}
    measured = [it["value"] for it in events if it["f"] == "measure"]
    assert {it["nodes"][0] for it in measured if all(it["resources"].values())} == {1, 2, 3, 4, 5}
    assert "File descriptors" in (tmp_path / "report.html").read_text()


@pytest.mark.soak("WRIT_SCENARIOS")
def test_power_loss(disks, tmp_path):
    assert_valid(tmp_path, "power-loss")


def test_leases_without_namespaces(tmp_path):
    assert_valid(tmp_path, "leases", "--loopback")
    events = map(json.loads, (tmp_path / "history.jsonl").read_text().splitlines())
    revoked = [it["value"] for it in events if (it["f"], it["type"]) == ("revoke", "ok")]
    methods = {it["text"] for it in revoked if it.get("prefix") == "all"}
    # Even the shortest run must show a node that ignores one kind of revocation.
    assert methods >= {"group", "attachment", "inline-policy", "deny", "access-key"}


@pytest.mark.soak("WRIT_SCENARIOS")
def test_replicas_outlive_the_writers(tmp_path):
    assert_valid(tmp_path, "majority", "--loopback", "--trade-off=static", rate=20)
    events = map(json.loads, (tmp_path / "history.jsonl").read_text().splitlines())
    past_lease = {it["node"] for it in events if it["value"].get("staleness_ms", 0) > 5000}
    # The leased replica answered beside the last writer, and so did the static one.
    assert past_lease >= {4, 5}
    report = (tmp_path / "report.html").read_text()
    assert "checks: refused by the rule" in report
    assert "Staleness in answered checks" in report


@pytest.mark.soak("WRIT_SCENARIOS")
@pytest.mark.parametrize(
    "scenario",
    [
        "frozen-disk",
        "black-hole",
        "narrow-link",
        "large-transactions",
        "greedy-client",
        "copied-replica",
    ],
)
def test_grey_faults(disks, tmp_path, scenario):
    assert_valid(tmp_path, scenario, rate=40)


@pytest.mark.soak("WRIT_SCENARIOS")
@pytest.mark.parametrize("ending", ["ctrl-c", "kill-supervisor", "kill-worker", "kill-both"])
def test_every_end_of_a_run_thaws_the_disks(disks, tmp_path, ending):
    with start(tmp_path, "frozen-disk", "--time=600", rate=20) as run:
        assert any("freeze-" in line and "freeze-all" not in line for line in run.stdout)
        [worker] = [pid for child in children(run.pid) for pid in children(child) if is_init(pid)]
        eventually(lambda: any(map(is_blocked, children(worker))), START_SECONDS, "a hung write")
        if ending in ("kill-worker", "kill-both"):
            os.kill(worker, signal.SIGKILL)
        if ending != "kill-worker":
            run.send_signal(signal.SIGINT if ending == "ctrl-c" else signal.SIGKILL)
        assert run.wait(START_SECONDS) != 0
    eventually(lambda: not traces(tmp_path), START_SECONDS, "the release of the run's resources")


def test_ctrl_c_leaves_no_process_mount_or_loop_device(disks, tmp_path):
    with start(tmp_path, "power-loss", "--time=600") as run:
        assert any("drop-halves" in line or "power-loss-all" in line for line in run.stdout)
        assert any("loop" in str(trace) for trace in traces(tmp_path))
        run.send_signal(signal.SIGINT)
        assert run.wait(START_SECONDS) == 130
    assert_clean(tmp_path)


@contextlib.contextmanager
def start(out, scenario, *options, rate=80):
    assert JEPSEN.exists(), "run `cargo build -p jepsen` first"
    command = [JEPSEN, "run", "--scenario", scenario, "--seed=1", f"--rate={rate}", *options]
    command += ["--binary", binary(), "--out", out]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as run:
        try:
            yield run
        finally:
            run.terminate()


def assert_valid(out, scenario, *options, rate=80):
    with start(out, scenario, "--time=1", *options, rate=rate) as run:
        printed, _ = run.communicate(timeout=900)
    assert run.returncode == 0, printed
    assert json.loads((out / "results.json").read_text())["valid"] is True
    assert_clean(out)


def assert_clean(out):
    eventually(lambda: not traces(out), START_SECONDS, "the release of the run's resources")
    assert not list(out.glob("scratch-*"))


def children(pid):
    listed = subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, check=False).stdout
    return [int(child) for child in listed.split()]


def is_init(pid):
    """Whether the process is the first of a namespace."""
    return f"NSpid:\t{pid}\t1\n" in Path(f"/proc/{pid}/status").read_text()


def is_blocked(pid):
    with contextlib.suppress(OSError):
        threads = Path(f"/proc/{pid}/task").glob("*/status")
        return any("State:\tD" in thread.read_text() for thread in threads)
    return False


def traces(out):
    """The processes, mounts and loop devices that refer to the run's scratch directory."""
    found = []
    for path in [
        *(Path("/proc", pid, "cmdline") for pid in os.listdir("/proc") if pid.isdigit()),
        *(device / "loop/backing_file" for device in Path("/sys/block").iterdir()),
        Path("/proc/mounts"),
    ]:
        with contextlib.suppress(OSError):
            if bytes(out / "scratch-") in path.read_bytes():
                found.append(path)
    return found
