# SPDX-License-Identifier: MIT
"""Damaged blocks on disks behind caches, and on the caches' SSDs."""
import os

import nbd
import pytest

from lib.rot import places, rot
from lib.wait import wait_until

MIB = 1 << 20
SERVERS = ("sds1", "sds2")


def block(word):
    return word.ljust(32, b".") * 128


def disk(c, sds):
    return os.path.join(c.dir, sds, "dev1.img")


def ssd(c, sds):
    return os.path.join(c.dir, f"{sds}.ssd")


def caches(c):
    return c.ashlar("cache", "list")["caches"]


def start(make_cluster, mode):
    """Two servers with one cached disk each, and a client of the volume v."""
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16")
    c.ashlar("pool", "set", "pool1", "--media", "hdd")
    for sds in SERVERS:
        if mode == "ram":
            c.ashlar("cache", "set", "--sds", sds, "--ram", "32MiB")
            continue
        with open(ssd(c, sds), "wb") as f:
            f.truncate(32 * MIB)
        c.ashlar("cache", "add", "--sds", sds, "--path", ssd(c, sds), "--mode", mode)
    wait_until("the caches to start", 20, lambda: [row["state"] for row in caches(c)] == ["active"] * 2)
    c.volume("v", "16MiB")
    h = nbd.NBD()
    h.connect_uri(c.nbd("v").uri)
    return c, h


def scrub(c):
    c.ashlar("scrub", "start", "--pool", "pool1")
    wait_until("the scrub to end", 90, lambda: c.ashlar("scrub", "show", "--pool", "pool1")["state"] == "scheduled")


def write_and_cache(c, h):
    """One block in each of 4 full and 4 otherwise empty chunks. Return: them by offset, once they are on both disks."""
    h.pwrite(b"full" * MIB, 0)
    blocks = {chunk * MIB + 8192: block(b"chunk %d" % chunk) for chunk in range(8)}
    for at, data in blocks.items():
        h.pwrite(data, at)
    h.flush()
    for at, data in list(blocks.items()) * 3:
        assert h.pread(4096, at) == data
    wait_on_disks(c, blocks)
    return blocks


def wait_on_disks(c, blocks):
    for sds in SERVERS:
        wait_until(f"all blocks to be on the disk of {sds}", 30,
                   lambda: all(places(disk(c, sds), data) for data in blocks.values()))


def rot_all(path, blocks):
    rot(path, [at for data in blocks.values() for at in places(path, data)])


@pytest.mark.ci
@pytest.mark.parametrize("mode", ["ram", "read", "write-back"])
def test_a_scrub_repairs_the_disk_behind_a_cache(make_cluster, mode):
    c, h = start(make_cluster, mode)
    blocks = write_and_cache(c, h)
    scrub(c)
    for sds in SERVERS:
        rot_all(disk(c, sds), blocks)
    scrub(c)  # only the caches have the blocks
    wait_on_disks(c, blocks)
    for sds in SERVERS:
        rot_all(disk(c, sds), blocks)
        scrub(c)
        wait_on_disks(c, blocks)
        assert c.fresh("device", "show", f"{sds}-d1")["repaired_blocks"] == 2 * len(blocks)
    assert c.ashlar("scrub", "show", "--pool", "pool1")["lost_blocks"] == 0


def test_a_resync_takes_a_block_that_only_the_cache_of_its_source_has(make_cluster):
    c, h = start(make_cluster, "ram")
    c.control("kill", "sds2")
    blocks = {chunk * MIB: block(b"degraded %d" % chunk) for chunk in range(4)}
    for at, data in blocks.items():
        h.pwrite(data + b"next" * 1024, at)
        assert h.pread(4096, at) == data
    rot_all(disk(c, "sds1"), blocks)
    c.control("start", "sds2")
    c.wait_in_sync()
    wait_on_disks(c, blocks)
