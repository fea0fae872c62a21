# SPDX-License-Identifier: MIT
"""What was admitted for sealed data completes, although thin volumes fill the pools meanwhile."""
import errno
import re

import nbd
import pytest

from lib import migration, sealing
from lib.cluster import DevCluster
from lib.sealing import BLOCK, MakeCluster, noise, sealed, start, wait_protected, wait_shown
from lib.snapshots import MIB, attached, contents
from lib.wait import wait_until

pytestmark = pytest.mark.full

CODE = ("--erasure-code", "2+1", "--compression", "zstd")


def small_cluster(make_cluster: MakeCluster) -> DevCluster:
    return start(make_cluster, "--device-size", "256MiB", sds=3, replicas=2, code=CODE)


def fill(c: DevCluster, pool: str) -> None:
    c.ashlar("volume", "create", f"fill-{pool}", "--size", "512MiB", "--pool", pool)
    c.ashlar("volume", "set", f"fill-{pool}", "--seal", "off")
    with attached(c, f"fill-{pool}") as disk, pytest.raises(nbd.Error) as failure:
        for at in range(0, disk.get_size(), MIB):
            disk.pwrite(b"x" * BLOCK, at)
    assert failure.value.errnum == errno.ENOSPC


@pytest.mark.parametrize("change", [
    pytest.param(sealing.OFF, id="unseal"),
    pytest.param(("--compression", "off"), id="decompress", marks=pytest.mark.long_only)])
def test_a_change_of_the_settings_keeps_its_space(make_cluster: MakeCluster, change: tuple[str, ...]) -> None:
    c = small_cluster(make_cluster)
    data = sealed(c, "v", b"a" * (128 * MIB))
    with c.turnstile("seal") as turnstile:
        c.ashlar("pool", "set", "pool1", *change)
        turnstile.admit(8)
        assert c.fresh("pool", "show", "pool1")["reserved_migration_bytes"] > 48 * MIB
        fill(c, "pool1")
        assert sealing.shown(c)["reserved_migration_bytes"] > 16 * MIB
    wait_until("the change to end", 30, lambda: not sealing.shown(c)["reserved_migration_bytes"], pause=0.1)
    assert contents(c, "v") == data


@pytest.mark.parametrize("end, pool", [("--cancel", "pool1"),
                                       pytest.param("--resume", "pool2", marks=pytest.mark.long_only)])
def test_a_migration_can_end_in_either_pool(make_cluster: MakeCluster, end: str, pool: str) -> None:
    c = small_cluster(make_cluster)
    data = sealed(c, "v", noise(96))
    migration.add_pool(c, "--pgs", "16", device_mib=256)
    c.ashlar("pool", "set", "pool2", *CODE)
    with c.turnstile("rebalance", "seal") as turnstile:
        c.ashlar("volume", "migrate", "v", "--pool", "pool2")
        turnstile.admit_until("a third to move", lambda: migration.migrations(c)[0]["percent"] > 33, 2)
        c.ashlar("volume", "migrate", "v", "--pause")
    wait_until("the bytes that are left", 10, lambda: 0 < migration.migrations(c)[0]["bytes_left"] < 64 * MIB)
    for name in migration.POOLS:
        fill(c, name)
    c.ashlar("volume", "migrate", "v", end)
    if end == "--cancel":
        assert "the cancellation lacks" in migration.migrations(c)[0]["waiting"]
        c.ashlar("volume", "delete", "fill-pool1", "--purge")
    wait_until("the migration to end", 30, lambda: not migration.migrations(c))
    assert c.ashlar("volume", "show", "v")["pool"] == pool
    assert contents(c, "v") == data


def test_a_migration_is_confirmed_in_both_pools(make_cluster: MakeCluster) -> None:
    """The volume is unsealed on its way."""
    c = start(make_cluster, "--device-size", "256MiB", "--pgs", 64, sds=3, replicas=2, code=CODE)
    data = sealed(c, "v", b"a" * (240 * MIB))
    migration.add_pool(c, "--pgs", "64", device_mib=512)
    migration.migrate(c, "v", "pool2")
    assert contents(c, "v") == data


def test_the_advised_spare_repairs_a_code_that_uses_every_server(make_cluster: MakeCluster) -> None:
    c = small_cluster(make_cluster)
    advice, = (r["message"] for r in c.status()["reason_details"] if r["code"] == "POOL_SPARE_LOW")
    c.ashlar(*re.findall("`ashlar (.*)`", advice)[0].split())
    assert "POOL_SPARE_LOW" not in sealing.reasons(c)
    data = sealed(c, "v", noise(sealing.shown(c)["usable_bytes"] * 5 // 4 // MIB))
    c.control("kill", "sds1")
    assert c.fresh("pool", "show", "pool1")["degraded_chunks"]
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 1)
    wait_shown(c, "the repair", lambda s: not s["degraded_chunks"] and s["shard_bytes"] >= 2 * len(data), seconds=10)
    c.control("start", "sds1")
    assert wait_protected(c)["shard_bytes"] < 1.6 * len(data)
    assert contents(c, "v") == data
