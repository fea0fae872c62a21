# SPDX-License-Identifier: MIT
"""Dead servers, corrupt shards and lost disks under a 4+2 code."""
import concurrent.futures
import errno
import itertools
import os

import nbd
import pytest

from lib import sealing
from lib.load import Load
from lib.sealing import BLOCK, MakeCluster, mixed, noise, sealed, start, wait_protected, wait_shown, without
from lib.snapshots import MIB, attached, contents, refused
from lib.wait import wait_until

PAIRS = list(itertools.combinations((f"sds{n}" for n in range(1, 8)), 2))


def assert_eio(disk: nbd.NBD, length: int, offset: int) -> None:
    with pytest.raises(nbd.Error) as failure:
        disk.pread(length, offset)
    assert failure.value.errnum == errno.EIO


@pytest.mark.parametrize("pairs", [pytest.param(PAIRS[::10], marks=pytest.mark.ci, id="three"),
                                   pytest.param(PAIRS, marks=pytest.mark.full, id="all")])
def test_each_pair_of_servers_is_killed_under_load(make_cluster: MakeCluster, pairs: list[tuple[str, str]]) -> None:
    c = start(make_cluster)
    data = sealed(c, "cold", mixed(16))
    c.volume("hot", "32MiB")
    assert c.run("--volume", "hot", "--fill", "--runtime", 1, program="ashlar-load").returncode == 0
    sealing.seal(c, "hot")
    c.ashlar("pool", "set", "pool1", "--seal-after", "1s")
    load = Load(c, "hot", 1, qd="2")
    with attached(c, "cold", "--read-only") as disk:
        for pair in pairs:
            c.ashlar("volume", "seal", "hot")
            with without(c, *pair):
                assert disk.pread(len(data), 0) == data, pair
                load.progress(f"I/O without {pair}")
            wait_protected(c)
    load.end()


@pytest.mark.ci
def test_a_lost_server_is_repaired_and_two_more_may_fail(make_cluster: MakeCluster) -> None:
    c = start(make_cluster)
    data = sealed(c, "v", mixed(16))
    c.control("kill", "sds1")
    assert c.fresh("pool", "show", "pool1")["degraded_chunks"]
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    wait_protected(c)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    with sealing.reader(c, "v") as read:
        c.control("kill", "sds2", "sds3")
        assert read() == data


@pytest.mark.full
def test_two_corrupt_shards_heal_and_three_give_eio(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=6)
    data = sealed(c, "v", noise(4))
    read, scrubbed, lost, intact = (data[at:at + MIB] for at in range(0, len(data), MIB))
    for chunk, positions in ((read, (0, 1)), (scrubbed, (2, 3))):
        for position in positions:
            sealing.corrupt_shard(c, chunk, position)
    with attached(c, "v") as disk:
        assert disk.pread(MIB, 0) == read
        sealing.scrub(c)
        wait_protected(c)
        # A restarted SDS scrubs a chunk at once, which could heal one shard before the third is corrupted.
        c.ashlar("scrub", "pause", "pool1")
        for pair in (("sds1", "sds2"), ("sds3", "sds4"), ("sds5", "sds6")):  # so every shard is needed
            with without(c, *pair):
                assert disk.pread(len(data), 0) == data
        for position in range(3):
            sealing.corrupt_shard(c, lost, position)
        assert_eio(disk, MIB, 2 * MIB)
        assert disk.pread(MIB, 3 * MIB) == intact
        wait_shown(c, "the loss to be reported", lambda s: s["lost_chunks"] == 1)
        disk.pwrite(lost, 2 * MIB)
        assert disk.pread(len(data), 0) == data
    wait_protected(c)


@pytest.mark.full
def test_three_lost_shards_wait_and_then_give_eio(make_cluster: MakeCluster) -> None:
    """The shards are in a cold pool, so that every stub survives."""
    c = start(make_cluster, sds=6, code=("--compression", "zstd"))
    paths = sealing.add_cold_pool(c)
    data = sealed(c, "v", noise(4))
    wait_protected(c)
    devices = [d["name"] for d in c.ashlar("device", "list", "--pool", "pool2")["devices"] if d["path"] in paths[:3]]
    with attached(c, "v") as disk, concurrent.futures.ThreadPoolExecutor(1) as pool:
        c.control("stop", "sds")
        for path in paths[:3]:
            os.unlink(path)
        c.control("start", "sds")
        wait_shown(c, "the chunks to be unavailable", lambda s: s["unavailable_chunks"] == 4)
        assert "SHARDS_UNAVAILABLE" in sealing.reasons(c)
        disk.pwrite(data[:BLOCK], 0)
        assert disk.pread(BLOCK, 0) == data[:BLOCK]
        waiting = pool.submit(assert_eio, disk, MIB, MIB)
        assert "--accept-data-loss" in refused(c, "device", "remove", devices[0], "--force")
        assert not waiting.done()
        for device in devices:
            c.ashlar("device", "remove", device, "--accept-data-loss")
        waiting.result(120)
        wait_until("the loss to be reported", 30, lambda: "SHARDS_LOST" in sealing.reasons(c))
        for at in range(0, len(data), MIB):
            assert_eio(disk, MIB, at)
        for at in range(0, len(data), 16 * BLOCK):  # the surviving data shards may still be read
            try:
                assert disk.pread(BLOCK, at) == data[at:at + BLOCK]
            except nbd.Error as error:
                assert error.errnum == errno.EIO
        disk.pwrite(data, 0)
        assert disk.pread(len(data), 0) == data
    wait_until("the loss to be over", 30, lambda: "SHARDS_LOST" not in sealing.reasons(c))


@pytest.mark.ci
def test_every_daemon_is_killed_while_sealing(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=6)
    data = sealing.create(c, "v", noise(96))
    with c.turnstile("seal") as turnstile:
        c.ashlar("volume", "seal", "v")
        turnstile.admit(48)  # the last ones are in flight
        c.control("kill", "sds", "mdm")
    c.control("start", "sds", "mdm")
    wait_until("a leader", 30, c.leader)
    sealing.seal(c, "v")
    wait_protected(c)
    assert contents(c, "v") == data
    sealing.wait_raw(c, 1.8 * len(data))
