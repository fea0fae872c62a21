# SPDX-License-Identifier: MIT
"""Sealed chunks that are merged, written during their repair, or damaged in more than M shards."""
import concurrent.futures
import contextlib
import errno
import random
import re
import threading
from collections.abc import Iterator

import nbd
import pytest

from lib import sealing
from lib.cluster import DevCluster
from lib.migration import add_pool
from lib.rot import places, rot
from lib.sealing import BLOCK, MakeCluster, noise, sealed, start, wait_shown
from lib.snapshots import MIB, attached, contents, refused, wait_merged
from lib.wait import wait_until

PARITY = ("--erasure-code", "2+1")


def said(c: DevCluster, code: str) -> str:
    return " ".join(detail["message"] for detail in c.status()["reason_details"] if detail["code"] == code)


def overwrite(c: DevCluster, data: bytes, new: bytes, bytes_per_chunk: int) -> bytes:
    result = bytearray(data)
    with attached(c, "v") as disk:
        for at in range(0, len(data), MIB):
            disk.pwrite(new[at:at + bytes_per_chunk], at)
            result[at:at + bytes_per_chunk] = new[at:at + bytes_per_chunk]
        disk.flush()
    return bytes(result)


def scatter(c: DevCluster, data: bytes, chunks: range, blocks: range) -> bytes:
    result = bytearray(data)
    with attached(c, "v") as disk:
        for at in (chunk * MIB + block * BLOCK for chunk in chunks for block in blocks):
            result[at:at + BLOCK] = random.Random(at).randbytes(BLOCK)
            disk.pwrite(result[at:at + BLOCK], at)
        disk.flush()
    return bytes(result)


def test_a_small_overlay_is_sealed_when_a_write_or_a_merge_gives_it_16_blocks(make_cluster: MakeCluster) -> None:
    def wait_hot(blocks: int) -> None:
        wait_shown(c, f"{blocks} mirrored blocks", lambda s: s["hot_bytes"] == blocks * BLOCK)
    c = start(make_cluster, sds=3, replicas=2, code=(*PARITY, "--seal-after", "1s"))
    data = scatter(c, sealed(c, "v", noise(3)), range(3), range(3, 48, 3))
    wait_hot(3 * 15)
    data = scatter(c, data, range(1), range(100, 101))
    wait_hot(2 * 15)
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    data = scatter(c, data, range(2), range(200, 201))
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    wait_hot(2 * 15 + 2)
    c.ashlar("snapshot", "delete", "s1")
    wait_hot(15 + 1)
    assert contents(c, "v") == contents(c, "s2") == data
    assert sealing.seal(c, "v")["sealed_bytes"] == len(data)
    assert contents(c, "v") == data


@contextlib.contextmanager
def rewriting(disk: nbd.NBD, data: bytes) -> Iterator[None]:
    """Keeps eight writes in flight, which leave the first chunk as it is."""
    stop = threading.Event()

    def write() -> None:
        buffers = [nbd.Buffer.from_bytearray(bytearray(data[i * BLOCK:(i + 1) * BLOCK])) for i in range(8)]
        pending = {i: disk.aio_pwrite(buffers[i], i * BLOCK) for i in range(8)}
        while pending:
            disk.poll(-1)
            for i in [i for i, cookie in pending.items() if disk.aio_command_completed(cookie)]:
                del pending[i]
                if not stop.is_set():
                    pending[i] = disk.aio_pwrite(buffers[i], i * BLOCK)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writer.result()


@pytest.mark.ci
def test_a_chunk_that_is_being_written_is_recoded_and_repaired(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=PARITY)
    data = sealed(c, "v", sealing.mixed(1))
    with attached(c, "v") as disk:
        with rewriting(disk, data):
            c.ashlar("pool", "set", "pool1", "--compression", "zstd")
            percent = wait_shown(c, "the recode", lambda s: s["shard_percent"] < 130)["shard_percent"]
            c.control("kill", "sds1")
            c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
            wait_shown(c, "the code 1+1",
                       lambda s: (s["shard_percent"] or 0) > 1.2 * percent and not s["degraded_chunks"])
        assert disk.pread(MIB, 0) == data
        assert "use --force" in refused(c, "sds", "remove", "sds1")
        c.control("start", "sds1")


def reach_memory_limit(c: DevCluster) -> None:
    """A chunk takes about 160 bytes on each SDS, and the lowest limit is 1 MiB."""
    c.ashlar("volume", "create", "sparse", "--size", "9GiB")
    with attached(c, "sparse") as disk:
        for at in range(0, 8000 * MIB, MIB):
            disk.pwrite(b"x" * 8 * BLOCK, at)
        sealing.seal(c, "sparse")
        c.ashlar("pool", "set", "pool1", "--seal-memory", "1MiB")
        disk.pwrite(b"x" * BLOCK, 8000 * MIB)
    c.ashlar("volume", "seal", "sparse")
    wait_until("the memory limit", 30, lambda: "memory limit" in said(c, "SEAL_BEHIND"))
    assert int(re.search(r"(\d+)% of its memory", said(c, "SEAL_MEMORY_LOW"))[1]) >= 100


