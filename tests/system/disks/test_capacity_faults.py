# SPDX-License-Identifier: MIT
"""The capacity promises in a full pool: its ways out, and thick volumes under faults."""
import errno
import pathlib
import re
from collections.abc import Iterable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.mdm_faults import elect_a_leader_with_a_wrong_clock, restore_the_mdm
from lib.migration import add_pool, grow, migrate
from lib.sealing import MakeCluster, create, noise, seal, sealed, shown, start, write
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
    c.roll_call()
    assert shown(c)["free_bytes"] < 24 * MIB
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


@pytest.mark.parametrize("down", [("sds1", "sds2", "sds3"), ("sds1", "sds2")], ids=["all", "two"])
def test_no_thick_volume_is_admitted_while_the_usage_is_unknown(make_cluster, down):
    c = small(make_cluster, 10)
    fill(c)
    c.control("kill", "mdm1", *down)
    c.control("start", "mdm1")
    wait_until("a leader", 20, c.leader)
    for name in down:
        c.wait_down(name)
    error = c.run("volume", "create", "thick", "--size", "128MiB", "--thick").stderr
    assert "PGs are unavailable" in error or "do not fit" in error
    assert c.run("pool", "set", "pool1", "--spare", 60).returncode
    assert c.ashlar("volume", "list", "--names")["volumes"] == ["filler"]


@pytest.mark.parametrize("thick, spare", [("168MiB", ()), ("200MiB", ("--spare", 10))])
def test_an_unsealing_is_admitted_against_the_capacity_after_it(make_cluster, thick, spare):
    c = small(make_cluster, 34, code=("--compression", "zstd"))
    data = b"v" * (64 * MIB)
    sealed(c, "v", data)
    wait_until("the mirrors to be freed", 20, lambda: shown(c)["used_bytes"] < 4 * MIB)
    c.ashlar("volume", "create", "thick", "--size", thick, "--thick")
    c.ashlar("pool", "set", "pool1", "--compression", "off", *spare)
    wait_until("the unsealing", 60, lambda: shown(c)["sealing"] == "off")
    assert_contents(c, {"v": data})


def test_the_data_that_fits_counts_thick_volumes_as_mirrors(make_cluster):
    c = small(make_cluster, 10)
    create(c, "v", CHUNK)
    c.ashlar("volume", "create", "thick", "--size", "280MiB", "--thick")
    predicted = c.ashlar("pool", "estimate", "pool1", *CODE)["predicted_fits_bytes"]
    c.ashlar("pool", "set", "pool1", *CODE)
    pool = shown(c)
    assert pool["fits_bytes"] == predicted
    assert abs(predicted - 280 * MIB - (pool["usable_bytes"] - 280 * MIB) * 4 / 3) < MIB


def test_sealing_relieves_a_pool_with_a_thick_margin(make_cluster):
    c = small(make_cluster, 0)
    for n in range(4):
        c.ashlar("volume", "create", f"thick{n}", "--size", "32MiB", "--thick")
    check_sealing_relieves(c)


def test_sealing_relieves_a_pool_that_a_rebuild_has_filled(make_cluster):
    c = small(make_cluster, 10, sds=4)
    c.volume("v", "160MiB")
    assert not refusals(connect(c.nbd("v").uri), range(160))
    filler = fill(c)
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    c.control("kill", "sds4")
    wait_until("a blocked rebuild", 60, lambda: "REBUILD_BLOCKED" in str(c.status()))
    c.ashlar("pool", "set", "pool1", "--compression", "zstd")
    seal(c, "v", 60)
    wait_writable(filler)


def chunks_on(c, device, disk):
    """Those of the first 400 chunks that have a replica on the device. They are discarded again."""
    found = set()
    for first in (0, 200):
        for chunk in range(first, first + 200):
            disk.pwrite((b"chunk-%04d" % chunk).ljust(4096), chunk * MIB)
        disk.flush()
        image = pathlib.Path(c.ashlar("device", "show", device)["path"]).read_bytes()
        found |= set(map(int, re.findall(rb"chunk-(\d{4})", image)))
        disk.trim(200 * MIB, first * MIB)
    return sorted(found)


def test_a_resync_leaves_the_thick_space(make_cluster):
    c = small(make_cluster, 10)
    c.volume("thick", "96MiB", "--thick")
    c.volume("thin", "1GiB")
    thick, thin = (connect(c.nbd(name).uri) for name in ("thick", "thin"))
    chunks = chunks_on(c, "sds1-d1", thin)
    c.control("kill", "sds1")
    c.wait_down("sds1")
    refusals(thin, chunks)
    c.control("start", "sds1")
    wait_until("the resync to end or to lack space", 90,
               lambda: not shown(c)["degraded_pgs"] or "REBUILD_BLOCKED" in str(c.status()))
    assert not refusals(thick, range(96))


def test_an_upgrade_warns_of_a_full_pool(make_cluster):
    c = small(make_cluster, 10)
    assert "90% full" not in c.run("upgrade", "start").stderr
    fill(c)
    assert 'storage pool "pool1" is over 90% full' in c.run("upgrade", "start").stderr
