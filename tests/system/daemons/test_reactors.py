# SPDX-License-Identifier: MIT
"""SDSs with several reactor threads, under verified load."""
import json
import contextlib
import os
import pathlib
import re
import subprocess

import pytest

from lib.env import BIN
from lib.load import Load
from lib.ports import claim_base
from lib.snapshots import wait_merged
from lib.wait import wait_until


def log_of(c, name):
    return pathlib.Path(c.data()["nodes"][name]["log"]).read_text()


def start_with(c, name, reactors):
    pathlib.Path(c.dir, "cluster.json").write_text(json.dumps(c.data() | {"reactors": reactors}))
    c.control("start", name)
    c.wait_in_sync()


@pytest.mark.parametrize("options", [(), pytest.param(("--secure",), marks=pytest.mark.full)])
def test_devices_change_owners_under_load(make_cluster, options):
    c = make_cluster("--mdm", "1", "--sds", "2", "--devices", "3", "--reactors", "3", "--pgs", "32",
                     "--device-size", "256MiB", *options)
    assert sorted(re.findall(r"event=device_assigned .*reactor=(\d)", log_of(c, "sds1"))) == ["0", "1", "2"]
    assert sorted(d["reactor"] for d in c.ashlar("device", "list")["devices"]) == [0, 0, 1, 1, 2, 2]
    c.ashlar("pool", "set-rebuild-policy", "--pool", "pool1", "--policy", "unlimited")
    c.volume("v", "24MiB")
    load = Load(c, "v", 1)
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    for verb, name, reactors in (("kill", "sds1", 2), ("stop", "sds2", 1), ("kill", "sds2", 3)):
        c.control(verb, name)
        c.wait_down(name)
        load.progress(f"I/O without {name}")
        start_with(c, name, reactors)
        load.progress(f"I/O with {reactors} reactors")
    c.ashlar("snapshot", "delete", "s", "--force", "--purge")
    wait_merged(c)
    load.end()
    for name in "sds1", "sds2":
        c.control("stop", name)
        assert "Sanitizer" not in log_of(c, name)
        assert log_of(c, name).rstrip().endswith("event=ended")


def sds_command(directory, port):
    return [f"{BIN}/ashlar-sds", "--state-dir", directory, "--run-dir", directory, "--listen", f"127.0.0.1:{port}",
            "--mdm", f"127.0.0.1:{port - 1}"]


def test_pinning_and_port_conflict(tmp_path):
    cpus = sorted(os.sched_getaffinity(0))[:2]
    held, base = claim_base()
    with held, subprocess.Popen([*sds_command(tmp_path / "a", base + 473), "--cpus", ",".join(map(str, cpus))]) as sds:
        def pinned():
            masks = []
            for task in os.listdir(f"/proc/{sds.pid}/task"):
                with contextlib.suppress(ProcessLookupError):  # a short-lived thread
                    masks.append(os.sched_getaffinity(int(task)))
            return all({cpu} in masks for cpu in cpus)
        try:
            wait_until("the reactors to be pinned", 10, pinned)
            other = subprocess.run([*sds_command(tmp_path / "b", base + 472), "--reactors", "2"], capture_output=True,
                                   text=True, timeout=30)
            assert other.returncode == 1 and "reactor 1 of --reactors 2" in other.stderr
        finally:
            sds.terminate()
        assert sds.wait(30) == 0


@pytest.mark.parametrize("options, message", [
    ("--reactors 0", "auto or 1 to 16"), ("--reactors 17", "auto or 1 to 16"), ("--reactors 2x", "auto or 1 to 16"),
    ("--cpus 0,0", "different CPUs"), ("--cpus 0,", "different CPUs"), ("--cpus 99999", "different CPUs"),
    ("--reactors 2", "consecutive ports")])
def test_bad_options(tmp_path, options, message):
    done = subprocess.run(sds_command(tmp_path, 65535) + options.split(), capture_output=True, text=True, timeout=30)
    assert done.returncode == 2 and message in done.stderr
