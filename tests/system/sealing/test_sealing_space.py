# SPDX-License-Identifier: MIT
"""The space that sealing saves, and pools that fill up."""
import errno
import os
import random
from collections.abc import Iterator

import nbd
import pytest

from lib import sealing
from lib.cluster import DevCluster
from lib.replication import events, write
from lib.sealing import BLOCK, MakeCluster, noise, raw_bytes, seal, sealed, start, wait_raw
from lib.snapshots import MIB, attached, contents, refused
from lib.wait import wait_until

GIB = 1 << 30
PAIRS = {"sds": 3, "replicas": 2, "code": ("--erasure-code", "2+1", "--compression", "zstd")}


def system_files(most: int) -> Iterator[bytes]:
    """This machine's programs, libraries and data files in chunks, padded to blocks as a file system would."""
    pending = bytearray()
    for top in ("/usr/bin", "/usr/sbin", "/usr/include", "/usr/share", "/usr/lib"):
        for folder, folders, names in os.walk(top):
            folders.sort()
            for path in (os.path.join(folder, name) for name in sorted(names)):
                if not os.path.islink(path) and os.path.isfile(path) and os.access(path, os.R_OK):
                    with open(path, "rb") as f:
                        pending += f.read()
                    pending += bytes(-len(pending) % BLOCK)
                while len(pending) >= MIB:
                    yield bytes(pending[:MIB])
                    del pending[:MIB]
                    if (most := most - MIB) <= 0:
                        return


@pytest.mark.full
@pytest.mark.parametrize("kind, most", [("system", 0.8), ("random", 1.58)])
def test_raw_space_with_a_4_2_code(make_cluster: MakeCluster, kind: str, most: float) -> None:
    c, size = start(make_cluster, "--device-size", "2GiB"), 0
    c.ashlar("volume", "create", "v", "--size", 2 * GIB)
    with attached(c, "v") as disk:
        for chunk in system_files(2 * GIB) if kind == "system" else (noise(1, n) for n in range(2048)):
            disk.pwrite(chunk, size)
            size += MIB
    assert size >= 512 * MIB
    assert seal(c, "v", 600)["sealed_bytes"] == size
    wait_raw(c, most * size)
    print(f"{kind}: {size >> 20} MiB take {raw_bytes(c) / size:.3f} times their size")


