# SPDX-License-Identifier: MIT
"""Data services and changes of the cluster, on sealed data."""
import pathlib

import pytest

from lib import migration, replication, sealing
from lib.changed_blocks import changed_blocks
from lib.sealing import BLOCK, MakeCluster, mixed, seal, sealed, start, wait_protected, without
from lib.snapshots import MIB, assert_contents, contents, refused
from lib.wait import wait_until

SMALL = {"sds": 4, "replicas": 2, "code": ("--erasure-code", "2+1", "--compression", "zstd")}


@pytest.mark.ci
def test_backups_and_replication(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c, dr = (start(make_cluster, "--sdr", 1, **SMALL | {"sds": 3}) for _ in range(2))
    first = sealed(c, "v", mixed(4))
    second = first[:MIB] + b"n" * BLOCK + first[MIB + BLOCK:]
    replication.pair(c, dr)
    c.ashlar("replication", "create", "g", "--peer", "dr", "--rpo", "1h", "--volume", "v")
    replication.sync(c)
    c.ashlar("snapshot", "create", "s1", "--volume", "v")
    sealing.write(c, "v", b"n" * BLOCK, MIB)
    c.ashlar("snapshot", "create", "s2", "--volume", "v")
    seal(c, "v")
    assert changed_blocks(c, "s2", "s1") == [["unchanged", MIB], ["data", BLOCK], ["unchanged", 3 * MIB - BLOCK]]
    for name, base in (("s1", ()), ("s2", ("--from", "s1"))):
        for cluster, args in ((c, ("export", name, "--output", tmp_path / name, *base)),
                              (dr, ("import", "restored", "--input", tmp_path / name, "--name", name))):
            done = cluster.run("snapshot", *args)
            assert done.returncode == 0, done.stderr
        seal(dr, "restored")
    seal(dr, "v")
    replication.sync(c)
    assert not replication.verify(c)["differing_bytes"]
    assert_contents(dr, {"s1": first, "s2": second, "restored": second, "v": second})


@pytest.mark.ci
def test_pg_growth_and_migration(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **SMALL)
    data = {"s": sealed(c, "v", mixed(8))}
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    sealing.write(c, "v", b"n" * MIB)
    data["v"] = b"n" * MIB + data["s"][MIB:]
    migration.grow(c, "pool1", 128)
    wait_protected(c)
    assert_contents(c, data)
    migration.add_pool(c, "--pgs", "16", "--replicas", "3")
    c.ashlar("pool", "set", "pool2", "--erasure-code", "2+2")
    migration.migrate(c, "v", "pool2")
    sealing.wait_raw(c, 0)
    assert wait_protected(c, "pool2")["sealed_chunks"] == 8
    with sealing.reader(c, "s", unmap=True) as read, without(c, "sds1", "sds2"):
        assert read() == data["s"]
    c.ashlar("pool", "set", "pool1", *sealing.OFF)
    migration.migrate(c, "v", "pool1")
    sealing.wait_raw(c, 0, "pool2")
    assert_contents(c, data)


@pytest.mark.ci
def test_maintenance_and_device_removal(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, **SMALL)
    data = sealed(c, "v", mixed(16))
    wait_protected(c)
    with sealing.reader(c, "v") as read:
        c.ashlar("sds", "enter-maintenance", "sds1", "--wait")
        refused(c, "sds", "enter-maintenance", "sds2")
        with without(c, "sds1", in_sync=False):
            assert read() == data
        c.ashlar("sds", "exit-maintenance", "sds1")
        wait_protected(c)
        c.ashlar("sds", "enter-maintenance", "sds2", "--protected", "--wait")
        with without(c, "sds2", "sds3", in_sync=False):
            assert read() == data
        c.ashlar("sds", "exit-maintenance", "sds2")
        wait_protected(c)
        device = c.ashlar("device", "list", "--sds", "sds4")["devices"][0]
        c.ashlar("device", "remove", device["name"], "--wait")
        assert not sealing.shown(c)["degraded_chunks"]
        with without(c, "sds1"):
            assert read() == data
    refused(c, "device", "remove", c.ashlar("device", "list", "--sds", "sds3")["devices"][0]["name"])


@pytest.mark.full
def test_a_new_device_takes_its_share_of_shards(make_cluster: MakeCluster, tmp_path: pathlib.Path) -> None:
    c = start(make_cluster, "--device-size", "256MiB", **SMALL | {"sds": 3})
    data = sealed(c, "v", sealing.noise(256))
    with open(tmp_path / "new", "wb") as f:
        f.truncate(256 * MIB)
    c.ashlar("device", "add", "--sds", "sds1", "--pool", "pool1", "--path", f.name, "--name", "new")
    wait_until("shards to move", 60, lambda: (c.ashlar("device", "show", "new")["used_bytes"] or 0) > 32 * MIB)
    wait_protected(c)
    assert contents(c, "v") == data


@pytest.mark.ci
def test_a_site_is_lost(make_cluster: MakeCluster) -> None:
    c = make_cluster("--sites", "--replicas", 3, "--pgs", 32, "--device-size", "512MiB")
    sealing.unpace(c)
    c.ashlar("pool", "set", "pool1", "--erasure-code", "2+2")
    data = sealed(c, "v", mixed(8))
    assert "site" in wait_protected(c)["survives"]
    with sealing.reader(c, "v") as read:
        c.control("kill", "east")
        assert read() == data


@pytest.mark.full
def test_the_mdm_is_restored_from_a_backup_older_than_the_shards(make_cluster: MakeCluster,
                                                                 tmp_path: pathlib.Path) -> None:
    c = start(make_cluster, code=(), sds=4, replicas=2)
    c.ashlar("mdm", "backup", tmp_path / "backup")
    c.ashlar("pool", "set", "pool1", *SMALL["code"])
    data = sealed(c, "v", mixed(8))
    replication.restore(c, tmp_path / "backup")
    assert wait_protected(c)["sealed_chunks"] == 8
    with sealing.reader(c, "v") as read, without(c, "sds1"):
        assert read() == data
