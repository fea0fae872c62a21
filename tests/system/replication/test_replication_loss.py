# SPDX-License-Identifier: MIT
"""An accepted data loss reverts blocks without a write. Nothing incremental may build on what it has touched."""
import os
import subprocess

import pytest

from lib.backups import add_policy, add_target, back_up, listed, restored
from lib.changed_blocks import changed_blocks
from lib.labels import wait_outdated
from lib.replication import BLOCK, events, group, pair, reasons, sync, verify, wait_group, write
from lib.snapshots import MIB, assert_contents, contents, refused
from lib.wait import wait_until

pytestmark = pytest.mark.ci
SIZE = 16 * MIB


def start(make_cluster, *options):
    return make_cluster("--mdm", "1", "--sds", "2", "--pgs", "16", *options)


def kill(c, sds):
    c.control("kill", sds)
    wait_until(f"{sds} to be down", 30, lambda: c.ashlar("sds", "show", sds)["state"] == "down", 0.1)


def lose_writes_since_sds2_died(c):
    kill(c, "sds1")
    c.control("start", "sds2")
    wait_until("the loss to be accepted", 30,
               lambda: c.run("device", "remove", "sds1-d1", "--accept-data-loss").returncode == 0, 0.2)
    wait_until("the stale replicas to serve", 30, lambda: not c.status()["failed_pgs"], 0.1)


@pytest.fixture(name="sites")
def fixture_sites(make_cluster):
    main, dr = (start(make_cluster, "--sdr", "1", "--gateway") for _ in range(2))
    pair(main, dr)
    main.ashlar("volume", "create", "v", "--size", SIZE)
    write(main, "v", (0, os.urandom(SIZE)))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "v", "--rpo", "1h", "--keep", 2)
    sync(main)
    return main, dr


def test_loss_at_the_target(sites):
    main, dr = sites
    kill(dr, "sds2")
    write(main, "v", (0, os.urandom(SIZE)))
    sync(main)
    main.ashlar("replication", "pause", "g")
    lose_writes_since_sds2_died(dr)
    assert {point["condition"] for point in group(dr)["points"]} == {"damaged"}
    assert {"REPLICATION_POINTS_DAMAGED", "SNAPSHOTS_DAMAGED"} <= set(events(dr))
    wait_group(main, damage="a data loss at the peer")
    assert "REPLICATION_POINTS_DAMAGED" in reasons(main) & reasons(dr)
    tested = dr.run("replication", "test", "g")
    assert tested.returncode == 0 and "may have been damaged" in tested.stdout + tested.stderr

    write(main, "v", (0, os.urandom(BLOCK)))
    main.ashlar("replication", "resume", "g")  # no sync: the damage alone asks for a point
    wait_group(dr, damage=None)
    wait_group(main, damage=None)
    assert_contents(dr, {"v": contents(main, "v")})
    assert [point["condition"] for point in group(dr)["points"]] == ["damaged", "ok"]
    assert "REPLICATION_POINTS_DAMAGED" not in reasons(main) | reasons(dr)
    sync(main)
    assert group(main)["last_cycle_bytes"] < MIB


def test_loss_at_the_source_during_a_transfer(sites):
    main, dr = sites
    kill(main, "sds2")
    intact = os.urandom(SIZE)
    write(main, "v", (0, intact))
    sync(main)
    kept, = group(dr)["points"][-1]["snapshots"]
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "256KiB")
    write(main, "v", (0, os.urandom(SIZE)))
    main.ashlar("replication", "sync", "g")
    wait_until("the transfer", 30, lambda: (group(main)["transfer"] or {}).get("link_bytes", 0) > MIB // 4, 0.1)
    lose_writes_since_sds2_died(main)
    assert "REPLICATION_POINTS_DAMAGED" in reasons(main)
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "1GiB")
    for _ in range(3):
        sync(main)
    assert contents(main, "v") != intact
    assert_contents(dr, {"v": contents(main, "v"), kept: intact})
    assert "REPLICATION_POINT_KEPT" in events(dr) and "REPLICATION_POINTS_DAMAGED" not in reasons(main)


