# SPDX-License-Identifier: MIT
"""Crashes of hard disks whose activity logs have open zones."""
import os
import signal

import nbd
import pytest

from lib import sealing
from lib.disk_image import BLOCK, MIB
from lib.replicas import compare_copies
from lib.rot import rot
from lib.snapshots import connect
from lib.wait import wait_until
from lib.zones import CHUNKS, UNTOUCHED, WRITTEN, Blocks, image

BOTH = ("sds1", "sds2")
ALARMS = {"BLOCKS_DIFFERED", "BLOCKS_LOST", "COPIES_DIFFERED"}


class Rig(Blocks):
    """Two hard disks that mirror a volume of cold chunks."""

    def __init__(self, make_cluster, prepare=lambda rig: None):
        super().__init__()
        self.c = c = make_cluster("--mdm", 1, "--sds", 2, "--pgs", 16, "--device-size", "512MiB", "--reactors", 1)
        sealing.unpace(c)
        c.ashlar("pool", "set", "pool1", "--media", "hdd", "--rebuild-grace", 3600)
        c.volume("v", CHUNKS * MIB)
        self.disk = connect(c.nbd("v").uri)
        self.write(self.disk, range(CHUNKS))
        prepare(self)
        c.control("stop", "sds")
        self.start(*BOTH)

    def start(self, *names):
        self.c.control("start", *names)
        assert not self.wrong(self.disk)
        self.c.ashlar("wait", "healthy", "--timeout", 60, timeout=80)

    def kill(self, *names):
        pids = self.c.pids()
        for name in names:
            os.kill(pids[name], signal.SIGKILL)
        self.c.control("kill", *names)

    def crash(self, *names):
        self.overwrite(self.disk)
        self.kill(*names)
        assert all(image(self.c.dir, name).zoned_extents() for name in names)

    def damage(self, name, chunks):
        """Those that lie in an open zone."""
        disk = image(self.c.dir, name)
        blocks = {self.expected[chunk] for chunk in chunks}
        offsets = [at for at in map(disk.data, disk.zoned_extents()) if disk.read(at) in blocks]
        assert offsets
        rot(disk.path, offsets)

    def check(self, tmp_path):
        assert not self.wrong(self.disk)
        compare_copies(self.c, tmp_path)
        assert not self.wrong(self.disk)

    def alarms(self):
        return ALARMS & {event["code"] for event in self.c.ashlar("event", "list", "--limit", 1000)["events"]}


@pytest.mark.parametrize("victims", [pytest.param(BOTH[:1], id="one", marks=pytest.mark.full),
                                     pytest.param(BOTH, id="all", marks=pytest.mark.ci)])
def test_a_crash_loses_no_overwrite_and_damage_in_a_zone_is_repaired(make_cluster, tmp_path, victims):
    rig = Rig(make_cluster)
    rig.crash(*victims)
    for number, name in enumerate(victims):
        rig.damage(name, UNTOUCHED[number::2])
    rig.start(*victims)
    rig.check(tmp_path)


@pytest.mark.full
def test_a_lost_block_stays_lost_after_a_crash(make_cluster, tmp_path):
    rig = Rig(make_cluster)
    lost = UNTOUCHED[0]
    data = rig.expected.pop(lost)
    pages = {}
    for disk in (image(rig.c.dir, name) for name in BOTH):
        extent, = (extent for extent in range(disk.extents) if disk.read(disk.data(extent)) == data)
        rot(disk.path, [disk.data(extent)])
        pages[disk] = extent, disk.read(disk.checksum_page(extent))

    def expect_error():
        with pytest.raises(nbd.Error, match="EIO"):
            rig.disk.pread(BLOCK, lost * MIB)
    expect_error()
    wait_until("the corruption to be recorded", 10, lambda: all(
        disk.read(disk.checksum_page(extent)) != page for disk, (extent, page) in pages.items()))
    rig.crash(*BOTH)
    assert all(extent in disk.zoned_extents() for disk, (extent, _) in pages.items())
    rig.c.control("start", *BOTH)
    expect_error()
    rig.c.wait_in_sync()
    expect_error()
    rig.write(rig.disk, [lost])
    rig.check(tmp_path)


@pytest.mark.full
def test_a_crashed_replica_keeps_the_blocks_that_are_damaged_on_its_primary(make_cluster, tmp_path):
    """The zones bring them into the resync, and the primary has no other source."""
    rig = Rig(make_cluster)
    rig.crash("sds1")
    disk = image(rig.c.dir, "sds2")
    blocks = {rig.expected[chunk] for chunk in UNTOUCHED}
    rot(disk.path, [at for at in map(disk.data, range(disk.extents)) if disk.read(at) in blocks])
    rig.c.wait_down("sds1")
    rig.c.control("start", "sds1")
    rig.c.wait_in_sync()
    assert not rig.wrong(rig.disk)
    sealing.scrub(rig.c)
    rig.check(tmp_path)


@pytest.mark.full
def test_a_last_replica_takes_damaged_blocks_of_a_zone_from_the_stale_one(make_cluster, tmp_path):
    rig = Rig(make_cluster)
    rig.kill("sds2")
    rig.c.wait_down("sds2")
    rig.crash("sds1")
    rig.damage("sds1", UNTOUCHED)
    rig.c.control("start", "sds1")
    rig.write(rig.disk, WRITTEN)
    rig.start("sds2")
    rig.check(tmp_path)


@pytest.mark.full
def test_crashes_above_a_snapshot_and_during_its_merge(make_cluster, tmp_path):
    def add_layer(rig):
        rig.c.ashlar("snapshot", "create", "--volume", "v", "--name", "s")
        for chunk in WRITTEN:  # these get extents, and the others small overlays
            rig.disk.pwrite(os.urandom(MIB // 2), chunk * MIB)
        rig.write(rig.disk, range(CHUNKS))
    rig = Rig(make_cluster, add_layer)
    rig.write(rig.disk, UNTOUCHED)
    rig.crash(*BOTH)
    rig.start(*BOTH)
    assert not rig.alarms()  # a merge in flight may raise one
    rig.c.ashlar("volume", "delete", "s")
    rig.overwrite(rig.disk)
    rig.kill(*BOTH)
    rig.start(*BOTH)
    wait_until("the merge", 60, lambda: not rig.c.ashlar("pool", "show", "pool1")["snapshot_bytes"])
    rig.check(tmp_path)


@pytest.mark.full
def test_crashes_after_a_write_back_cache_is_added_and_removed(make_cluster, tmp_path):
    rig = Rig(make_cluster)
    ssd = tmp_path / "ssd"
    ssd.touch()
    os.truncate(ssd, 64 * MIB)
    rig.overwrite(rig.disk)
    rig.c.ashlar("cache", "add", "--sds", "sds1", "--path", ssd, "--mode", "write-back", "--device", "sds1-d1")
    wait_until("dirty data", 20, lambda: (
        rig.write(rig.disk, UNTOUCHED) or rig.c.ashlar("cache", "list")["caches"][0]["dirty_bytes"]))
    rig.kill(*BOTH)
    rig.start(*BOTH)
    rig.c.ashlar("cache", "remove", "--sds", "sds1", "--path", ssd, "--wait")
    rig.crash(*BOTH)
    rig.start(*BOTH)
    rig.check(tmp_path)
    assert not rig.alarms()
