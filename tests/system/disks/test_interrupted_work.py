# SPDX-License-Identifier: MIT
"""The cluster crashes at an awkward moment, and one disk is damaged. No data from before the last second may suffer."""
import os
import pathlib
import random
import signal
import threading
import time

import nbd
import pytest

from lib import sealing
from lib.crc import crc32c
from lib.disk_image import BLOCK, MIB, DiskImage
from lib.outages import describe, is_reported
from lib.snapshots import connect, wait_merged
from lib.wait import wait_until

pytestmark = pytest.mark.full
VICTIM = "sds1"


class Story:
    def __init__(self, make_cluster, servers, chunks, replicas=2):
        self.c = make_cluster("--mdm", 1, "--sds", servers, "--replicas", replicas, "--pgs", 16,
                              "--device-size", "256MiB", "--reactors", 1)
        sealing.unpace(self.c)
        self.c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
        self.c.volume("v", chunks * MIB)
        self.chunks = range(0, chunks * MIB, MIB)
        self.rng = random.Random(1)
        self.blocks = {}
        self.connect()

    def connect(self):
        self.server = self.c.nbd("v")
        self.client = connect(self.server.uri)

    @property
    def disk(self):
        return DiskImage(pathlib.Path(self.c.dir, VICTIM, "dev1.img"))

    def write(self, block, tag, flush=True):
        for at in (chunk + block * BLOCK for chunk in self.chunks):
            self.blocks[at] = f"{tag}@{at}".encode().ljust(32) + self.rng.randbytes(BLOCK - 32)
            self.client.pwrite(self.blocks[at], at)
        if flush:
            self.client.flush()

    def wait_labelled(self):
        """By then the checksums of all writes are in the journal too."""
        for _ in range(2):
            since = time.monotonic()
            wait_until("a label", 30, lambda since=since: time.monotonic() > since + 1 and
                       not self.disk.unlabelled_journal())

    def journal(self):
        return self.disk.read(self.disk.journal_offset, self.disk.journal_blocks * BLOCK)

    def lose_journal_end(self, old_journal):
        disk = self.disk
        for at in disk.unlabelled_journal():
            disk.write(at, old_journal[at - disk.journal_offset:][:BLOCK])

    def crash(self, pids=None):
        for pid in (pids or {}).values():
            os.kill(pid, signal.SIGKILL)
        self.c.control("kill", "--host", "all")
        self.server.proc.kill()

    def wrong_blocks(self):
        found = {at: bytes(self.client.pread(BLOCK, at)) for at in self.blocks}
        return {at: describe(data) for at, data in found.items() if data != self.blocks[at]}

    def restart(self):
        self.c.control("start", "all")
        self.connect()
        self.client.pread(BLOCK, MIB - BLOCK)
        self.c.ashlar("wait", "healthy", "--timeout", 120, timeout=140)

    def restart_and_check(self, then_without=VICTIM):
        self.restart()
        assert self.wrong_blocks() == {}
        self.c.control("kill", then_without)
        assert self.wrong_blocks() == {}

    def wait_reported(self):
        wait_until("the event", 30, lambda: any(
            event["code"] == "BLOCKS_DIFFERED" for event in self.c.ashlar("event", "list", "--limit", 1000)["events"]))

    def kill_other_servers(self):
        for name in sorted(name for name in self.c.pids() if name.startswith("sds") and name != VICTIM):
            self.c.control("kill", name)
            self.c.wait_down(name)

    def damage_first_blocks(self):
        disk = self.disk
        damaged = [at for at in map(disk.data, range(2 * len(self.chunks))) if disk.read(at) in self.blocks.values()]
        assert damaged
        for at in damaged:
            disk.write(at, self.rng.randbytes(BLOCK))