@pytest.mark.full
@pytest.mark.parametrize("site", ["source", "target"])
def test_accepted_rollback(sites, site, tmp_path):
    main, dr = sites
    c = main if site == "source" else dr
    disks = {device["name"]: device["path"] for device in c.ashlar("device", "list")["devices"]}
    for name, path in disks.items():
        subprocess.run(["cp", "--sparse=always", path, tmp_path / name], check=True)
    write(main, "v", (0, os.urandom(SIZE)))
    sync(main)
    c.ashlar("snapshot", "create", "base", "--volume", "v")
    wait_outdated(c, {name: tmp_path / name for name in disks})
    for sds in ("sds2", "sds1"):
        c.control("stop", sds)
        c.wait_down(sds)
    for name, path in disks.items():
        os.rename(tmp_path / name, path)
    c.control("start", "sds1", "sds2")
    wait_until("the rollback to be noticed", 30, lambda: events(c).count("DEVICE_ROLLED_BACK") >= 2)
    c.ashlar("device", "accept-rollback", "sds1-d1", "--accept-data-loss")
    wait_until("the PGs to be served", 30, lambda: not c.status()["failed_pgs"])
    c.ashlar("device", "accept-rollback", "sds2-d1")
    c.wait_in_sync()

    assert {"REPLICATION_POINTS_DAMAGED", "SNAPSHOTS_DAMAGED"} <= set(events(c))
    assert "data loss" in refused(c, "snapshot", "export", "v", "--from", "base", "--output", tmp_path / "no")
    write(main, "v", (0, os.urandom(BLOCK)))
    sync(main)
    assert_contents(dr, {"v": contents(main, "v")})
    assert not verify(main)["differing_bytes"]


def test_a_program_that_lists_changes_gets_every_block(make_cluster):
    c = start(make_cluster)
    c.ashlar("volume", "create", "v", "--size", "256MiB")
    write(c, "v", (0, os.urandom(MIB)))
    kill(c, "sds2")
    write(c, "v", (0, os.urandom(2 * MIB)))
    c.ashlar("snapshot", "create", "before", "--volume", "v")
    assert changed_blocks(c, "v", "before") == [["unchanged", 256 * MIB]]
    lose_writes_since_sds2_died(c)
    assert changed_blocks(c, "v", "before") == [["data", MIB], ["zero", 255 * MIB]]


def test_exports_imports_and_nightly_backups(make_cluster, tmp_path):
    c = start(make_cluster, "--sdr", "1")
    add_target(c)

    def transfer(*args):
        done = c.run("snapshot", *args)
        assert done.returncode == 0, done.stderr

    c.ashlar("volume", "create", "v", "--size", SIZE)
    write(c, "v", (0, os.urandom(SIZE)))
    kill(c, "sds2")
    for name, options in (("monday", ()), ("tuesday", ("--from", "monday"))):
        write(c, "v", (0, os.urandom(SIZE)))
        c.ashlar("snapshot", "create", name, "--volume", "v")
        transfer("export", name, "--output", tmp_path / name, *options)
    transfer("import", "copy", "--input", tmp_path / "monday", "--name", "copy-monday")
    add_policy(c, "v")
    back_up(c)
    lose_writes_since_sds2_died(c)
    c.control("start", "sds1")
    with open(tmp_path / "disk", "wb") as disk:
        disk.truncate(1024 * MIB)
    wait_until("a second device", 30, lambda: c.run("device", "add", "--sds", "sds1", "--pool", "pool1", "--path",
                                                    tmp_path / "disk").returncode == 0, 0.2)

    assert "damaged" in c.ashlar("snapshot", "show", "monday")["flags"]
    assert "data loss" in refused(c, "snapshot", "export", "v", "--from", "tuesday", "--output", tmp_path / "no")
    assert "data loss" in refused(c, "snapshot", "diff", "v", "--from", "tuesday")
    increment = ("--input", tmp_path / "tuesday", "--name", "next")
    assert "data loss" in refused(c, "snapshot", "import", "copy", *increment)
    # A new export of the damaged snapshot must not pass for the old one.
    transfer("export", "monday", "--output", tmp_path / "again")
    transfer("import", "again", "--input", tmp_path / "again", "--name", "again-monday")
    assert "wrong base" in refused(c, "snapshot", "import", "again", *increment)

    back_up(c)
    assert [row["kind"] for row in listed(c)] == ["full", "full"] and restored(c, "v") == contents(c, "v")
