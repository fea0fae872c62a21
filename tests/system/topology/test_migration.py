# SPDX-License-Identifier: MIT
"""PG growth and volume migration under verified load."""
import hashlib
import subprocess

import pytest

from lib.load import Load
from lib.migration import add_pool, grow, migrate, migrations, start_and_pause, start_partly, wait_moved

SMALL = ("--sds", "3", "--pgs", "16", "--device-size", "512MiB")


def digest(server):
    return hashlib.sha256(subprocess.run(["nbdcopy", server.uri, "-"], check=True, stdout=subprocess.PIPE,
                                         timeout=60).stdout).hexdigest()


def write(server, pattern, offset):
    subprocess.run(["qemu-io", "-f", "raw", "-c", f"write -P {pattern} {offset}k 3000k", "-c", "flush", server.uri],
                   check=True, stdout=subprocess.DEVNULL, timeout=60)


def test_sixteen_pgs_grow_to_256_under_load(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    c.volume("v", "64MiB")
    load = Load(c, "v", 1, qd="4")
    assert "power of two" in c.run("pool", "set", "pool1", "--pgs", "48").stderr
    grow(c, "pool1", 256)
    load.progress("I/O after the split")
    c.wait_balanced(60)
    assert "can only grow" in c.run("pool", "set", "pool1", "--pgs", "128").stderr
    print("longest I/O:", load.end()["max_ms"], "ms")
    assert not c.messages("COPIES_DROPPED")


@pytest.mark.full
def test_a_new_pool_grows_automatically(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    add_pool(c, "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "64MiB", "--pool", "pool2")
    c.ashlar("volume", "map", "v", "sdc1")
    c.ashlar("mapping", "set", "v", "sdc1", "--iops-limit", "200")
    load = Load(c, "v", 7, qd="4")
    load.wait("the split", 90, lambda: c.ashlar("pool", "show", "pool2")["pgs"] == 64)
    c.wait_balanced(60)
    load.end()
    assert not c.ashlar("pool", "show", "pool1")["auto_pgs"] and c.ashlar("pool", "show", "pool1")["pgs"] == 16


def test_a_volume_moves_to_three_replicas_and_back(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    add_pool(c, "--pgs", "32", "--replicas", "3")
    c.volume("v", "32MiB")
    load = Load(c, "v", 2, qd="4")
    for target, source in (("pool2", "pool1"), ("pool1", "pool2")):
        migrate(c, "v", target)
        wait_moved(c, "v", target, source)
        load.progress(f"I/O in {target}")
    print("longest I/O:", load.end()["max_ms"], "ms")
    assert not c.messages("COPIES_DROPPED")


@pytest.mark.full
def test_pause_and_cancel(make_cluster):
    c = make_cluster("--mdm", "1", *SMALL)
    add_pool(c, "--pgs", "16")
    c.volume("v", "64MiB")
    load = Load(c, "v", 3, qd="4")
    start_and_pause(c, "v", "pool2", 5)
    assert migrations(c)[0]["state"] == "paused"
    load.progress("I/O during the pause")
    c.ashlar("volume", "migrate", "v", "--cancel", "--wait", "--timeout", "40")
    wait_moved(c, "v", "pool1", "pool2")
    load.end()


@pytest.mark.full
def test_a_vtree_moves_there_and_back_with_failures(make_cluster):
    c = make_cluster(*SMALL)
    add_pool(c, "--pgs", "32")
    c.volume("v", "32MiB")
    servers = {"v": c.nbd("v")}
    for i in range(8):
        write(servers["v"], i + 1, i * 2500)
        c.ashlar("snapshot", "create", "--volume", "v", "--name", f"s{i}")
    c.ashlar("volume", "clone", "s3", "clone")
    for name in ("clone", *(f"s{i}" for i in range(8))):
        c.ashlar("volume", "map", name, "sdc1", *(() if name == "clone" else ("--read-only",)))
    servers |= {f"s{i}": c.nbd(f"s{i}") for i in range(8)}
    expected = {name: digest(server) for name, server in servers.items()}
    load = Load(c, "clone", 4, qd="4")
    for target, source, victim in (("pool2", "pool1", "sds1"), ("pool1", "pool2", "sds2")):
        with start_partly(c, "v", target):
            leader = c.leader()
            c.control("kill", victim, leader)
            load.progress("I/O after the failures")
            c.control("start", victim, leader)
        wait_moved(c, "clone", target, source)
        assert {name: digest(server) for name, server in servers.items()} == expected
    load.end()
