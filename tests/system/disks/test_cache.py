# SPDX-License-Identifier: MIT
"""SSD and RAM caches, media types and required encryption on real daemons. Files stand in for the disks."""
import errno
import os
import re
import shlex
import subprocess

import nbd
import pytest

from lib.clock import YEAR, restart_with_clock
from lib.load import Load
from lib.wait import wait_until

MIB = 1 << 20
SMALL = ("--sds", "3", "--device-size", "512MiB", "--pgs", "32")


def ssd(c, name, size=96 * MIB):
    path = os.path.join(c.dir, name)
    with open(path, "wb") as f:
        f.truncate(size)
    return path


def cache(c, path):
    return next((row for row in c.ashlar("cache", "list")["caches"] if row["path"] == path), None)


def devices(c, sds="sds1"):
    return [d for d in c.ashlar("device", "list")["devices"] if d["sds"] == sds]


def add(c, path, mode, *more):
    c.ashlar("cache", "add", "--sds", "sds1", "--path", path, "--mode", mode, *more)


def refusal(c, *args):
    p = c.run(*args)
    assert p.returncode != 0, p.stdout
    return p.stderr


def follow_advice(c, text):
    c.ashlar(*shlex.split(re.search(r"run `ashlar (.*?)`", text).group(1)))


def reason(c, code):
    return wait_until(code, 20, lambda: next((r for r in c.status()["reason_details"] if r["code"] == code), None))


def wait_used(c, path, *counters):
    wait_until(f"{counters} of {path}", 20, lambda: all(cache(c, path)[name] for name in counters))


def start(make_cluster, *options):
    """sds1 has two hard disks."""
    c = make_cluster(*SMALL, *options)
    c.ashlar("device", "set", "sds1-d1", "--media", "hdd")
    c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", ssd(c, "second.img", 512 * MIB),
             "--media", "hdd")
    c.volume("v", "64MiB")
    return c


def test_a_cache_is_added_pulled_and_replaced_under_load(make_cluster):
    c = start(make_cluster, "--mdm", "1")
    load = Load(c, "v", 1)
    first, second = ssd(c, "ssd1"), ssd(c, "ssd2")
    add(c, first, "write-back")
    wait_used(c, first, "dirty_bytes", "read_hits")
    assert len(cache(c, first)["devices"]) == 2

    os.truncate(first, 0)
    wait_until("both disks to fail", 20, lambda: all(d["state"] == "failed" for d in devices(c)))
    load.progress("I/O without sds1's disks")
    assert cache(c, first)["state"] == "failed" and reason(c, "CACHE_FAILED")["severity"] == "degraded"
    assert "failed device" in refusal(c, "cache", "remove", "--sds", "sds1", "--path", first)
    c.wait_in_sync()
    paths = [d["path"] for d in devices(c)]
    follow_advice(c, reason(c, "CACHE_FAILED")["message"])
    assert not devices(c) and not cache(c, first)
    for path in paths:
        c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", path, "--media", "hdd")

    add(c, second, "write-back")
    wait_used(c, second, "dirty_bytes", "write_hits")
    c.ashlar("cache", "remove", "--sds", "sds1", "--path", second, "--wait")
    assert c.ashlar("cache", "list")["caches"] == []
    os.unlink(second)
    load.progress("I/O after the removal")
    c.control("kill", "sds1")
    c.control("start", "sds1")
    wait_until("the disks to open without the SSD", 20, lambda: all(d["state"] == "up" for d in devices(c)))
    c.wait_in_sync()
    load.end()
    codes = {e["code"] for e in c.ashlar("event", "list", "--limit", "1000")["events"]}
    assert {"CACHE_ADDED", "CACHE_FAILED", "CACHE_REMOVED"} <= codes


