# SPDX-License-Identifier: MIT
"""A fault set is lost for good: what it held is made anew on the others, under load. When it returns after all it gets a new
share."""
import os
import re
import struct
import subprocess
import threading

import pytest

from lib.env import BIN, LONG
from lib.replicas import compare_copies
from lib.topology import log
from lib.wait import wait_until


def used(cluster, fault_set=None):
    """Bytes that the devices hold: all of them, or those of a fault set."""
    sets = {n: v["fault_set"] for n, v in cluster.data()["nodes"].items() if v["kind"] == "sds"}
    return sum(d["used_bytes"] or 0 for d in cluster.ashlar("device", "list")["devices"] if fault_set in (None, sets[d["sds"]]))


@pytest.mark.long
def test_a_fault_set_is_lost_for_good(make_cluster, tmp_path):
    """Two servers of six at one moment."""
    c = make_cluster("--sds", "6", "--fault-sets", "3", "--device-size", "1GiB", "--pgs", "64")
    c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "2")
    c.volume("lost", "128MiB")
    acks = str(tmp_path / "acks")
    load = subprocess.Popen([f"{BIN}/ashlar-load", "--volume", "lost", "--rw", "randwrite", "--bs", "64k", "--qd", "8",
                             "--runtime", "60" if LONG else "20", "--verify", "--ack-log", acks],
                            env=c.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    out = []
    reader = threading.Thread(target=lambda: out.append(load.communicate()[0]))
    reader.start()
    wait_until("some acknowledged writes", 30, lambda: os.path.exists(acks) and os.path.getsize(acks) > 16 << 10)
    wait_until("fs2 to report its first data", 30, lambda: used(c, "fs2") > 0)
    c.control("kill", "fs2")
    c.wait_down("sds2")
    c.wait_in_sync(60)
    assert used(c, "fs2") > 0  # by its last report: it is still away, and all is in sync without it
    reader.join(120)
    assert load.returncode == 0, out
    compare_copies(c, tmp_path, without="fs2")  # starts all servers
    c.wait_in_sync(60)
    c.wait_balanced()
    # On a busy machine all may have looked balanced before they were back, and what they hold from before goes first.
    wait_until("it to have its share, and what was made anew elsewhere to be freed", 60,
               lambda: used(c) == 256 << 20 and 75 << 20 <= used(c, "fs2") <= 95 << 20)
    c.wait_balanced()
    p = c.run("--volume", "lost", "--check", acks, program="ashlar-load", timeout=300)
    assert p.returncode == 0, p.stdout + p.stderr
    compare_copies(c, tmp_path)


def test_a_server_that_was_away_gets_only_what_changed(make_cluster, tmp_path):
    c = make_cluster("--sds", "2", "--device-size", "512MiB", "--pgs", "16", "--mdm", "1")
    acks = str(tmp_path / "acks")
    c.volume("some", "64MiB")

    def load(*more):
        p = c.run("--volume", "some", "--bs", "4k", "--qd", "8", *more, program="ashlar-load", timeout=120)
        assert p.returncode == 0, p.stderr

    def sent():
        return sum(d["resync_sent_bytes"] or 0 for d in c.ashlar("device", "list")["devices"])

    load("--rw", "read", "--fill", "--runtime", "1")
    c.control("kill", "sds2")
    load("--rw", "randwrite", "--runtime", "2", "--ack-log", acks)
    before = sent()
    c.control("start", "sds2")
    wait_until("it to be up", 30, lambda: c.ashlar("sds", "list")["sds"][1]["state"] == "up")
    c.wait_in_sync(60)
    with open(acks, "rb") as f:
        changed = 4096 * len({block for block, _ in struct.iter_unpack("<QQ", f.read()[16:])})
    c.roll_call()
    assert changed <= sent() - before <= 1.1 * changed
    compare_copies(c, tmp_path)


def test_a_restart_compares_only_what_was_changed_lately(make_cluster, tmp_path, monkeypatch):
    """Every 20 s servers agree on what is equal: a short restart then costs little, however much was ever written."""
    monkeypatch.setenv("ASHLAR_LOG", "debug")
    c = make_cluster("--sds", "2", "--device-size", "512MiB", "--pgs", "16", "--mdm", "1")
    c.volume("old", "128MiB")
    c.volume("new", "4MiB")

    def load(volume):
        p = c.run("--volume", volume, "--bs", "64k", "--rw", "read", "--fill", "--runtime", "1", program="ashlar-load", timeout=120)
        assert p.returncode == 0, p.stderr

    def compared():
        return sum(d["resync_compared_bytes"] or 0 for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds1")

    def cleared(sds):
        return sum(map(int, re.findall(r"event=dirty_flags_cleared .*chunks=(\d+)", log(c, sds))))

    load("old")
    wait_until("the servers to agree", 60, lambda: min(cleared("sds1"), cleared("sds2")) >= 128, 0.5)
    load("new")
    before = compared()
    c.control("stop", "sds2")
    c.wait_down("sds2")
    load("new")  # the servers may have agreed on the earlier writes already
    c.control("start", "sds2")
    wait_until("it to be up", 30, lambda: c.ashlar("sds", "list")["sds"][1]["state"] == "up")
    c.wait_in_sync(60)
    c.roll_call()
    assert 4 << 20 <= compared() - before <= 16 << 20
    compare_copies(c, tmp_path)