@pytest.mark.parametrize("replicas", (2, 3))
@pytest.mark.parametrize("others_late, idle", [(False, False), (True, False), (True, True)])
def test_the_last_server_to_crash_has_damaged_blocks(make_cluster, replicas, others_late, idle):
    story = Story(make_cluster, replicas, 16, replicas)
    story.write(0, "old")
    story.wait_labelled()
    story.write(100, "hot")
    story.kill_other_servers()
    if idle:
        time.sleep(8)  # after 5 s the chunks are no longer hot, so the damage is a plain checksum error
    story.crash()
    story.damage_first_blocks()
    if others_late:
        story.c.control("start", "mdm", VICTIM)
        story.connect()
        story.client.pread(BLOCK, MIB - BLOCK)
        others = threading.Timer(2, story.c.control, ("start", "all"))
        others.start()
        assert story.wrong_blocks() == {}
        others.join()
        story.server.proc.kill()
    story.restart_and_check()
    if not idle:
        story.wait_reported()


def test_a_server_that_lost_its_cache_earlier_repairs_the_last_one_to_crash(make_cluster):
    story = Story(make_cluster, 2, 16)
    story.write(0, "old")
    story.wait_labelled()
    story.write(100, "hot")
    story.kill_other_servers()
    wait_until("the checksum barrier", 30, lambda: story.disk.checksummed_version)
    story.crash()
    DiskImage(pathlib.Path(story.c.dir, "sds2", "dev1.img")).count_cache_loss()
    story.damage_first_blocks()
    story.restart_and_check()


@pytest.mark.parametrize("replicas", (2, 3))
def test_the_last_server_to_crash_has_written_beside_damaged_blocks(make_cluster, replicas):
    story = Story(make_cluster, replicas, 16, replicas)
    story.write(0, "old")
    story.write(100, "old")
    story.wait_labelled()
    story.kill_other_servers()
    story.write(100, "overwritten")
    story.write(101, "first")
    story.crash()
    story.damage_first_blocks()
    story.restart_and_check()


def test_the_last_server_to_crash_keeps_the_writes_that_only_it_has(make_cluster):
    story = Story(make_cluster, 2, 16)
    story.write(0, "old")
    story.wait_labelled()
    story.write(100, "hot")
    story.kill_other_servers()
    pid = story.c.pids()[VICTIM]
    story.write(0, "new")
    story.crash({VICTIM: pid})
    story.restart_and_check()


def test_a_flush_of_the_last_server_alone_survives_a_power_cut_of_both(make_cluster):
    story = Story(make_cluster, 2, 8)
    story.write(0, "old")
    story.wait_labelled()
    other, pids = DiskImage(pathlib.Path(story.c.dir, "sds2", "dev1.img")), story.c.pids()
    old = {at: other.read(at) for at in map(other.data, range(16)) if other.read(at, 3) == b"old"}
    story.write(0, "new", flush=False)
    os.kill(pids["sds2"], signal.SIGKILL)
    story.client.flush()
    story.crash({VICTIM: pids[VICTIM]})
    for at, data in old.items():
        other.write(at, data)
    for disk in (other, story.disk):
        disk.count_cache_loss()
    story.restart_and_check()


def self_checksummed(text):
    """Like ext4's metadata. All such blocks have the same CRC32C."""
    body = text.encode().ljust(BLOCK - 4)
    return body + (crc32c(body) ^ 0xffffffff).to_bytes(4, "little")


@pytest.mark.parametrize("other_is_stale", (False, True))
def test_a_lost_write_of_a_block_that_ends_in_its_own_crc(make_cluster, other_is_stale):
    story = Story(make_cluster, 2, 8)
    old, new = self_checksummed("old"), self_checksummed("new")
    assert crc32c(old) == crc32c(new)
    for block in (old, new):
        if other_is_stale and block is new:
            story.kill_other_servers()
        for at in story.chunks:
            story.blocks[at] = block
            story.client.pwrite(block, at)
        story.client.flush()
    disk = story.disk
    lost = [at for at in map(disk.data, range(16)) if disk.read(at) == new]
    assert len(lost) == len(story.chunks)
    for at in lost:
        disk.write(at, old)
    if other_is_stale:  # its version is no repair
        story.c.control("start", "sds2")
        story.c.wait_in_sync()
        for at in story.chunks:
            with pytest.raises(nbd.Error):
                story.client.pread(BLOCK, at)
        return
    assert story.wrong_blocks() == {}
    sealing.scrub(story.c)
    story.c.control("kill", "sds2")
    assert story.wrong_blocks() == {}