@pytest.mark.full
def test_dirty_data_and_a_removal_survive_restarts(make_cluster):
    c = start(make_cluster, "--secure")
    load = Load(c, "v", 2)
    path = ssd(c, "ssd")
    add(c, path, "write-back")
    wait_used(c, path, "dirty_bytes")
    assert "is using cache" in refusal(c, "cache", "set", "--sds", "sds1", "--path", path, "--new-path", path + ".typo")
    c.control("kill", "sds1")
    c.wait_down("sds1")
    assert "write-back cache" in refusal(c, "device", "move", devices(c)[0]["name"], "--sds", "sds2")

    os.rename(path, path + ".moved")
    c.control("start", "sds1")
    wait_until("the disks to fail without their SSD", 30, lambda: all(d["state"] == "failed" for d in devices(c)))
    path += ".moved"
    c.ashlar("cache", "set", "--sds", "sds1", "--path", path.removesuffix(".moved"), "--new-path", path)
    wait_until("the cache to return", 70, lambda: cache(c, path)["state"] == "active")
    c.wait_in_sync()
    wait_used(c, path, "dirty_bytes")

    c.control("kill", "sds1")
    c.wait_down("sds1")
    c.ashlar("cache", "remove", "--sds", "sds1", "--path", path)
    assert cache(c, path)["state"] == "removing"
    c.control("kill", c.leader())
    c.control("start", "sds1")
    wait_until("the removal to complete", 60, lambda: c.leader() and not cache(c, path))
    c.wait_in_sync()
    add(c, path, "read")  # a drained SSD needs no --force
    load.end()


def allocate(c, volume):
    """Writes a block into each MiB until the pool is full. Returns the connection and how far it got."""
    h = nbd.NBD()
    h.connect_uri(c.nbd(volume).uri)
    for offset in range(0, h.get_size(), MIB):
        try:
            h.pwrite(b"x" * 4096, offset)
        except nbd.Error as error:
            assert error.errnum == errno.ENOSPC
            return h, offset
    return h, h.get_size()


@pytest.mark.full
def test_caches_change_in_an_unhealthy_cluster(make_cluster):
    """The pool is full, an SDS is down, which keeps a rotation pending, and sds1's clock and the leader change."""
    c = make_cluster("--sds", "3", "--device-size", "256MiB", "--pgs", "32", "--secure")
    clock = restart_with_clock(c, "sds1")
    c.ashlar("pool", "set", "pool1", "--media", "hdd")
    c.ashlar("wait", "healthy")
    c.volume("v", "16MiB")
    c.volume("big", "1GiB")
    load = Load(c, "v", 4)
    load.wait("all of its chunks", 30, lambda: c.allocated("v") == 16 * MIB)
    h, written = allocate(c, "big")
    assert written < h.get_size()
    c.control("kill", "sds3")
    c.wait_down("sds3")
    c.ashlar("security", "rotate", "--no-wait")

    path = ssd(c, "ssd")
    add(c, path, "write-back")
    c.ashlar("cache", "set", "--sds", "sds1", "--ram", "16MiB")
    for offset_s in YEAR, -YEAR:
        clock.set(offset_s)
        drained = cache(c, path)["drained_bytes"]
        wait_until("draining to go on", 30, lambda least=drained + MIB: cache(c, path)["drained_bytes"] > least)
    clock.set(0)
    for offset in range(0, written, MIB):
        h.pwrite(b"y" * 4096, offset)

    c.ashlar("cache", "remove", "--sds", "sds1", "--path", path)
    c.control("kill", c.leader())
    wait_until("the removal to complete", 60, lambda: c.leader() and not cache(c, path))
    os.unlink(path)
    assert c.ashlar("security", "status")["pending"]
    load.end()
    assert all(h.pread(4096, offset) == b"y" * 4096 for offset in range(0, written, MIB))
    assert all(d["state"] == "up" and not d["errors"] for d in devices(c))


