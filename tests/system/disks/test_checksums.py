# SPDX-License-Identifier: MIT
"""Silent corruption on a device that has lost checksums, in a crash or with its checksum pages."""
import errno
import mmap
import os
import struct

import nbd
import pytest

from lib.wait import wait_until

CHUNKS = 16
LABEL_CSUM_OFFSET = 200  # followed by the offset of the data
BOTH = ("sds1", "sds2")


def block(chunk, index):
    return b"BLOCK-%02d-%03d----" % (chunk, index) * 256


class Mirror:
    """Two servers, and a volume with four recognisable blocks in each chunk."""

    def __init__(self, cluster):
        self.c = cluster
        cluster.volume("v", f"{CHUNKS}MiB")
        self.h = nbd.NBD()
        self.h.connect_uri(cluster.nbd("v").uri)
        for chunk in range(CHUNKS):
            self.h.pwrite(b"".join(block(chunk, i) for i in range(4)), chunk << 20)
        self.h.flush()

    def disk(self, sds):
        with open(os.path.join(self.c.dir, sds, "dev1.img"), "r+b") as f:
            return mmap.mmap(f.fileno(), 64 << 20)

    def end(self, how, servers):
        self.c.control(how, *servers)
        for sds in servers:
            self.c.wait_down(sds)

    def start(self, servers):
        self.c.control("start", *servers)
        self.c.wait_in_sync()
        wait_until("both devices to have primaries", 30, lambda: all(
            d["primaries"] == 8 for d in self.c.ashlar("device", "list")["devices"]))

    def scrub(self):
        def state():
            (pools,) = self.c.ashlar("scrub", "list").values()
            return pools[0]["state"]
        self.c.ashlar("scrub", "resume", "--pool", "pool1")
        self.c.ashlar("scrub", "start", "--pool", "pool1")
        wait_until("the scrub to end", 20, lambda: state() == "scheduled")

    def corrupt(self, sds):
        with self.disk(sds) as disk:
            for chunk in range(CHUNKS):
                at = disk.find(block(chunk, 1))
                assert at > 0
                disk[at + 100] ^= 1
            disk.flush()

    def erase_checksums(self, servers):
        """Leaves the cluster in sync, without a resync or a scrub having compared the chunks."""
        self.c.ashlar("scrub", "pause", "--pool", "pool1")
        for _ in range(2):  # clears the marks that make a resync compare a chunk
            self.end("stop", BOTH)
            self.start(BOTH)
        self.end("stop", servers)
        for sds in servers:
            with self.disk(sds) as disk:
                start, end = struct.unpack_from("<QQ", disk, LABEL_CSUM_OFFSET)
                assert any(disk[start:end])
                disk[start:end] = bytes(end - start)
                disk.flush()
        self.start(servers)

    def good_blocks(self, sds):
        with self.disk(sds) as disk:
            return sum(disk.find(block(chunk, 1)) > 0 for chunk in range(CHUNKS))

    def expect_repair(self):
        assert [c for c in range(CHUNKS) if self.h.pread(4096, c << 20 | 4096) != block(c, 1)] == []
        self.scrub()
        assert [self.good_blocks(sds) for sds in BOTH] == [CHUNKS, CHUNKS]


@pytest.fixture(name="mirror")
def fixture_mirror(make_cluster):
    return Mirror(make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "16"))


@pytest.mark.parametrize("crashed", [("sds1",), pytest.param(BOTH, marks=pytest.mark.full)], ids=["one", "both"])
def test_corruption_after_a_crash_is_repaired(mirror, crashed):
    mirror.end("kill", crashed)
    mirror.start(crashed)
    mirror.scrub()
    mirror.end("stop", ["sds2"])  # sds1 will be the source of the resync
    mirror.end("stop", ["sds1"])
    mirror.corrupt("sds1")
    mirror.start(BOTH)
    mirror.expect_repair()


@pytest.mark.full
def test_an_unverified_replica_loses_against_a_verified_one(mirror):
    mirror.erase_checksums(["sds1"])
    mirror.corrupt("sds1")
    mirror.expect_repair()


@pytest.mark.full
def test_a_scrub_restores_the_checksums_of_both_replicas(mirror):
    mirror.erase_checksums(BOTH)
    mirror.scrub()
    mirror.end("stop", ["sds2"])
    mirror.end("stop", ["sds1"])
    mirror.corrupt("sds1")
    mirror.c.control("start", "sds1")
    for chunk in range(CHUNKS):
        with pytest.raises(nbd.Error):
            mirror.h.pread(4096, chunk << 20 | 4096)
    mirror.start(["sds2"])
    mirror.expect_repair()


@pytest.mark.full
def test_unverified_replicas_that_differ_give_an_error(mirror):
    mirror.erase_checksums(BOTH)
    mirror.corrupt("sds1")
    mirror.scrub()
    for chunk in range(CHUNKS):
        assert mirror.h.pread(4096, chunk << 20) == block(chunk, 0)
        with pytest.raises(nbd.Error) as failure:
            mirror.h.pread(16384, chunk << 20)
        assert failure.value.errnum == errno.EIO
    assert mirror.good_blocks("sds2") == CHUNKS