def test_a_scrub_keeps_the_marker_of_a_grown_disk(make_cluster):
    story = Story(make_cluster, 2, 8)
    story.write(0, "old")
    story.c.control("stop", VICTIM)
    os.truncate(story.disk.path, 8192 * MIB)
    assert story.c.run("--grow", story.disk.path, program="ashlar-sds").returncode == 0
    story.c.control("start", VICTIM)
    story.c.ashlar("wait", "healthy", "--timeout", 120, timeout=140)
    marker = story.disk.read(story.disk.checksum_offset - BLOCK)
    sealing.scrub(story.c)
    assert any(marker) and story.disk.read(story.disk.checksum_offset - BLOCK) == marker


def test_a_lost_discard_of_sealed_data_is_reported(make_cluster):
    story = Story(make_cluster, 3, 32)
    story.c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1")
    story.write(0, "old")
    story.write(1, "old")
    sealing.seal(story.c, "v")
    story.wait_labelled()
    pids, journal = story.c.pids(), story.journal()
    for at in story.chunks:
        story.client.aio_zero(BLOCK, at)
    while story.client.aio_in_flight():
        story.client.poll(-1)
    story.client.flush()
    story.crash(pids)
    story.lose_journal_end(journal)
    story.restart()
    undone = [at for at in story.chunks if any(story.client.pread(BLOCK, at))]
    for at in undone:  # none if a label was written just before the crash
        wait_until(f"an event to name {at}", 10, lambda at=at: is_reported(story.c, ("v", at)))


def test_a_split_keeps_the_witnesses(make_cluster):
    story = Story(make_cluster, 2, 16)
    c = story.c
    story.write(0, "old")
    story.wait_labelled()
    story.write(100, "hot")
    story.crash()
    story.damage_first_blocks()
    c.control("start", "mdm", VICTIM)
    wait_until("the PGs to restart", 30, lambda: (
        (status := c.status())["degraded_pgs"], status["failed_pgs"]) == (16, 0))
    c.ashlar("pool", "set", "pool1", "--pg-count", 32)
    wait_until("the split", 30, lambda: c.status()["degraded_pgs"] == 32)
    story.restart_and_check()


def snapshot_and_write(story, block):
    story.c.ashlar("snapshot", "create", "--volume", "v", "--name", "snapshot")
    story.write(block, "new")
    story.wait_labelled()


def test_a_block_is_damaged_just_after_a_merge_has_copied_it(make_cluster):
    story = Story(make_cluster, 2, 40)
    story.write(0, "old")
    snapshot_and_write(story, 1)
    disk, pids = story.disk, story.c.pids()
    targets = [disk.data(extent, 1) for extent in range(84) if disk.read(disk.data(extent)).startswith(b"old")]
    deletion = threading.Thread(target=story.c.run, args=("volume", "delete", "snapshot", "--force", "--purge"))
    deletion.start()
    copied, deadline = [], time.monotonic() + 60
    while len(copied) < 16:
        copied += [at for at in targets if at not in copied and disk.read(at, 3) == b"new"]
        assert time.monotonic() < deadline
    story.crash(pids)
    deletion.join()
    for at in copied[-4:]:
        disk.write(at, story.rng.randbytes(BLOCK))
    story.restart_and_check()


