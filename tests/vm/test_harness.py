# SPDX-License-Identifier: MIT
"""tests/vm/run itself: exit status, output, results, and that it fails when it has to. Nearly each case boots a guest."""
import os
import shutil
import subprocess

import pytest

RUN = os.path.join(os.path.dirname(os.path.abspath(__file__)), "run")


def run(*args, timeout="600", out=None):
    argv = [RUN, "--timeout", timeout, *(["--out", str(out)] if out else []), "--", *args]
    return subprocess.run(argv, capture_output=True, text=True, timeout=700)


def test_output_status_and_results_come_out(tmp_path):
    p = run("sh", "-c", "echo said by $(uname -r); echo kept >/tmp/vm/file; exit 7", out=tmp_path)
    assert p.returncode == 7
    assert "said by 6.1." in p.stdout
    assert (tmp_path / "file").read_text() == "kept\n"


@pytest.mark.full
def test_the_hosts_tree_is_there_and_cannot_be_written(tmp_path):
    """With a source tree below /tmp, where the guest mounts its own file system."""
    copy = tmp_path / "a clone" / "tests" / "vm"
    shutil.copytree(os.path.dirname(RUN), copy, symlinks=True)
    shutil.copytree(os.path.join(os.path.dirname(RUN), "..", "lib"), copy.parent / "lib")
    script = "test -x run && ! touch run.x && ! touch /usr/x && touch /tmp/x /run/x /var/lib/x && modprobe brd"
    p = subprocess.run([copy / "run", "--", "sh", "-c", script], cwd=copy, capture_output=True, text=True, timeout=700)
    assert p.returncode == 0, p.stdout + p.stderr


def test_a_directory_that_the_guest_replaces_is_refused():
    p = subprocess.run([RUN, "--", "true"], cwd="/tmp", capture_output=True, text=True, check=False, timeout=60)
    assert p.returncode == 125 and "the guest has its own /tmp" in p.stderr


@pytest.mark.full
def test_two_guests_are_linked_and_both_consoles_are_checked():
    p = subprocess.run([RUN, "--peer", "echo 'BUG: planted' >/dev/kmsg; busybox nc -ll -p 7 -e echo from the peer", "--",
                        "sh", "-c", "until busybox nc 10.80.0.2 7; do sleep 0.2; done"],
                       capture_output=True, text=True, timeout=700)
    assert "from the peer" in p.stdout
    assert p.returncode == 126 and "BUG: planted" in p.stderr


@pytest.mark.full
def test_soft_roce_faults():
    p = run("/usr/bin/python3", os.path.join(os.path.dirname(RUN), "inside", "softroce_check.py"))
    assert p.returncode == 0, p.stdout + p.stderr


def test_a_complaint_of_the_kernel_fails_the_run():
    p = run("sh", "-c", "echo 'BUG: planted' >/dev/kmsg; exit 0")
    assert p.returncode == 126
    assert "BUG: planted" in p.stderr


@pytest.mark.full
def test_a_guest_that_hangs_is_ended():
    p = run("sh", "-c", "tail -f /dev/null", timeout="20")
    assert p.returncode == 124


def test_an_unknown_kernel_is_refused_by_name():
    p = subprocess.run([RUN, "--kernel", "9.9.9-none", "--", "true"], capture_output=True, text=True, timeout=60)
    assert p.returncode == 125
    assert "9.9.9-none is not installed" in p.stderr