@pytest.mark.parametrize("chunks", [256, pytest.param(10240, marks=[pytest.mark.full, pytest.mark.long_only])])
def test_scattered_writes_after_a_snapshot_become_dense(make_cluster: MakeCluster, chunks: int) -> None:
    """One block per MiB. At 10 GiB, these 40 MiB may take 256 MiB raw. The base has one block per chunk too."""
    rng = random.Random(1)
    c = start(make_cluster, "--device-size", f"{chunks + 256}MiB")
    c.ashlar("volume", "create", "v", "--size", chunks * MIB)
    with attached(c, "v") as disk:
        for chunk in range(chunks):
            disk.pwrite(b"b" * BLOCK, chunk * MIB)
        seal(c, "v", 600)
        wait_raw(c, chunks * 0.025 * MIB + 7 * MIB)
        before = raw_bytes(c)
        c.ashlar("snapshot", "create", "s", "--volume", "v")
        blocks = {BLOCK * block: rng.randbytes(BLOCK) for block in rng.sample(range(chunks * MIB // BLOCK), chunks)}
        for at, block in blocks.items():
            disk.pwrite(block, at)
        seal(c, "v", 600)
        wait_raw(c, before + max(chunks * 0.025, 14) * MIB)
        print(f"{chunks * BLOCK / MIB:.0f} MiB of writes take {(raw_bytes(c) - before) / MIB:.0f} MiB raw")
        assert all(disk.pread(BLOCK, at) == block for at, block in blocks.items())


@pytest.mark.ci
def test_deleting_every_other_volume_frees_extents(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **PAIRS)
    data = {f"v{n}": sealing.create(c, f"v{n}", sealing.mixed(48, n)) for n in range(4)}
    c.ashlar("pool", "set", "pool1", "--seal-after", "1s")
    sealing.wait_shown(c, "all to be sealed", lambda s: s["sealed_chunks"] == 4 * 48 and not s["hot_bytes"])
    wait_raw(c, 4 * 48 * MIB)
    before = raw_bytes(c)
    for name in ("v0", "v2"):
        c.ashlar("volume", "delete", name, "--purge")
    wait_raw(c, before * (1 - 0.9 / 2) + 3 * MIB)
    assert all(contents(c, name) == data[name] for name in ("v1", "v3"))


def assert_no_replica_dropped(c: DevCluster, before: list[str]) -> None:
    assert not [code for code in events(c)[len(before):] if code.startswith(("PG_", "DEVICE_", "SDS_"))]
    assert c.status()["degraded_pgs"] == 0


def fill_compressible(c: DevCluster, mib: int) -> None:
    """More than the mirrors could hold."""
    c.ashlar("volume", "create", "v", "--size", mib * MIB)
    with attached(c, "v") as disk:
        for first in range(0, mib, 128):
            for chunk in range(first, first + 128):
                disk.pwrite(chunk.to_bytes(8, "little") * (MIB // 8), chunk * MIB)
            seal(c, "v")


@pytest.mark.full
def test_sealed_data_is_overwritten_during_the_resync_of_a_full_pool(make_cluster: MakeCluster) -> None:
    c = make_cluster("--mdm", "1", "--device-size", "256MiB", "--sds", "4", "--pgs", "32")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "600", "--erasure-code", "2+1")
    sealed(c, "s", noise(16))
    c.ashlar("volume", "create", "v", "--size", "1GiB")
    c.ashlar("volume", "set", "v", "--seal", "off")
    c.ashlar("volume", "create", "r", "--size", "32MiB")
    write(c, "r", (0, noise(32)))
    c.control("kill", "sds2")
    c.wait_down("sds2")
    with attached(c, "s") as cold, attached(c, "v") as filler:
        with pytest.raises(nbd.Error):
            for chunk in range(768):
                filler.pwrite(b"v" * MIB, chunk * MIB)
        wait_until("a full pool", 30, lambda: "POOL_FULL" in sealing.reasons(c))
        with c.turnstile("rebuild") as turnstile:
            c.control("start", "sds2")
            turnstile.admit(8)
            for chunk in range(3):
                cold.pwrite(b"s" * BLOCK, chunk * MIB)
                assert cold.pread(BLOCK, chunk * MIB) == b"s" * BLOCK


@pytest.mark.full
def test_incompressible_overwrites_fill_the_pool_and_discards_recover_it(make_cluster: MakeCluster) -> None:
    c, written = start(make_cluster, "--device-size", "256MiB", **PAIRS), 0
    fill_compressible(c, 768)
    assert "MiB" in refused(c, "pool", "set", "pool1", *sealing.OFF)
    before = events(c)
    with attached(c, "v") as disk:
        with pytest.raises(nbd.Error) as failure:
            for written in range(768):
                disk.pwrite(noise(1, written), written * MIB)
        assert failure.value.errnum == errno.ENOSPC
        assert written > 340, "the mirrors alone hold as much"
        assert_no_replica_dropped(c, before)
        assert disk.pread(MIB, 767 * MIB) == (767).to_bytes(8, "little") * (MIB // 8)
        for chunk in range(0, 128, 16):
            disk.trim(16 * MIB, chunk * MIB)
        wait_raw(c, 1.65 * (written - 128) * MIB + 16 * MIB)
        for chunk in range(written, written + 32):
            disk.pwrite(noise(1, chunk), chunk * MIB)
        assert disk.pread(MIB, 0) == bytes(MIB)
        assert all(disk.pread(MIB, chunk * MIB) == noise(1, chunk) for chunk in range(128, written + 32))
    assert_no_replica_dropped(c, before)


@pytest.mark.full
@pytest.mark.parametrize("size, alignment", [pytest.param(BLOCK, BLOCK, id="cells"),
                                             pytest.param(4 * BLOCK, MIB, id="extents")])
def test_random_overwrites_of_a_nearly_full_sealed_pool_succeed(make_cluster: MakeCluster, size: int,
                                                                alignment: int) -> None:
    c, rng = start(make_cluster, "--device-size", "256MiB", **PAIRS), random.Random(1)
    capacity = sum(device["capacity_bytes"] for device in c.ashlar("device", "list")["devices"])
    data = [bytearray(sealed(c, f"v{n}", noise(int(0.8 * 0.9 * capacity / 1.55 / 8 / MIB), n))) for n in range(8)]
    before = events(c)
    for n, image in enumerate(data):
        with attached(c, f"v{n}") as disk:
            for _ in range(150):
                at = alignment * rng.randrange(len(image) // alignment)
                image[at:at + size] = block = rng.randbytes(size)
                disk.pwrite(block, at)
    assert_no_replica_dropped(c, before)
    assert all(contents(c, f"v{n}") == image for n, image in enumerate(data))
