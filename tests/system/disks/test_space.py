# SPDX-License-Identifier: MIT
"""Discard and write-zeroes: what was freed reads as zeros, and the space is back. A full pool says so and lives."""
import errno
import random

import nbd
import pytest

from lib.replicas import compare_copies
from lib.wait import wait_until

MIB = 1 << 20


def connect(server):
    h = nbd.NBD()
    h.add_meta_context("base:allocation")
    h.connect_uri(server.uri)
    return h


def fill(h, size):
    for offset in range(0, size, MIB):
        h.pwrite(bytes([offset // MIB % 255 + 1]) * MIB, offset)


def test_freed_reads_as_zeros_and_space_returns(cluster):
    size = 64 * MIB
    cluster.volume("space", "64MiB")
    server = cluster.nbd("space")
    h = connect(server)
    fill(h, size)
    assert cluster.allocated("space") == size
    model = bytearray(h.pread(size, 0) if size <= 32 * MIB else b"".join(h.pread(MIB, o) for o in range(0, size, MIB)))
    rng = random.Random(7)
    for i in range(200):
        whole = rng.random() < 0.3
        unit = MIB if whole else 512
        length = rng.randrange(1, 4 * MIB // unit) * unit
        offset = rng.randrange(0, (size - length) // unit + 1) * unit
        if i % 2:
            h.trim(length, offset)
        else:
            h.zero(length, offset, rng.choice([0, nbd.CMD_FLAG_NO_HOLE, nbd.CMD_FLAG_FAST_ZERO]))
        model[offset:offset + length] = bytes(length)
    for offset in range(0, size, MIB):
        assert h.pread(MIB, offset) == model[offset:offset + MIB], f"wrong data in the MiB at {offset}"
    h.trim(size, 0)
    assert cluster.allocated("space") == 0
    assert not any(h.pread(MIB, size - MIB))
    h.shutdown()
    server.stop()


def test_full_pool_refuses_growth_and_lives(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "2", "--device-size", "256MiB", "--pgs", "64", "--spare", "0%")
    c.volume("big", "1GiB")
    h = connect(c.nbd("big"))
    written = 0
    with pytest.raises(nbd.Error) as e:
        for offset in range(0, 1 << 30, MIB):
            h.pwrite(b"x" * MIB, offset)
            written = offset + MIB
    assert e.value.errnum == errno.ENOSPC
    assert written >= 200 * MIB
    for offset in range(0, written, MIB):  # overwrites, reads and discards go on
        assert h.pread(4096, offset) == b"x" * 4096
    h.pwrite(b"y" * MIB, 0)
    h.trim(16 * MIB, MIB)
    h.flush()

    def again():
        try:
            h.pwrite(b"z" * MIB, written)
            return True
        except nbd.Error as err:
            assert err.errnum == errno.ENOSPC
            return False
    wait_until("freed space to be usable again", 20, again)
    assert h.pread(MIB, 0) == b"y" * MIB
    assert c.status()["failed_pgs"] == 0


def try_write(h, data, offset):
    try:
        h.pwrite(data, offset)
        return True
    except nbd.Error as e:
        assert e.errnum == errno.ENOSPC
        return False


def test_the_spare_is_for_lost_copies(make_cluster):
    """A pool that is full for applications still has room for everything that a lost server held."""
    groups = 64
    c = make_cluster("--mdm", "1", "--device-size", "256MiB", "--pgs", str(groups), "--spare", "30%")
    c.ashlar("pool", "set", "--pool", "pool1", "--rebuild-grace", "1")
    c.volume("big", "1GiB")
    h = connect(c.nbd("big"))
    written = [offset for offset in range(0, 1 << 30, MIB) if try_write(h, b"x" * 4096, offset)]
    usable = c.ashlar("pool", "list")["pools"][0]["usable_bytes"]
    assert abs(len(written) * MIB - usable) <= usable / 20, f"{len(written)} MiB were written, {usable} bytes are usable"
    c.control("kill", "sds4")
    c.wait_down("sds4")
    c.wait_in_sync()  # its copies are made anew beside it
    assert "NO_PLACE" not in [e["code"] for e in c.ashlar("event", "list")["events"]]
    for offset in written:
        assert h.pread(4096, offset) == b"x" * 4096
    # Each device has its own limit, and the rebuild may have given it PGs that hold less than their share.
    written += [at for at in range(0, (1 << 30) - MIB, MIB) if at not in written and try_write(h, b"x" * 4096, at)]
    assert abs(len(written) * MIB - usable) <= usable / 20, f"{len(written)} MiB fit after the rebuild"
    assert not try_write(h, b"x" * 4096, (1 << 30) - MIB)
    h.shutdown()


def test_a_disk_more_heals_a_full_pool(make_cluster, tmp_path):
    """Three servers, one disk each, all full: none of the groups takes new data. One disk more in one of them makes room for
    every group, also for those of which that server has a copy on the disk that is full."""
    groups = 64
    c = make_cluster("--mdm", "1", "--sds", "3", "--devices", "2", "--device-size", "256MiB", "--pgs", str(groups), "--spare", "0%")
    second = [d for d in c.ashlar("device", "list")["devices"] if d["name"].endswith("-d2")]
    c.ashlar("pool", "set-rebalance-policy", "--pool", "pool1", "--policy", "unlimited")
    for device in second:  # no data yet: they go at once
        c.ashlar("device", "remove", "--device", device["name"])
    c.volume("big", "2GiB")
    h = connect(c.nbd("big"))
    written, refused = [], []
    for first in range(0, (1 << 31) // MIB, groups):  # so many chunks in a row are one of each group
        refused = []
        for offset in range(first * MIB, (first + groups) * MIB, MIB):
            (written if try_write(h, b"x" * 4096, offset) else refused).append(offset)
        if len(refused) == groups:
            break
    assert len(refused) == groups and len(written) >= 3 * 200 // 2
    for offset in written:  # overwrites and reads go on
        h.pwrite(b"y" * 512, offset)
        assert h.pread(4096, offset) == b"y" * 512 + b"x" * 3584
    c.ashlar("device", "add", "--sds", second[0]["sds"], "--pool", "pool1", "--path", second[0]["path"], "--force")
    left = list(refused)

    def healed():
        left[:] = [offset for offset in left if not try_write(h, b"z" * 4096, offset)]
        return not left
    wait_until("every group to take new data", 60, healed)
    for offset in refused:
        assert h.pread(4096, offset) == b"z" * 4096
    c.wait_balanced()
    for offset in written:
        assert h.pread(4096, offset) == b"y" * 512 + b"x" * 3584
    h.shutdown()
    wait_until("what has moved to be freed", 60, lambda: sum(d["used_bytes"] or 0 for d in c.ashlar("device", "list")["devices"])
               == 2 * MIB * len(written + refused))
    compare_copies(c, tmp_path)
