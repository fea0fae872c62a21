# SPDX-License-Identifier: MIT
"""PG growth and volume migration under verified load."""
import hashlib
import subprocess

import pytest

from lib.load import Load
from lib.wait import wait_until

SMALL = ("--sds", "3", "--pgs", "16", "--device-size", "512MiB")


def add_pool(c, directory, *options):
    c.ashlar("pool", "create", "pool2", *options)
    for sds in ("sds1", "sds2", "sds3"):
        with open(directory / sds, "wb") as f:
            f.truncate(512 << 20)
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", str(directory / sds))
    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", "unlimited")


def migrations(c):
    return c.ashlar("volume", "list-migrations")["migrations"]


def wait_moved(c, volume, pool, source):
    wait_until(f"{volume} to be in {pool}", 60, lambda: c.ashlar("volume", "show", volume)["pool"] == pool)
    wait_until(f"{source} to be empty", 60, lambda: c.ashlar("pool", "show", source)["used_bytes"] == 0)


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
    c.ashlar("pool", "set", "pool1", "--pgs", "256")
    wait_until("the split", 20, lambda: c.ashlar("pool", "show", "pool1")["pgs"] == 256)
    load.progress("I/O after the split")
    c.wait_balanced(60)
    assert "can only grow" in c.run("pool", "set", "pool1", "--pgs", "128").stderr
    print("longest I/O:", load.end()["max_ms"], "ms")
    assert "COPIES_DROPPED" not in {e["code"] for e in c.ashlar("event", "list")["events"]}


def test_a_volume_moves_to_three_replicas_and_back(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", *SMALL)
    add_pool(c, tmp_path, "--pgs", "32", "--replicas", "3")
    c.volume("v", "32MiB")
    load = Load(c, "v", 2, qd="4")
    for target, source in (("pool2", "pool1"), ("pool1", "pool2")):
        c.ashlar("volume", "migrate", "v", "--pool", target, "--wait", "--timeout", "40")
        wait_moved(c, "v", target, source)
        load.progress(f"I/O in {target}")
    print("longest I/O:", load.end()["max_ms"], "ms")
    assert "COPIES_DROPPED" not in {e["code"] for e in c.ashlar("event", "list")["events"]}


def start_slowly(c, target):
    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", "favor-app", "--bandwidth", "2MiB")
    c.ashlar("volume", "migrate", "v", "--pool", target)
    wait_until("some progress", 40, lambda: migrations(c)[0]["percent"] > 5)


def speed_up(c):
    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", "unlimited")


@pytest.mark.full
def test_pause_and_cancel(make_cluster, tmp_path):
    c = make_cluster("--mdm", "1", *SMALL)
    add_pool(c, tmp_path, "--pgs", "16")
    c.volume("v", "64MiB")
    load = Load(c, "v", 3, qd="4")
    start_slowly(c, "pool2")
    c.ashlar("volume", "migrate", "v", "--pause")
    assert migrations(c)[0]["state"] == "paused"
    load.progress("I/O during the pause")
    speed_up(c)
    c.ashlar("volume", "migrate", "v", "--cancel", "--wait", "--timeout", "40")
    wait_moved(c, "v", "pool1", "pool2")
    load.end()


@pytest.mark.full
def test_a_vtree_moves_there_and_back_with_failures(make_cluster, tmp_path):
    c = make_cluster(*SMALL)
    add_pool(c, tmp_path, "--pgs", "32")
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
        start_slowly(c, target)
        leader = c.leader()
        c.control("kill", victim, leader)
        load.progress("I/O after the failures")
        c.control("start", victim, leader)
        speed_up(c)
        wait_moved(c, "clone", target, source)
        assert {name: digest(server) for name, server in servers.items()} == expected
    load.end()
