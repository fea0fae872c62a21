# SPDX-License-Identifier: MIT
"""The capacity promises in a full pool: its ways out, and thick volumes under faults."""
import errno
import pathlib
from collections.abc import Iterable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.mdm_faults import elect_a_leader_with_a_wrong_clock, restore_the_mdm
from lib.migration import add_pool, grow, migrate
from lib.sealing import MakeCluster, create, noise, seal, shown, start, write
from lib.snapshots import MIB, assert_contents, attached, connect, refused, wait_merged
from lib.wait import wait_until

pytestmark = pytest.mark.full

CODE = ("--erasure-code", "2+1")
CHUNK = noise(1)


def small(make_cluster: MakeCluster, spare: int, *shape: object, code: tuple[str, ...] = (),
          sds: int = 3) -> DevCluster:
    return start(make_cluster, "--device-size", "256MiB", "--pgs", 64, "--spare", spare, *shape, code=code, sds=sds,
                 replicas=2)


def refusals(disk: nbd.NBD, chunks: Iterable[int], data: bytes = CHUNK[:4096]) -> list[int]:
    """Writes to each chunk, and returns those that got ENOSPC."""
    failed = []
    for chunk in chunks:
        try:
            disk.pwrite(data, chunk * MIB)
        except nbd.Error as error:
            assert error.errnum == errno.ENOSPC
            failed.append(chunk)
    return failed


def fill(c: DevCluster) -> nbd.NBD:
    """Fills the pool with volume `filler`, which is never sealed."""
    c.volume("filler", "1GiB")
    c.ashlar("volume", "set", "filler", "--seal", "off")
    disk = connect(c.nbd("filler").uri)
    chunks = iter(range(900))
    failed = 0
    while failed < 4:
        failed += len(refusals(disk, [next(chunks)]))
    wait_until("the pool to be reported full", 20, lambda: shown(c)["free_bytes"] < 24 * MIB)
    return disk


def wait_writable(filler: nbd.NBD, mib: int = 24) -> None:
    for chunk in range(900, 900 + mib):
        wait_until(f"space for chunk {chunk}", 6, lambda: not refusals(filler, [chunk]))


def add_devices(c: DevCluster) -> None:
    for sds in c.ashlar("sds", "list", "--names")["sds"]:
        path = pathlib.Path(c.dir, f"added-{sds}.disk")
        with open(path, "wb") as disk:
            disk.truncate(256 * MIB)
        c.ashlar("device", "add", "--sds", sds, "--pool", "pool1", "--path", path)


@pytest.mark.parametrize("way", ["delete", "snapshot", "discard", "devices", "migrate"])
@pytest.mark.parametrize("code", [(), CODE], ids=["mirrored", "sealed"])
def test_a_full_pool_without_spare_has_ways_out(make_cluster: MakeCluster, code: tuple[str, ...], way: str) -> None:
    c = small(make_cluster, 0, code=code)
    expected = {"v": create(c, "v", noise(64))}
    if code:
        seal(c, "v")
    if way == "snapshot":
        c.ashlar("snapshot", "create", "--volume", "v", "--name", "s")
        expected["v"] = noise(64, seed=2)
        write(c, "v", expected["v"])
        if code:
            seal(c, "v")
    filler = fill(c)
    if way == "delete":
        c.ashlar("volume", "delete", "v")
        expected.clear()
    elif way == "snapshot":
        c.ashlar("snapshot", "delete", "s")
    elif way == "discard":
        with attached(c, "v") as disk:
            disk.trim(63 * MIB, MIB // 2)
        expected["v"] = expected["v"][:MIB // 2] + bytes(63 * MIB) + expected["v"][-MIB // 2:]
    elif way == "devices":
        add_devices(c)
    else:
        add_pool(c, "--pgs", 16, device_mib=256)
        migrate(c, "v", "pool2")
    wait_writable(filler)
    assert_contents(c, expected)


def check_sealing_relieves(c: DevCluster) -> None:
    data = create(c, "v", b"v" * (64 * MIB))
    filler = fill(c)
    c.ashlar("pool", "set", "pool1", *CODE, "--compression", "zstd")
    seal(c, "v", 20)
    wait_writable(filler)
    assert_contents(c, {"v": data})


def test_sealing_relieves_a_full_pool(make_cluster: MakeCluster) -> None:
    check_sealing_relieves(small(make_cluster, 10))


@pytest.mark.parametrize("event", ["restart", "failover", "restore", "split", "revert", "merge"])
def test_a_thick_volume_keeps_its_space_in_a_full_pool(make_cluster: MakeCluster, tmp_path: pathlib.Path,
                                                       event: str) -> None:
    c = small(make_cluster, 0, "--secure", "--mdm", 3 if event == "failover" else 1)
    c.ashlar("volume", "create", "thick", "--size", "128MiB", "--thick")
    if event in ("revert", "merge"):
        write(c, "thick", noise(32))
        c.ashlar("snapshot", "create", "--volume", "thick", "--name", "s")
        write(c, "thick", noise(64), 16 * MIB)
    filler = fill(c)
    if event == "restart":
        c.control("kill", "sds1")
        c.ashlar("security", "rotate", "--no-wait")
        refusals(filler, range(800, 832))
        c.control("start", "sds1")
    elif event == "failover":
        elect_a_leader_with_a_wrong_clock(c)
    elif event == "restore":
        c.ashlar("mdm", "backup", tmp_path / "backup")
        restore_the_mdm(c, tmp_path / "backup")
    elif event == "split":
        grow(c, "pool1", 128)
    elif event == "revert":
        c.ashlar("snapshot", "revert", "s", "--volume", "thick", "--force")
    else:
        c.ashlar("snapshot", "delete", "s")
    assert refusals(filler, range(900, 1000))
    data = noise(128, seed=2)
    write(c, "thick", data)
    wait_merged(c)
    c.wait_in_sync()
    assert "fit" in refused(c, "volume", "create", "more", "--size", "64MiB", "--thick")
    assert_contents(c, {"thick": data})
