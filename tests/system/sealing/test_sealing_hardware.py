# SPDX-License-Identifier: MIT
"""Drains, fault sets and migrations do what they promise for sealed data too."""
import pytest

from lib import migration, sealing
from lib.cluster import DevCluster
from lib.rot import places
from lib.sealing import MakeCluster, noise, sealed, start, wait_shown
from lib.snapshots import MIB, attached, contents
from lib.wait import wait_until

pytestmark = pytest.mark.full

CODE = ("--erasure-code", "2+1")
WAIT = ("--wait", "--timeout", 40)


def start_tiered(make_cluster: MakeCluster, sds: int) -> DevCluster:
    """The devices of pool2 have only shards, so that no replica's state hides theirs."""
    c = start(make_cluster, "--device-size", "256MiB", sds=sds, replicas=2, code=())
    migration.add_pool(c, "--pgs", "16", device_mib=256)
    sealing.unpace(c, "pool2")
    c.ashlar("pool", "set", "pool1", "--cold-pool", "pool2", *CODE)
    return c


def cold_devices(c: DevCluster) -> list[sealing.Json]:
    return c.ashlar("device", "list", "--pool", "pool2")["devices"]


def lose_first_chunk(c: DevCluster, data: bytes) -> str:
    """Corrupts two shards, and removes a holder of one as far as that goes. Returns its name."""
    holder, = (d for d in cold_devices(c) if places(d["path"], data[MIB // 4:][:64]))
    for position in range(2):
        sealing.corrupt_shard(c, data[:MIB], position, data_shards=2)
    sealing.scrub(c)
    wait_shown(c, "the loss to be reported", lambda s: s["lost_chunks"] == 1)
    c.ashlar("sds", "enter-maintenance", holder["sds"], "--protected", *WAIT)
    c.ashlar("sds", "exit-maintenance", holder["sds"], *WAIT)
    c.ashlar("device", "remove", holder["name"])
    advice = f"run `ashlar device remove {holder['name']} --accept-data-loss`"
    wait_until("the removal to wait", 30, lambda: any(advice in reason for reason in c.status()["reasons"]))
    return holder["name"]


def test_a_lost_chunk_lets_protected_maintenance_pass_and_a_removal_on_request(make_cluster: MakeCluster) -> None:
    c = start_tiered(make_cluster, 4)
    data = sealed(c, "v", noise(8))
    c.ashlar("device", "remove", lose_first_chunk(c, data), "--accept-data-loss", *WAIT)
    wait_shown(c, "the loss to be reported still", lambda s: s["lost_chunks"] == 1)
    with attached(c, "v") as disk:
        assert disk.pread(7 * MIB, MIB) == data[MIB:]


def test_a_removal_saves_shards_whose_errors_pass(make_cluster: MakeCluster) -> None:
    c = start_tiered(make_cluster, 4)
    data = sealed(c, "v", noise(8))
    holder = lose_first_chunk(c, data)
    for position in range(2):
        sealing.restore_shard(c, data[:MIB], position, data_shards=2)
    wait_until("the removal to end", 90, lambda: all(d["name"] != holder for d in cold_devices(c)), pause=0.2)
    assert not sealing.wait_protected(c)["lost_chunks"]
    assert contents(c, "v") == data


def test_a_pool_is_not_healthy_while_a_fault_set_has_too_many_shards(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=4, replicas=2, code=CODE)
    data = sealed(c, "v", noise(96))
    c.ashlar("pool", "set-rebalance-policy", "pool1", "--policy", "favor-app", "--bandwidth", "1MiB")
    with attached(c, "v", "--read-only") as disk:
        with migration.reading(disk):
            c.ashlar("sds", "enter-maintenance", "sds2", *WAIT)
            c.ashlar("sds", "set-fault-set", "sds2", c.ashlar("sds", "show", "sds1")["fault_set"])
            c.ashlar("sds", "exit-maintenance", "sds2", *WAIT)
            c.ashlar("wait", "healthy", "--timeout", 40)
            assert not sealing.shown(c)["misplaced_chunks"]
        with sealing.without(c, "sds1", "sds2"):
            assert all(disk.pread(MIB, at) == data[at:at + MIB] for at in range(0, len(data), MIB))


def test_a_paused_migration_moves_no_shards(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, sds=3, replicas=2, code=CODE)
    data = sealed(c, "v", noise(96))
    migration.add_pool(c, "--pgs", "16")
    c.ashlar("pool", "set", "pool2", *CODE)
    with c.turnstile("rebalance", "seal"):
        c.ashlar("volume", "migrate", "v", "--pool", "pool2")
        wait_shown(c, "the migration to begin", lambda s: s["misplaced_chunks"])
        c.ashlar("volume", "migrate", "v", "--pause")
    sealed(c, "other", noise(96, 2))  # as much work as the migration has, and of a lower priority
    assert sealing.shown(c)["misplaced_chunks"] > 48
    migration.migrate(c, "v", "pool2")
    sealing.wait_protected(c, "pool2")
    assert contents(c, "v") == data
