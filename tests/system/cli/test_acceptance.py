# SPDX-License-Identifier: MIT
"""`ashlar acceptance` on real clusters. test_acceptance_verdicts.py has its rules, and tests/vm has RDMA."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess

import pytest

from lib.access import new_session
from lib.cluster import DevCluster
from lib.disk_image import BLOCK, MIB
from lib.env import BIN
from lib.hard_disk import HardDisk
from lib.links import enable_jumbo_frames, ip
from lib.rot import rot
from lib.wait import wait_until

SMALL = ("--mdm", 1, "--sds", 3, "--pgs", 16, "--device-size", "512MiB")
GROUPS = {"hosts", "network", "data", "rdma", "kernel", "saturation", "drills", "scrub", "power-cut"}
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


def only(*groups):
    return [f"--skip={group}" for group in sorted(GROUPS - set(groups))]


def start(c, folder, *options, env=None, program=f"{BIN}/ashlar"):
    return subprocess.Popen([program, "acceptance", "--quick", "--report", folder, *options], env=env or c.env,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True)


def finish(c, run, folder):
    """Returns the steps by key. The run has left nothing, and its report names nothing."""
    stdout, stderr = run.communicate(timeout=1500)
    print(stderr, stdout)
    assert "Traceback" not in stderr
    report = json.loads((folder / "report.json").read_text())
    assert stdout.splitlines()[-1].startswith(report["verdict"].upper() + ": ")
    assert c.ashlar("volume", "list", "--names")["volumes"] == c.ashlar("mapping", "list")["mappings"] == []
    assert c.ashlar("sdc", "list", "--names")["sdcs"] == ["sdc1"]
    assert "DRILL_RUNNING" not in str(c.status()) and c.ashlar("snapshot", "transfers")["transfers"] == []
    private = {c.dir, "pool1", "pd1", "fs1", "sdc1", "host1", "127.0.", c.ashlar("system", "show")["uuid"],
               *c.data()["nodes"], *(node["ip"] for node in c.data()["nodes"].values()),
               *(row[key] for row in c.ashlar("device", "list")["devices"] for key in ("serial", "uuid") if row[key])}
    if len(socket.gethostname()) > 6:  # a shorter one may be a word
        private.add(socket.gethostname())
    public = (folder / "report.json").read_text() + (folder / "report.html").read_text()
    assert [text for text in private if text in public] == []
    return {step["key"]: step for step in report["steps"]}


def until(run, text):
    """Reads byte by byte, so that communicate() gets the rest."""
    said = b""
    while text.encode() not in said:
        more = os.read(run.stderr.fileno(), 1)
        assert more, said
        said += more


@pytest.fixture(scope="module", name="secure")
def fixture_secure(tmp_path_factory):
    c = DevCluster(tmp_path_factory.mktemp("acceptance") / "cluster", *SMALL, "--secure", "--servers")
    yield c
    c.down()


@pytest.mark.full
def test_a_quick_run_of_the_installed_program(secure, tmp_path):
    subprocess.run(["cmake", "--install", f"{BIN}/../cli", "--prefix", tmp_path / "usr"], check=True)
    (tmp_path / "usr/bin").mkdir()
    shutil.copy(f"{BIN}/ashlar", tmp_path / "usr/bin")
    env = secure.env | {"ASHLAR_CREDENTIALS": new_session(secure, "alice", "Administrator").credentials}
    run = start(secure, tmp_path / "out", env=env, program=tmp_path / "usr/bin/ashlar")
    steps = finish(secure, run, tmp_path / "out")
    assert run.returncode == 1  # some steps cannot run here
    assert [key for key, step in steps.items() if step["result"] == "failed"] == []
    assert {steps[key]["result"] for key in ("hosts", "network-tcp", "data-tcp", "scrub")} == {"passed"}
    assert {steps[key]["result"] for key in ("network-rdma", "data-rdma", "power-cut")} == {"not run"}
    assert [row["block_bytes"] for row in steps["data-tcp"]["runs"]] == [512, 4096, 65536, MIB, 4 * MIB]
    for key in ("saturation", "drill-device", "drill-fault-unit"):
        step = steps[key]
        assert any(step["timeline"]["iops"]) if step["result"] == "passed" else "overloaded" in step["reason"]
    assert not (tmp_path / "out/private/support-bundle.tar.gz").exists()


@pytest.mark.ci
def test_what_is_refused_and_what_is_skipped(secure, tmp_path):
    def refusal(*options, env=None):
        run = start(secure, tmp_path / "out", *only("hosts"), *options, env=env)
        stderr = run.communicate(timeout=120)[1]
        assert run.returncode == 1 and "Traceback" not in stderr
        return stderr

    (tmp_path / "ledger").write_text("power-test/1 disk")
    assert "expected the output" in refusal("--power-test", tmp_path / "ledger")
    assert "0 storage pools match" in refusal("--pool", "other")
    monitor = new_session(secure, "bob", "Monitor").credentials
    assert "needs the role" in refusal(env=secure.env | {"ASHLAR_CREDENTIALS": monitor})
    secure.volume("mine", "16MiB")
    try:
        assert "use --force" in refusal() and not (tmp_path / "out").exists()
        secure.ashlar("wait", "healthy")
        report = secure.ashlar("acceptance", "--report", tmp_path / "out", "--force", *only("hosts"))
        assert report["verdict"] == "incomplete" and len(report["proven"]) == 1
        assert "already has a report" in refusal("--force")
        assert secure.ashlar("volume", "list", "--names")["volumes"] == ["mine"]
    finally:
        secure.ashlar("volume", "delete", "mine", "--force")


@pytest.mark.full
@pytest.mark.parametrize("group, text", [("hosts", "checking this"), ("network", "testing each pair"),
                                         ("data", "of 4 KiB"), ("saturation", "filling"), ("drills", "silencing"),
                                         ("scrub", "scrubbing")])
def test_ctrl_c_leaves_nothing(secure, tmp_path, group, text):
    run = start(secure, tmp_path, *only(group, "scrub"), "--saturation=3600")
    until(run, text)
    if group == "saturation":
        wait_until("the load", 30, lambda: secure.ashlar("mapping", "list")["mappings"])
    if group == "drills":
        wait_until("the drill", 60, lambda: "DRILL_RUNNING" in str(secure.status()))
    os.killpg(run.pid, signal.SIGINT)
    assert finish(secure, run, tmp_path)["scrub"]["reason"] == "the test was interrupted" and run.returncode == 1


@pytest.mark.ci
def test_nohup_outlasts_a_lost_connection(secure, tmp_path):
    run = subprocess.Popen(["nohup", f"{BIN}/ashlar", "acceptance", "--quick", "--report", tmp_path, *only("scrub")],
                           env=secure.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    until(run, "filling")
    run.send_signal(signal.SIGHUP)
    assert finish(secure, run, tmp_path)["scrub"]["result"] == "passed"


@pytest.mark.ci
def test_a_full_disk_loses_the_report_but_not_the_verdicts(secure, tmp_path):
    run = start(secure, tmp_path, *only("scrub"))
    until(run, "filling")
    (tmp_path / "report.json").symlink_to("/dev/full")
    stdout, stderr = run.communicate(timeout=600)
    assert run.returncode == 1 and "No space left" in stderr and "may be published" not in stderr
    assert stdout.splitlines()[-1].startswith("INCOMPLETE: 1 step passed")


@pytest.mark.ci
def test_a_drill_counts_the_failed_writes_of_its_prefill(secure):
    secure.ashlar("wait", "healthy")
    with subprocess.Popen([f"{BIN}/ashlar", "drill", "run", "sds", "sds1", "--builtin", "--size", "256MiB", "--json"],
                          env=secure.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as run:
        until(run, "prefilling")
        run.send_signal(signal.SIGSTOP)
        try:
            transfer, = secure.ashlar("snapshot", "transfers")["transfers"]
            secure.ashlar("sdc", "remove", transfer["name"], "--force")
        finally:
            run.send_signal(signal.SIGCONT)
        assert json.loads(run.communicate(timeout=120)[0])["prefill_errors"] > 0 and run.returncode == 1


def load_blocks(path):
    """Offsets of the blocks whose sectors have the pattern of a verified load."""
    with open(path, "rb") as file:
        for at in range(0, os.path.getsize(path), MIB):
            first, second = struct.unpack("<8xQ504xQ", os.pread(file.fileno(), 528, at + 8 * BLOCK))
            if second == first + 512:
                yield at + 8 * BLOCK


@pytest.mark.full
def test_a_disk_that_flips_bits_fails_the_scrub(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    run = start(c, tmp_path / "out", *only("saturation", "drills", "scrub"), "--saturation=1")
    until(run, "Loss of a device")
    run.send_signal(signal.SIGSTOP)
    path = f"{c.dir}/sds2/dev1.img"
    rot(path, list(load_blocks(path))[:5])
    run.send_signal(signal.SIGCONT)
    failure, = finish(c, run, tmp_path / "out")["scrub"]["failures"]
    assert failure.startswith("device 2 returned ") and "wrong checksum" in failure
    assert "device 2 (sds2-d1)" in (tmp_path / "out/private/log.txt").read_text()
    assert (tmp_path / "out/private/support-bundle.tar.gz").exists()


@needs_root
@pytest.mark.full
def test_a_slow_disk_fails_the_saturation(tmp_path):
    with contextlib.ExitStack() as stack:
        disk = HardDisk(stack, pathlib.Path(tmp_path, "cluster/sds2/dev1.img"), 512 * MIB, "ssd")
        c = DevCluster(tmp_path / "cluster", *SMALL)
        stack.callback(c.down)
        disk.set(10)
        run = start(c, tmp_path / "out", *only("saturation"), "--saturation=30")
        step = finish(c, run, tmp_path / "out")["saturation"]
        assert any(text.startswith("device 2 was ") and "slow" in text for text in step["failures"])


@needs_root
@pytest.mark.full
def test_a_wrong_mtu_fails_the_network(make_cluster, tmp_path):
    c = make_cluster("--netns", "--networks", 2, *SMALL)
    ip("link", "set", enable_jumbo_frames(c, 2), "mtu", "1500")
    failures = finish(c, start(c, tmp_path / "out", *only("network")), tmp_path / "out")["network-tcp"]["failures"]
    assert failures and all("SDS 1 " in failure and "MTU is wrong" in failure for failure in failures)