def test_the_journal_end_is_lost_just_after_a_merge(make_cluster):
    story = Story(make_cluster, 3, 12)
    story.write(0, "old")
    snapshot_and_write(story, 1)
    journal, pids = story.journal(), story.c.pids()
    story.c.ashlar("volume", "delete", "snapshot", "--force", "--purge")
    wait_merged(story.c)
    story.crash(pids)
    story.lose_journal_end(journal)
    story.restart_and_check()


def test_shards_that_are_lost_with_the_journal_end_are_rebuilt_without_a_scrub(make_cluster):
    story = Story(make_cluster, 4, 24)
    c = story.c
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1")
    for block in range(16):
        story.write(block, "old")
    sealing.seal(c, "v")
    sealing.wait_protected(c)
    story.wait_labelled()
    journal, pids = story.journal(), c.pids()
    c.ashlar("pool", "set", "pool1", "--compression", "zstd")
    c.ashlar("volume", "seal", "v")
    wait_until("records of new shards", 30, lambda: len(story.disk.unlabelled_journal()) >= 8)
    story.crash(pids)
    story.lose_journal_end(journal)
    story.restart()
    sealing.wait_protected(c)
    c.control("kill", "sds2")
    assert story.wrong_blocks() == {}


def discard_pages_and_data(story, extents):
    disk = story.disk
    disk.write(disk.checksum_offset, bytes(disk.data(extents) - disk.checksum_offset))


def wait_refused(c):
    wait_until("the refusal", 60, lambda: any("its metadata is damaged" in reason["message"]
                                              for reason in c.status()["reason_details"]))


@pytest.mark.parametrize("later_writes", (False, True))
def test_a_wide_discard_hits_the_last_server_to_stop(make_cluster, later_writes):
    story = Story(make_cluster, 2, 8)
    c = story.c
    story.write(0, "old")
    c.control("stop", "sds2")
    c.wait_down("sds2")
    if later_writes:
        story.write(1, "new")
    story.server.proc.kill()
    c.control("stop", "all")
    discard_pages_and_data(story, 2)
    c.control("start", "all")
    wait_refused(c)
    c.ashlar("volume", "unmap", "v", "sdc1", "--force")
    if later_writes:
        c.ashlar("device", "accept-rollback", f"{VICTIM}-d1", "--accept-data-loss")
    else:
        c.ashlar("device", "remove", f"{VICTIM}-d1", "--force", "--accept-data-loss")
    wait_until("every PG to serve", 90, lambda: not c.status()["failed_pgs"])
    c.ashlar("volume", "map", "v", "sdc1")
    story.connect()
    lost = 0
    for at, data in story.blocks.items():
        try:
            assert story.client.pread(BLOCK, at) == data
        except nbd.Error:
            lost += 1
    assert lost == (4 if later_writes else 0)


def test_a_wide_discard_hits_a_running_server(make_cluster):
    story = Story(make_cluster, 3, 96)
    story.write(0, "old")
    story.c.ashlar("scrub", "pause", "pool1")
    story.c.control("stop", VICTIM)
    story.c.control("start", VICTIM)
    story.c.wait_in_sync()
    discard_pages_and_data(story, 96)
    story.c.ashlar("scrub", "resume", "pool1")
    story.c.ashlar("scrub", "start", "pool1")
    assert story.wrong_blocks() == {}
    wait_until("the disk to fail", 20, lambda: story.c.ashlar("device", "show", f"{VICTIM}-d1")["state"] != "up")
    story.c.wait_in_sync()
    story.c.control("kill", "sds2")
    assert story.wrong_blocks() == {}


def test_a_disk_is_not_grown_over_a_wide_discard(make_cluster):
    story = Story(make_cluster, 2, 8)
    story.write(0, "old")
    story.c.control("stop", VICTIM)
    discard_pages_and_data(story, 8)
    os.truncate(story.disk.path, 512 * MIB)
    grown = story.c.run("--grow", story.disk.path, program="ashlar-sds")
    assert grown.returncode and "its metadata may be damaged" in grown.stderr
    story.c.control("start", VICTIM)
    wait_refused(story.c)
