# SPDX-License-Identifier: MIT
"""What a flush has made durable, as the disks see it."""
import os
import random
import shutil

import pytest

from lib import migration, sealing
from lib.disk_image import BLOCK, MIB
from lib.load import Threads
from lib.snapshots import connect
from lib.volatile_disk import VolatileDisk
from lib.wait import wait_until

HAS_FUSE = shutil.which("nbdfuse") and os.access("/dev/fuse", os.W_OK)
pytestmark = [pytest.mark.full, pytest.mark.skipif(not HAS_FUSE, reason="needs nbdfuse and /dev/fuse")]
SDSS = ("sds1", "sds2", "sds3")
CHUNKS = 12


@pytest.fixture(name="disks")
def fixture_disks(tmp_path):
    """Two for each SDS. A test names this fixture first, so that they outlast their users."""
    disks = [VolatileDisk(tmp_path / f"disk{number}", 256 * MIB) for number in range(2 * len(SDSS))]
    yield disks
    for disk in disks:
        disk.close()


class Commits(Threads):
    """Each volume commits two overwrites at a time, because a single one would get FUA."""

    def __init__(self, c, disks, volumes):
        self.disks, self.replicas = disks, 2
        self.needed = 0  # flushes that found a write only in a cache
        for volume in volumes:
            c.volume(volume, CHUNKS * MIB)
        super().__init__([connect(c.nbd(volume).uri) for volume in volumes])

    def holders(self, block):
        return sum(disk.has_flushed(block) for disk in self.disks)

    def work(self, handle):
        while not self.stop.is_set():
            blocks = {chunk: os.urandom(BLOCK) for chunk in random.sample(range(CHUNKS), 2)}
            for chunk, block in blocks.items():
                handle.pwrite(block, chunk * MIB)
            self.stop.wait(random.choice((0, 0, 0.02)))  # a window for the events
            self.needed += any(self.holders(block) < 2 for block in blocks.values())
            replicas = self.replicas
            handle.flush()
            assert min(map(self.holders, blocks.values())) >= min(replicas, self.replicas)

    def proceed(self):
        """Until some more flushes had something to do."""
        goal = self.needed + 30
        wait_until("commits", 30, lambda: self.check() or self.needed >= goal)


def test_a_flush_reaches_every_replica_whatever_happened_since_the_write(disks, loop, make_cluster, tmp_path):
    for sds, disk in zip(SDSS, disks):
        (tmp_path / "cluster0" / sds).mkdir(parents=True)
        (tmp_path / "cluster0" / sds / "dev1.img").symlink_to(loop(disk.path, "--direct-io=on"))
    c = make_cluster("--mdm", 1, "--sds", len(SDSS), "--pgs", 16, "--device-size", "256MiB")
    c.ashlar("pool", "create", "pool2")
    for sds, disk in zip(SDSS, disks[len(SDSS):]):
        (tmp_path / "cluster0" / sds / "dev2.img").symlink_to(loop(disk.path, "--direct-io=on"))
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", tmp_path / "cluster0" / sds / "dev2.img")
    for pool in migration.POOLS:
        sealing.unpace(c, pool)
    load = Commits(c, disks, ("a", "b"))
    try:
        load.proceed()
        for number in range(3):
            c.ashlar("snapshot", "create", "--volume", "a", "--name", f"s{number}")
            load.proceed()
        c.ashlar("volume", "delete", "s1")
        migration.migrate(c, "a", "pool2")
        load.proceed()
        c.ashlar("device", "remove", "sds1-d1", "--wait", "--timeout", 80, timeout=100)
        load.proceed()
        load.replicas = 1
        c.control("kill", "sds2")
        load.proceed()
        c.control("start", "sds2")
        c.wait_in_sync()
        load.replicas = 2
        load.proceed()
        c.wait_balanced()
    finally:
        load.finish()
