# SPDX-License-Identifier: MIT
"""A migration and an unsealing that an older release has admitted complete through a rolling upgrade."""
import errno
import itertools
from collections.abc import Callable

import nbd
import pytest
from mixed import NEW, MixedCluster, wait_until

from lib.migration import reading
from lib.sealing import MIB, mixed

SIZE = 96 * MIB


def add_pool(c: MixedCluster) -> None:
    c.ashlar("pool", "create", "pool2", "--pgs", 32)
    for sds in ("sds1", "sds2", "sds3"):
        path = c.dir / f"pool2-{sds}.disk"
        with open(path, "wb") as disk:
            disk.truncate(256 * MIB)
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool2", "--path", path)


def create(c: MixedCluster, name: str, size: int) -> nbd.NBD:
    c.ashlar("volume", "create", name, "--pool", "pool1", "--size", size)
    c.ashlar("volume", "map", name, "sdc1")
    return c.connect(name)


def set_pace(c: MixedCluster, *policy: str) -> None:
    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set-rebalance-policy", pool, "--policy", *policy)


def fill(disk: nbd.NBD) -> None:
    """Allocates chunks until the first is refused."""
    with pytest.raises(nbd.Error) as refusal:
        for offset in range(0, disk.get_size(), MIB):
            disk.pwrite(b"f" * 4096, offset)
    assert refusal.value.errnum == errno.ENOSPC


@pytest.mark.full
@pytest.mark.parametrize("release, order", [("0.4.0", "sds1 mdm1 sds2 sds3"), ("0.5.0", "mdm1 sds1 sds2 sds3"),
                                            ("0.5.0", "sds1 sds2 sds3 mdm1")])
def test_upgrade_during_a_migration_and_an_unsealing(cluster_of: Callable[[str], MixedCluster], release: str,
                                                     order: str) -> None:
    def sealed_bytes() -> int:
        return int(c.ashlar("volume", "show", "cold").get("sealed_bytes") or 0)

    def migrations() -> list[dict]:
        return list(c.ashlar("volume", "list-migrations")["migrations"])

    def allocate(chunks: int) -> None:
        for offset in itertools.islice(offsets, chunks):
            filler.pwrite(b"f" * 4096, offset)

    c = cluster_of(release)
    c.up(mdms=1, sdss=3)
    add_pool(c)
    data = mixed(SIZE // MIB)
    moving, cold = create(c, "moving", SIZE), create(c, "cold", SIZE)
    for disk in (moving, cold):
        for offset in range(0, SIZE, MIB):
            disk.pwrite(data[offset:offset + MIB], offset)
    usable = c.ashlar("pool", "show", "pool1")["usable_bytes"]
    filler, offsets = create(c, "filler", 1024 * MIB), itertools.count(0, MIB)
    c.ashlar("volume", "set", "filler", "--seal", "off")
    allocate((usable * 80 // 100 - 2 * SIZE) // MIB)
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+1", "--compression", "zstd", "--rebuild-grace", 3600)
    c.ashlar("volume", "seal", "cold", "--wait")
    wait_until("the volume to be sealed", 60, lambda: sealed_bytes() == SIZE)

    set_pace(c, "favor-app", "--bandwidth", "2MiB")
    with reading(moving):
        c.ashlar("volume", "migrate", "moving", "--pool", "pool2")
        wait_until("some progress", 60, lambda: migrations()[0]["percent"] > 5, pause=0.1)
        c.ashlar("volume", "migrate", "moving", "--pause")
    set_pace(c, "favor-app", "--bandwidth", "1MiB")
    with reading(cold):  # the unsealing then takes at least half a minute
        c.ashlar("pool", "set", "pool1", "--erasure-code", "off", "--compression", "off", "--force")
        for name in order.split():
            c.restart(name, NEW)
            allocate(8)
        wait_until("the new leader to learn that chunks are still sealed", 30, sealed_bytes)
        assert migrations()[0]["state"] == "paused"
        c.upgrade()
        assert c.ashlar("pool", "show", "pool1")["usable_bytes"] >= usable
        fill(filler)

    set_pace(c, "unlimited")
    c.ashlar("volume", "migrate", "moving", "--resume", "--wait", build=NEW)
    wait_until("the last chunk to be unsealed", 90, lambda: not sealed_bytes())
    for disk in (moving, cold):
        assert b"".join(disk.pread(MIB, offset) for offset in range(0, SIZE, MIB)) == data
