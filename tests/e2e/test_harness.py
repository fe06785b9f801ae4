"""The rules of this suite: its layout, the check of the logs, and skips."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from support.browser import assert_accessible

HERE = Path(__file__).parent
SAMPLES = """
import pytest
from support import nodes

def log(directory, line):
    nodes.start(["printf", line], directory / "log").wait()

@pytest.fixture(scope="module")
def panics_at_shutdown(tmp_path_factory):
    yield
    log(tmp_path_factory.mktemp("node"), "panicked at stop.rs")

def test_quiet(tmp_path):
    log(tmp_path, "INFO writ_alarms_total")

def test_restarted(tmp_path):
    log(tmp_path, "ERROR alarm")
    (tmp_path / "log").unlink()
    log(tmp_path, "INFO ready")

@pytest.mark.expects_alarm("digest")
def test_other_than_declared(tmp_path):
    log(tmp_path, "panicked at node.rs")

@pytest.mark.expects_alarm("digest")
def test_declared(tmp_path):
    log(tmp_path, "ERROR alarm digest")

def test_undeclared(tmp_path):
    log(tmp_path, "ERROR alarm digest")

def test_skipped():
    pytest.skip("install a teapot")

@pytest.mark.soak("SAMPLE_SOAK")
def test_soak():
    pytest.fail("selected")

def test_shutdown(panics_at_shutdown):
    pass
"""
ALARMED = {"restarted", "other_than_declared", "undeclared", "shutdown"}


def test_no_file_imports_a_test_file():
    assert files_with(r"(?m)^\s*(from [\w.]*|(from \S+ )?import (\([^)]*|.*))\btest_") == []


def test_the_quick_tier_has_existing_files_from_every_folder():
    quick = re.findall(r"(?m)^[a-z].*", (HERE / "quick.txt").read_text())
    assert [name for name in quick if not (HERE / name).is_file()] == []
    assert {(HERE / name).parent for name in quick} == {f.parent for f in HERE.rglob("test_*.py")}


def test_the_list_of_the_slowest_files_has_existing_files():
    slowest = (HERE / "slowest.txt").read_text().split()
    assert slowest and [name for name in slowest if not (HERE / name).is_file()] == []


def test_every_file_with_tests_belongs_to_a_command():
    """`./test all` collects the files named test_*.py. A long command must name any other."""
    commands = (
        HERE.with_name("soak").read_text() + (HERE.parents[1] / "CONTRIBUTING.md").read_text()
    )
    others = [name for name in files_with(r"(?m)^def test_") if not name.startswith("test_")]
    assert others and [name for name in others if name not in commands] == []


def test_only_known_files_spawn_processes_without_the_log_check():
    """These files start clients, shells or other programs. A node needs `nodes.start`, or
    `nodes.watch` for its log."""
    assert files_with(r"\bPopen\(") == [
        "cluster.py",
        "databases.py",
        "nodes.py",
        "programs.py",
        "shell_blocks.py",
        "syscalls.py",
        "test_dev_run.py",
        "test_embedded.py",
        "test_event_source.py",
        "test_example_services.py",
        "test_generated_clients.py",
        "test_import.py",
        "test_jepsen.py",
        "test_login.py",
        "test_partition.py",
        "test_stalls.py",  # Its node's log must be a pipe that nothing reads.
        "test_watch.py",
    ]


def test_only_one_file_installs_programs():
    """The other file installs nothing. It writes a broken npm, to test a failed release."""
    assert files_with(r'"(apt-get|micromamba|npm)"') == ["programs.py", "test_release.py"]


def test_an_undeclared_alarm_fails_and_a_skip_prints_its_reason(tmp_path):
    failed, output = run_samples(tmp_path, CI="")
    assert failed == ALARMED, output
    assert re.search(r"SKIPPED .*install a teapot", output) and "1 deselected" in output


def test_a_skip_fails_in_ci_and_a_variable_selects_a_soak(tmp_path):
    failed, output = run_samples(tmp_path, CI="true", SAMPLE_SOAK="1")
    assert failed == ALARMED | {"skipped", "soak"}, output
    assert "install a teapot" in output


def files_with(pattern):
    files = [*HERE.rglob("*.py"), *HERE.with_name("bench").glob("*.py")]
    return sorted(file.name for file in files if re.search(pattern, file.read_text()))


def run_samples(directory, **env):
    (directory / "test_samples.py").write_text(SAMPLES)
    command = [sys.executable, "-m", "pytest", "-c", HERE / "pytest.ini", "--rootdir=."]
    command += ["--confcutdir=.", "--basetemp=tmp", "test_samples.py"]
    done = subprocess.run(
        command, cwd=directory, env=os.environ | env, capture_output=True, text=True, timeout=120
    )
    assert done.returncode == 1, done.stdout + done.stderr
    return set(re.findall(r"(?m)^(?:FAILED|ERROR) \S*::test_(\w+)", done.stdout)), done.stdout


def test_the_accessibility_check_finds_a_fault_in_each_document_of_a_page(new_page):
    page = new_page()
    for body, rule in [("<button></button>", "button-name"), ("<input>", "'label'")]:
        page.goto(f"data:text/html,<html lang=en><title>Sample</title>{body}")
        with pytest.raises(AssertionError, match=rule):
            assert_accessible(page)