@pytest.mark.parametrize("limited", [pytest.param(False, marks=pytest.mark.ci),
                                     pytest.param(True, marks=pytest.mark.full)])
def test_deleting_a_snapshot_unseals_nothing(make_cluster: MakeCluster, limited: bool) -> None:
    c = start(make_cluster, "--device-size", "16GiB", sds=3, replicas=2, code=PARITY)
    data = sealed(c, "v", noise(32))
    c.ashlar("snapshot", "create", "old", "--volume", "v")
    data = overwrite(c, data, noise(32, seed=2), MIB // 4)
    sealing.seal(c, "v")
    if limited:
        reach_memory_limit(c)
    c.ashlar("snapshot", "delete", "old")
    wait_merged(c)
    wait_shown(c, "one stub per chunk", lambda s: (s["sealed_chunks"], s["hot_bytes"]) == (32, 0), "v", "volume")
    assert contents(c, "v") == data


@pytest.mark.full
def test_deleting_a_snapshot_relieves_a_full_cold_pool(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--device-size", "256MiB", sds=3, replicas=2, code=PARITY)
    add_pool(c, "--pgs", "16")
    sealing.unpace(c, "pool2")
    c.ashlar("pool", "set", "pool1", "--cold-pool", "pool2")
    data = sealed(c, "v", noise(32))
    c.ashlar("snapshot", "create", "old", "--volume", "v")
    data = overwrite(c, data, noise(32, seed=2), MIB // 2)
    data = noise(16, seed=3) + data[16 * MIB:]
    sealing.write(c, "v", data[:16 * MIB])
    sealing.seal(c, "v")
    c.ashlar("volume", "create", "filler", "--size", "1GiB", "--pool", "pool2")
    with attached(c, "filler") as disk, pytest.raises(nbd.Error) as full:
        for at in range(0, 1024 * MIB, MIB):
            disk.pwrite(data[:BLOCK], at)
    assert full.value.errnum == errno.ENOSPC
    c.ashlar("snapshot", "delete", "old")
    wait_merged(c)
    wait_shown(c, "one stub per chunk", lambda s: (s["sealed_chunks"], s["hot_bytes"]) == (32, 0))
    assert contents(c, "v") == data


@pytest.mark.ci
def test_a_merge_that_lacks_shards_waits_and_says_so(make_cluster: MakeCluster) -> None:
    """Each server has a replica of every PG and a shard of every chunk, whatever the placement."""
    c = start(make_cluster, sds=3, replicas=3, code=(*PARITY, "--force"))
    data = sealed(c, "v", noise(8))
    c.ashlar("snapshot", "create", "old", "--volume", "v")
    data = overwrite(c, data, noise(8, seed=2), MIB // 2)
    sealing.seal(c, "v")
    with sealing.without(c, "sds1", "sds2"):
        c.ashlar("snapshot", "delete", "old")
        wait_until("the reason", 30, lambda: any(m["state"] == "waiting" and "shards" in m["reason"]
                                                 for m in c.ashlar("snapshot", "merges")["merges"]))
    wait_merged(c)
    assert contents(c, "v") == data


def damage(c: DevCluster, data: bytes, at: int) -> None:
    for path in sealing.disks(c):
        rot(path, [place // BLOCK * BLOCK for place in places(path, data[at:at + 64])])


@pytest.mark.ci
def test_bad_sectors_lose_only_the_stripes_that_they_share(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--device-size", "256MiB", sds=3, replicas=2, code=PARITY)
    data = sealed(c, "v", noise(2))
    c.ashlar("snapshot", "create", "old", "--volume", "v")
    c.ashlar("scrub", "pause", "pool1")  # it could heal one shard before the other is damaged
    for at in (5 * BLOCK, MIB // 2 + 97 * BLOCK, MIB + 5 * BLOCK, MIB + MIB // 2 + 5 * BLOCK):
        damage(c, data, at)
    with attached(c, "v") as disk:
        assert disk.pread(MIB, 0) == data[:MIB]
        with pytest.raises(nbd.Error):
            disk.pread(MIB, MIB)
        wait_shown(c, "the salvage",
                   lambda s: (s["sealed_chunks"], s["lost_chunks"], s["hot_bytes"]) == (1, 1, 2 * MIB))
        assert 'volume "v"' in said(c, "SHARDS_LOST")
        assert disk.pread(100 * BLOCK, MIB + 8 * BLOCK) == data[MIB + 8 * BLOCK:MIB + 108 * BLOCK]
        disk.pwrite(data[MIB:], MIB)
        wait_until("only the snapshot to be named", 20, lambda: 'volume "v"' not in said(c, "SHARDS_LOST"))
        assert 'volume "old"' in said(c, "SHARDS_LOST")
    c.ashlar("snapshot", "delete", "old")
    wait_merged(c)
    wait_until("the loss to be over", 20, lambda: not said(c, "SHARDS_LOST"))
    assert contents(c, "v") == data
