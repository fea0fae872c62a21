# SPDX-License-Identifier: MIT
"""`ashlar wait`, --wait, reason codes, and the phrases that scripts for the first release grep for."""
import json
import os
import pty
import select
import subprocess

import pytest

from lib.env import BIN
from lib.wait import wait_until


@pytest.fixture(name="c")
def fixture_cluster(make_cluster):
    c = make_cluster("--sds", "3", "--pgs", "16", "--device-size", "512MiB")
    c.volume("v", "16MiB")
    fill = c.run("--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1", program="ashlar-load")
    assert fill.returncode == 0, fill
    return c


def reasons(c):
    status = c.status()
    assert [d["message"] for d in status["reason_details"]] == status["reasons"]
    return {(d["code"], d["severity"], d["object"]) for d in status["reason_details"]}


def output(c, *argv):
    p = c.run(*argv, timeout=180)
    assert p.returncode == 0, p
    return p.stdout


def test_a_restart(c):
    c.control("kill", "sds1")
    # At once: the MDM has not noticed yet, and still reports "ok".
    master, terminal = pty.openpty()
    with subprocess.Popen([f"{BIN}/ashlar", "wait", "healthy", "--timeout", "3m"], env=c.env, stdout=subprocess.PIPE,
                          stderr=terminal) as waiter:
        shown = b""
        while b"\r[                    ]   0% 0/" not in shown:
            assert select.select([master], [], [], 60)[0], shown
            shown += os.read(master, 4096)
        c.wait_down("sds1")
        assert reasons(c) >= {("SDS_DOWN", "degraded", "sds:sds1"), ("PG_DEGRADED", "degraded", "pool:pool1"),
                              ("REBUILD_DELAYED", "warning", "pool:pool1")}
        status = output(c, "status")
        assert "current copy" in status and '\n  - SDS "sds1" is down\n' in status
        assert "\n    Codes: SDS_DOWN, DEVICE_DOWN, PG_DEGRADED, REBUILD_DELAYED\n" in status
        for goal in ("healthy", "rebalanced"):
            p = c.run("wait", goal, "--timeout", "1s")
            assert p.returncode == 3 and "timed out" in p.stderr and "\r" not in p.stderr, p
        assert waiter.poll() is None
        c.control("start", "sds1")
        while waiter.stdout not in select.select([master, waiter.stdout], [], [])[0]:
            os.read(master, 4096)
        assert waiter.stdout.read() == b"healthy\n" and waiter.wait() == 0
    os.close(master)
    os.close(terminal)
    status = output(c, "status")
    assert not any(phrase in status for phrase in ("current copy", "is down", "not placed"))

    c.ashlar("pool", "create", "empty", "--pgs", "16")
    assert "not placed" in output(c, "status")
    c.control("kill", "sds")
    wait_until("all PGs to be unavailable", 30, lambda: c.status()["failed_pgs"] == 16)
    assert "current copy" in output(c, "status") and ("PG_UNAVAILABLE", "failed", "pool:pool1") in reasons(c)


@pytest.mark.full
def test_maintenance_and_removal(c):
    assert output(c, "sds", "enter-maintenance", "sds1", "--wait").endswith("safe to stop\n")
    assert c.ashlar("device", "show", "sds1-d1")["copies"] == 0
    assert "current copy" in output(c, "status") and "maintenance" not in output(c, "rebuild", "list")
    assert c.run("wait", "healthy", "--timeout", "3").returncode == 3
    c.control("stop", "sds1")
    p = c.run("sds", "exit-maintenance", "sds1", "--wait", "--timeout", "2")
    assert p.returncode == 3 and "was accepted" in p.stderr, p
    assert "maintenance" in output(c, "rebuild", "list").split()
    c.control("start", "sds1")
    assert c.ashlar("wait", "healthy") == {"reached": "healthy"}

    assert c.run("sds", "remove", "sds3", "--cancel", "--wait").returncode == 2
    assert output(c, "sds", "remove", "sds3", "--wait").endswith("\nremoved\n")
    assert output(c, "sds", "list", "--names") == "sds1\nsds2\n"
    assert output(c, "device", "list", "--names") == "sds1-d1\nsds2-d1\n"


@pytest.mark.full
def test_fault_sets_and_devices(c, tmp_path):
    c.ashlar("fault-set", "enter-maintenance", "fs1", "--protected", "--wait")
    assert c.ashlar("device", "show", "sds1-d1")["copies"] == 0 and c.status()["one_copy_pgs"] == 0
    c.ashlar("fault-set", "exit-maintenance", "fs1", "--wait")
    assert c.ashlar("sds", "show", "sds1")["maintenance"] == "none"
    with (tmp_path / "new.img").open("wb") as f:
        f.truncate(512 << 20)
    c.ashlar("device", "add", "--sds", "sds1", "--path", f.name, "--wait", timeout=180)
    assert c.ashlar("device", "show", "sds1-d2")["copies"] == 8 and not c.status()["work"]
    c.ashlar("device", "remove", "sds1-d2", "--wait", timeout=180)
    c.ashlar("fault-set", "clear", "fs3", "--wait", timeout=180)
    assert c.ashlar("device", "list", "--names")["devices"] == ["sds1-d1", "sds2-d1"]


@pytest.mark.full
def test_lost_mdms(c):
    c.ashlar("pool", "create", "empty", "--pgs", "16")
    c.ashlar("wait", "healthy")
    c.control("kill", "tb1")
    p = c.run("wait", "healthy", "--timeout", "6")
    assert p.returncode == 3 and '"tb1" is not reachable' in p.stderr, p
    assert '"reachable": false' in output(c, "mdm", "list", "--json")
    c.control("kill", c.leader())
    assert c.run("wait", "rebalanced", "--timeout", "4").returncode == 3
    known = json.loads(c.run("status", "--json", "--timeout", "4").stdout)
    assert known["reason_details"][0]["code"] == "MDM_NO_LEADER" and known["pgs"] == 32 and known["capacity"]["raw"]
    c.control("kill", "mdm")
    c.control("start", "mdm1")  # without a quorum, it cannot apply its log
    unknown = json.loads(c.run("status", "--json", "--timeout", "4").stdout)
    assert unknown["pgs"] is None and set(unknown["capacity"].values()) == {None}
    c.control("start", "all")
    c.ashlar("wait", "healthy")