@pytest.mark.full
def test_read_caches_only_cost_speed(make_cluster):
    c = start(make_cluster, "--mdm", "1")
    load = Load(c, "v", 3)
    path = ssd(c, "ssd")
    add(c, path, "write-back")
    wait_used(c, path, "dirty_bytes")
    c.ashlar("cache", "set", "--sds", "sds1", "--path", path, "--mode", "read", "--wait")
    c.roll_call()
    assert cache(c, path)["dirty_bytes"] == 0
    c.ashlar("cache", "set", "--sds", "sds1", "--ram", "32MiB")
    wait_used(c, "RAM", "read_hits")
    c.ashlar("cache", "set", "--sds", "sds2", "--ram", "1TiB")
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    wait_until("the size in effect", 20,
               lambda: c.ashlar("cache", "list", "--sds", "sds2")["caches"][0]["size_bytes"] <= memory / 2)
    c.ashlar("cache", "set", "--sds", "sds2", "--ram", "0")

    os.truncate(path, 0)
    warning = reason(c, "CACHE_FAILED")
    load.progress("I/O without the SSD")
    assert warning["severity"] == "warning" and all(d["state"] == "up" and not d["errors"] for d in devices(c))
    follow_advice(c, warning["message"])
    c.ashlar("cache", "set", "--sds", "sds1", "--ram", "0")
    wait_until("both caches to go", 20, lambda: not c.ashlar("cache", "list")["caches"])
    load.end()


@pytest.mark.full
def test_shares_follow_the_hard_disks(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1")
    path = ssd(c, "ssd")
    c.ashlar("device", "set", "sds1-d1", "--media", "ssd")
    assert "no hard disk" in refusal(c, "cache", "add", "--sds", "sds1", "--path", path, "--mode", "read")
    c.ashlar("device", "set", "sds1-d1", "--media", "hdd")
    add(c, path, "write-back", "--shares", "2")
    c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", ssd(c, "d2", 256 * MIB), "--media", "hdd")
    wait_until("the new disk to use its share", 20,
               lambda: [d["cache"] and d["cache"]["state"] for d in devices(c)] == ["active"] * 2)
    c.ashlar("cache", "set", "--sds", "sds1", "--path", path, "--detach", "sds1-d1", "--wait")
    assert cache(c, path)["devices"] == ["sds1-d2"]
    c.ashlar("cache", "set", "--sds", "sds1", "--path", path, "--attach", "sds1-d1", "--wait")
    assert cache(c, path)["state"] == "active" and len(cache(c, path)["devices"]) == 2

    c.ashlar("device", "remove", "sds1-d2", "--wait")
    c.ashlar("cache", "remove", "--sds", "sds1", "--path", path, "--wait")
    add(c, path, "read")  # the removed disk's share needs no --force


@pytest.mark.full
def test_bad_caches_are_refused(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1")
    c.ashlar("device", "set", "sds1-d1", "--media", "hdd")
    with_ext4, alias = ssd(c, "ext4"), os.path.join(c.dir, "alias")
    subprocess.run(["mkfs.ext4", "-q", with_ext4], check=True)
    os.symlink(devices(c)[0]["path"], alias)
    for path, why in ((os.path.join(c.dir, "none"), "No such file"), (ssd(c, "tiny", MIB), "too small"),
                      (with_ext4, "ext4"), (alias, "in use"), (devices(c)[0]["path"], "already device"),
                      (c.dir, "neither"), ("relative", "absolute")):
        assert why in refusal(c, "cache", "add", "--sds", "sds1", "--path", path, "--mode", "write-back")
        assert not c.ashlar("cache", "list")["caches"]
    add(c, with_ext4, "write-back", "--force")
    assert "is a cache" in refusal(c, "device", "add", "--sds", "sds1", "--pool", "pool1", "--path", with_ext4)


@pytest.mark.full
def test_a_pool_can_require_encryption(make_cluster):
    c = make_cluster(*SMALL, "--mdm", "1")
    c.roll_call()
    assert devices(c)[0]["detected_media"]
    if devices(c)[0]["encrypted"]:
        pytest.skip("the test directory is on an encrypted file system")
    assert "not encrypted" in refusal(c, "pool", "set", "pool1", "--require-encryption")
    c.ashlar("pool", "create", "secret", "--require-encryption")
    plain = ssd(c, "plain", 256 * MIB)
    subprocess.run(["mkfs.ext4", "-q", plain], check=True)
    assert "requires encryption" in refusal(c, "device", "add", "--sds", "sds1", "--pool", "secret", "--path", plain,
                                            "--force")
    assert "ext4" in subprocess.run(["blkid", "-p", plain], capture_output=True, text=True, check=True).stdout
