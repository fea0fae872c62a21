# SPDX-License-Identifier: MIT
"""Disks that still work, but not well."""
import contextlib
import os
import signal

import nbd
import pytest

from lib.cluster import DevCluster
from lib.load import Load
from lib.rot import places, rot
from lib.wait import wait_until

MIB = 1 << 20


def device_of(c, sds):
    return next(d for d in c.ashlar("device", "list")["devices"] if d["sds"] == sds)


def test_a_slow_disk_is_failed_out_and_readmitted(make_cluster):
    """One disk answers, but much later than the others. Its copies are made anew elsewhere; no I/O fails. It stays out
    until somebody says that it is well."""
    c = make_cluster("--sds", "6", "--fault-sets", "3", "--device-size", "1GiB", "--pgs", "256", "--breakable", "sds1")
    c.volume("v", "64MiB")
    load = Load(c, "v", 1)
    try:
        c.ashlar("pool", "set", "--pool", "pool1", "--slow-seconds", "10")
        c.control("disk", "slow", "sds1")
        wait_until("the disk to be failed out", 120, lambda: "failed_out" in device_of(c, "sds1"))
        assert "times slower" in device_of(c, "sds1")["failed_out"]
        assert [d["name"] for d in c.ashlar("device", "list")["devices"] if d["state"] != "up"] == ["sds1-d1"]
        c.wait_in_sync(90)
        assert any("was evicted" in r for r in c.status()["reasons"])
        load.progress("I/O to go on without the disk")
        c.control("disk", "well", "sds1")
        c.ashlar("device", "readmit", "--device", "sds1-d1")
        wait_until("the disk to be taken back", 120, lambda: device_of(c, "sds1")["state"] == "up")
        load.end()
    finally:
        load.kill()


def test_a_stuck_disk_does_not_hold_up_its_neighbour(make_cluster):
    """One of two disks of a server answers nothing, with more on its way to it than the kernel has threads and room for.
    It alone is given up: flushes of the other one go on."""
    c = make_cluster("--mdm", "1", "--sds", "3", "--devices", "2", "--device-size", "512MiB", "--pgs", "64", "--breakable", "sds1")
    c.volume("v", "128MiB")
    fill = c.run("--volume", "v", "--rw", "write", "--bs", "1m", "--fill", "--runtime", "1", program="ashlar-load")
    assert fill.returncode == 0, fill.stderr
    load = Load(c, "v", 1, rw="randwrite", qd="1024")
    disk = c.data()["nodes"]["sds1"]["disks"][0]["pid"]

    def states():
        return {d["name"]: d["state"] for d in c.ashlar("device", "list")["devices"] if d["sds"] == "sds1"}
    try:
        os.kill(disk, signal.SIGSTOP)
        wait_until("a disk to be given up", 60, lambda: "failed" in states().values())
        load.progress("I/O to go on without it")
        assert states() == {"sds1-d1": "failed", "sds1-d2": "up"}
    finally:
        os.kill(disk, signal.SIGCONT)
        load.kill()


@contextlib.contextmanager
def new_volume(c, name, size):
    """An NBD client of it."""
    c.volume(name, size)
    h = nbd.NBD()
    server = c.nbd(name)
    h.connect_uri(server.uri)
    yield h
    h.shutdown()
    server.stop()


def write_blocks(h, word):
    """Writes a block of its own into each of 16 chunks, at 8 KiB. Return: the blocks."""
    blocks = [(word + b" %06d, as it was written\n" % chunk) * 128 for chunk in range(16)]
    for chunk, block in enumerate(blocks):
        h.pwrite(block, chunk * MIB + 8192)
    h.flush()
    return blocks


@pytest.fixture(scope="module")
def three(tmp_path_factory):
    """1 MDM, 3 SDSs with one small file each."""
    c = DevCluster(tmp_path_factory.mktemp("sick") / "cluster", "--mdm", "1", "--sds", "3", "--device-size", "256MiB", "--pgs", "64")
    yield c
    c.down()


