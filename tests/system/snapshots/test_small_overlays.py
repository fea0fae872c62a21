# SPDX-License-Identifier: MIT
"""Scattered writes above snapshots stay small and intact while their chunks are copied, merged and damaged."""
import os
import pathlib
import random

import nbd
import pytest

from lib import migration, sealing
from lib.cluster import DevCluster
from lib.snapshots import MIB, assert_contents, attached, delete_everything, wait_merged
from lib.wait import wait_until

BLOCK = 4096
CHUNKS = 24


class Scattered:
    """A thin volume, and the expected contents of it and its snapshots."""

    def __init__(self, c: DevCluster, written: int = CHUNKS, chunks: int = CHUNKS) -> None:
        self.c, self.rng, self.chunks = c, random.Random(1), chunks
        self.expected = {"v": bytearray(sealing.noise(written) + bytes((chunks - written) * MIB))}
        c.ashlar("volume", "create", "v", "--size", chunks * MIB)
        sealing.write(c, "v", bytes(self.expected["v"][:written * MIB]))

    def snapshot(self, name: str) -> None:
        self.c.ashlar("snapshot", "create", name, "--volume", "v")
        self.expected[name] = bytearray(self.expected["v"])

    def write(self, disk: nbd.NBD, at: int, blocks: int, name: str = "v") -> None:
        data = self.rng.randbytes(blocks * BLOCK)
        disk.pwrite(data, at)
        self.expected[name][at:at + len(data)] = data

    def scatter(self, name: str = "v") -> None:
        """Four writes and a discard in each chunk."""
        with attached(self.c, name) as disk:
            for chunk in range(0, self.chunks * MIB, MIB):
                *written, discarded = (chunk + block * BLOCK for block in self.rng.sample(range(256), 5))
                for at in written:
                    self.write(disk, at, 1, name)
                disk.trim(BLOCK, discarded)
                self.expected[name][discarded:discarded + BLOCK] = bytes(BLOCK)
            disk.flush()

    def delete(self, name: str) -> None:
        self.c.ashlar("volume", "delete", name, "--force", "--purge")
        del self.expected[name]

    def check(self) -> None:
        assert_contents(self.c, self.expected)


def total(c: DevCluster, key: str, pool: str = "pool1") -> int:
    return sum(device[key] or 0 for device in c.ashlar("device", "list", "--pool", pool)["devices"])


def wait_cells(c: DevCluster, layers: int, pool: str = "pool1") -> None:
    """Both replicas of each layer's chunks are small, and no others."""
    wanted = (2 * layers * CHUNKS, 2 * layers * CHUNKS * 4)
    wait_until(f"{wanted} small chunks and cells", 60,
               lambda: (total(c, "small_overlays", pool), total(c, "used_cells", pool)) == wanted, pause=0.1)


def start(make_cluster: sealing.MakeCluster, *shape: object, sds: int = 3) -> DevCluster:
    c = make_cluster("--mdm", 1, "--sds", sds, "--pgs", 16, "--device-size", "256MiB", *shape)
    sealing.unpace(c)
    return c


def three_layers(c: DevCluster) -> Scattered:
    volume = Scattered(c)
    for name in ("first", "second", "third"):
        volume.snapshot(name)
        volume.scatter()
    wait_cells(c, 3)
    return volume


def test_a_rebuild_and_a_merge_keep_cells_small(make_cluster):
    c = start(make_cluster)
    volume = three_layers(c)
    assert sealing.raw_bytes(c) <= (2 * CHUNKS + 3 * 2) * MIB

    c.control("kill", "sds1")
    c.wait_down("sds1")
    c.ashlar("sds", "remove", "sds1", "--force")
    c.wait_in_sync()
    wait_cells(c, 3)
    with sealing.without(c, "sds2"):
        volume.check()
        volume.snapshot("fourth")
        volume.scatter()
    wait_cells(c, 4)
    volume.delete("second")
    wait_merged(c)
    with sealing.without(c, "sds3"):
        volume.check()
    delete_everything(c)