def test_rot_is_found_and_healed_without_a_read(three):
    """Bytes of one copy change on the disk, under the running system. Nobody reads the volume; a scrub finds and repairs them."""
    c = three
    with new_volume(c, "v", "32MiB") as h:
        mark = b"nobody will read this for years "
        for chunk in range(32):
            h.pwrite(mark * 128, chunk * MIB + 8192)  # 4 KiB each
        h.flush()
        disk = os.path.join(c.dir, "sds2", "dev1.img")
        held = places(disk, mark * 128)
        assert held, "sds2 has no copy of anything"
        rot(disk, held)
        assert not places(disk, mark * 128)
        c.ashlar("scrub", "start", "--pool", "pool1")
        wait_until("the scrub to end", 90, lambda: c.ashlar("scrub", "show", "--pool", "pool1")["state"] == "scheduled")
        assert places(disk, mark * 128) == held
        assert c.fresh("device", "show", "--device", "sds2-d1")["repaired_blocks"] == len(held)
        assert c.ashlar("scrub", "show", "--pool", "pool1")["different_blocks"] == 0
        wait_until("the errors to be told", 30, lambda: any(e["code"] == "DEVICE_ERRORS" and "sds2-d1" in e["object"]
                                                           for e in c.ashlar("event", "list")["events"]))


def test_what_only_the_returning_copy_can_read_is_kept(three):
    """While a server is away a block rots on the copy that is left. The one that returns still has it."""
    c = three
    with new_volume(c, "w", "16MiB") as h:
        blocks = write_blocks(h, b"chunk")
        disks = [os.path.join(c.dir, sds, "dev1.img") for sds in ("sds1", "sds2", "sds3")]
        returning = [chunk for chunk, block in enumerate(blocks) if places(disks[1], block)]
        assert returning, "sds2 has no copy of anything"
        c.control("kill", "sds2")
        for chunk in returning:
            h.pwrite(b"new" * 1365 + b"!", chunk * MIB)  # so that the copies are compared
            for path in (disks[0], disks[2]):
                rot(path, places(path, blocks[chunk]))
        c.control("start", "sds2")
        c.wait_in_sync()
        for chunk, block in enumerate(blocks):
            assert h.pread(4096, chunk * MIB + 8192) == block, f"chunk {chunk}"


def test_a_late_return_brings_back_what_others_cannot_read(three):
    """A server is away for longer than the grace time. What it had is made anew, without the blocks that have rotted on the
    copy that is left; then it returns after all."""
    c = three
    with new_volume(c, "late", "16MiB") as h:
        blocks = write_blocks(h, b"piece")
        disks = [os.path.join(c.dir, sds, "dev1.img") for sds in ("sds1", "sds2", "sds3")]
        late = [chunk for chunk, block in enumerate(blocks) if places(disks[1], block)]
        assert late, "sds2 has no copy of anything"
        held = [(path, [at for chunk in late for at in places(path, blocks[chunk])]) for path in (disks[0], disks[2])]
        c.control("kill", "sds2")
        for path, offsets in held:
            rot(path, offsets)
        c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "1")
        c.wait_down("sds2")
        c.wait_in_sync()
        for chunk in late:
            with pytest.raises(nbd.Error):
                h.pread(4096, chunk * MIB + 8192)
        c.control("start", "sds2")

        def readable():
            try:
                return [h.pread(4096, chunk * MIB + 8192) for chunk in range(16)] == blocks
            except nbd.Error:
                return False
        wait_until("all to be readable again", 90, readable)
    c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "60")
    c.wait_in_sync()


def test_a_disk_that_vanishes_is_missed_though_nobody_uses_it(three):
    """A file is cut off, and no client does anything: its copies are made anew on the others all the same, before another
    server is lost."""
    c = three
    c.ashlar("scrub", "pause", "--pool", "pool1")  # it would look there, too
    with new_volume(c, "idle", "16MiB") as h:
        h.pwrite(b"idle" * (4 * MIB), 0)
        h.flush()
        with open(os.path.join(c.dir, "sds3", "dev1.img"), "r+b") as f:
            f.truncate(0)
        wait_until("the disk to be missed", 60, lambda: device_of(c, "sds3")["state"] == "failed")
        c.wait_in_sync()
        c.control("kill", "sds1")
        assert h.pread(16 * MIB, 0) == b"idle" * (4 * MIB)