@pytest.mark.ci
def test_cells_survive_a_clone_a_migration_and_more_pgs(make_cluster):
    c = start(make_cluster)
    volume = three_layers(c)
    c.ashlar("volume", "clone", "second", "clone")
    volume.expected["clone"] = bytearray(volume.expected["second"])
    volume.scatter("clone")
    migration.add_pool(c, "--pgs", 16, device_mib=256)
    migration.migrate(c, "v", "pool2")
    wait_cells(c, 4, "pool2")
    wait_cells(c, 0)
    c.ashlar("pool", "set", "pool2", "--pgs", 64)
    c.ashlar("wait", "rebalanced", "--timeout", 120, timeout=140)
    wait_cells(c, 4, "pool2")
    volume.check()


@pytest.mark.ci
def test_a_scrub_repairs_a_cell_on_a_device_that_has_grown(make_cluster):
    c = start(make_cluster, sds=2)
    volume = three_layers(c)
    at = next(at for at in range(0, CHUNKS * MIB, BLOCK)
              if volume.expected["third"][at:at + BLOCK] not in (volume.expected["v"][at:at + BLOCK], bytes(BLOCK))
              and any(volume.expected["v"][at:at + BLOCK]))
    disk = pathlib.Path(c.dir, "sds1", "dev1.img")
    c.control("stop", "sds1")
    c.wait_down("sds1")
    with disk.open("r+b") as file:
        os.pwrite(file.fileno(), b"rot", file.read().index(volume.expected["v"][at:at + BLOCK]))
    os.truncate(disk, 512 * MIB)
    assert c.run("--grow", disk, program="ashlar-sds").returncode == 0
    c.control("start", "sds1")
    c.wait_in_sync()
    sealing.scrub(c)
    c.roll_call()
    assert total(c, "checksum_errors") == 1
    with sealing.without(c, "sds2"):
        volume.check()


def fill(c: DevCluster) -> None:
    c.ashlar("volume", "create", "filler", "--size", "1GiB")
    with attached(c, "filler") as disk, pytest.raises(nbd.Error, match="No space"):
        for at in range(0, 1024 * MIB, MIB):
            disk.pwrite(bytes(BLOCK), at)


@pytest.mark.ci
def test_a_full_pool_overwrites_cells_and_keeps_its_spare_through_a_merge(make_cluster):
    c = start(make_cluster, sds=2)
    volume = Scattered(c, written=0)
    for name, first in (("first", 10), ("second", 100)):
        volume.snapshot(name)
        with attached(c, "v") as disk:
            for chunk in range(0, CHUNKS * MIB, MIB):
                volume.write(disk, chunk + first * BLOCK, 35)
    fill(c)
    wait_until("the pool to be reported as full", 30, lambda: "POOL_FULL" in sealing.reasons(c), pause=0.1)
    c.roll_call()
    assert len({device["used_bytes"] for device in c.ashlar("device", "list")["devices"]}) == 1
    used = sealing.raw_bytes(c)
    with attached(c, "v") as disk:
        for chunk in range(0, CHUNKS * MIB, MIB):
            volume.write(disk, chunk + 100 * BLOCK, 35)
            with pytest.raises(nbd.Error, match="No space"):
                volume.write(disk, chunk + 90 * BLOCK, 100)
        for clear, at in ((disk.trim, 110 * BLOCK + 512), (disk.zero, 104 * BLOCK + 512)):  # parts of two cells each
            clear(2 * BLOCK, at)
            volume.expected["v"][at:at + 2 * BLOCK] = bytes(2 * BLOCK)
    volume.delete("second")  # each chunk would take an extent, and free 70 cells
    wait_until("the reason why the merge waits", 30,
               lambda: "merge of deleted snapshots waits" in c.run("snapshot", "merges").stdout, pause=0.2)
    assert sealing.raw_bytes(c) <= used + 2 * MIB
    c.ashlar("volume", "delete", "filler", "--force", "--purge")
    wait_merged(c)
    assert not c.status()["degraded_pgs"]
    volume.check()
