# SPDX-License-Identifier: MIT
"""Verification finds the differences that no checksum shows, and the next recovery point repairs them."""
import os

import nbd
import pytest

from lib.clock import DAY, restart_with_clock
from lib.replication import (BLOCK, SMALL, damage, events, group, pair, reasons, restore, route, sync, verify,
                             wait_connected, wait_group, write)
from lib.rot import FORGERY, forge, rot
from lib.snapshots import KIB, MIB, assert_contents, attached, contents, delete_everything, refused
from lib.wait import wait_until

DISKS = ("--sdr", "1", "--device-size", "256MiB")


def replicate(main, dr, size, *options):
    """Returns the blocks of volume v, whose first half has data."""
    data = os.urandom(size // 2)
    pair(main, dr)
    main.ashlar("volume", "create", "v", "--size", size)
    write(main, "v", (0, data))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "v", "--rpo", "1h", *options)
    sync(main)
    return [data[at:at + BLOCK] for at in range(0, len(data), BLOCK)]


def start(make_cluster, *options):
    return [make_cluster(*SMALL, *DISKS, *options) for _ in range(2)]


def ranges(result):
    return [(d["volume"], d["offset"] // BLOCK, d["bytes"] // BLOCK) for d in result["differences"]]


def wait_repaired(source, target, *names):
    wait_group(source, damage=None)
    assert_contents(target, {name: contents(source, name) for name in names})


def test_finds_and_repairs_one_block(make_cluster):
    main, dr = start(make_cluster)
    blocks = replicate(main, dr, 16 * MIB, "--keep", 3)
    assert "on the source" in refused(dr, "replication", "verify", "g")
    assert "not being verified" in refused(main, "replication", "verify", "g", "--cancel")
    assert group(main)["verify_interval_seconds"] == 30 * DAY and group(main)["verified"] is None

    damage(dr, forge, blocks[300])
    assert contents(dr, "v") != contents(main, "v")
    result = verify(main)
    assert ranges(result) == [("v", 300, 1)] == ranges(group(dr)["verified"])
    assert result["compared_bytes"] == 8 * MIB and result["link_bytes"] < 8 * MIB // 100
    wait_repaired(main, dr, "v")
    assert group(main)["last_cycle_bytes"] < 2 * BLOCK
    assert [point["condition"] for point in group(dr)["points"]][-2:] == ["differs", "ok"]
    assert "REPLICATION_DIFFERS" in set(events(main)) & set(events(dr)) & reasons(main) & reasons(dr)
    assert "REPLICATION_REPAIRED" in events(main)
    assert str(300 * BLOCK) in main.run("replication", "show", "g").stdout

    assert not verify(main)["differing_bytes"]
    assert "REPLICATION_DIFFERS" not in reasons(main) | reasons(dr)


@pytest.mark.ci
def test_unreadable_blocks_holes_and_a_resize(make_cluster):
    main, dr = start(make_cluster)
    blocks = replicate(main, dr, 8 * MIB)
    almost_zero = (bytes(1000) + FORGERY).ljust(BLOCK, b"\0")  # forge() clears it
    main.ashlar("volume", "resize", "v", "--size", "32MiB")
    main.ashlar("volume", "create", "w", "--size", "4MiB")
    main.ashlar("replication", "add-volume", "g", "w=w-copy")
    last, lost = os.urandom(BLOCK), os.urandom(BLOCK)
    write(main, "v", (20 * MIB, almost_zero), (32 * MIB - BLOCK, last))
    write(main, "w", (MIB, lost))
    sync(main)

    damage(main, forge, almost_zero)
    damage(dr, rot, blocks[7], blocks[8])
    damage(dr, forge, last)
    damage(main, rot, lost)
    result = verify(main)
    assert ranges(result) == [("v", 7, 2), ("v", 20 * MIB // BLOCK, 1), ("v", 32 * MIB // BLOCK - 1, 1)]
    assert result["unreadable_bytes"] == BLOCK and "REPLICATION_VERIFY_INCOMPLETE" in events(main)
    wait_repaired(main, dr, "v")
    with attached(dr, "w-copy", "--read-only") as disk:
        assert disk.pread(BLOCK, MIB) == lost
    assert "cannot read 4 KiB" in refused(main, "replication", "verify", "g", "--wait")


@pytest.mark.ci
def test_many_differences_cause_a_full_copy_of_that_volume(make_cluster):
    main, dr = start(make_cluster)
    replicate(main, dr, 16 * MIB)
    marked = os.urandom(BLOCK)
    main.ashlar("volume", "create", "w", "--size", "4MiB")
    write(main, "w", (0, b"".join(marked + os.urandom(BLOCK) for _ in range(300))))
    main.ashlar("replication", "add-volume", "g", "w")
    sync(main)
    damage(dr, forge, marked)
    result = verify(main)
    assert result["differing_bytes"] == 300 * BLOCK and len(result["differences"]) == 16
    wait_repaired(main, dr, "v", "w")
    assert 300 * BLOCK < group(main)["last_cycle_bytes"] < 4 * MIB


def slow_down(main, dr):
    """A chunk that differs then takes an eighth of a second."""
    dr.ashlar("peer", "set", "main", "--bandwidth-limit", 64 * KIB)
    main.ashlar("replication", "set", "g", "--rpo", "4s")


def wait_progress(c):
    def position():
        return (group(c)["verification"] or {}).get("done_bytes")
    before = position()
    assert before is not None
    wait_until("the verification to advance", 60, lambda: position() != before, 0.05)


def spread(main, dr, chunks):
    """Makes one block differ in each of so many chunks."""
    marked = os.urandom(BLOCK)
    write(main, "v", *[(chunk * MIB, marked) for chunk in range(chunks)])
    sync(main)
    damage(dr, forge, marked)


@pytest.mark.full
def test_a_pass_survives_faults_on_secure_clusters(make_cluster):
    main, dr = start(make_cluster, "--secure", "--mdm", "3", "--device-size", "1GiB")
    replicate(main, dr, 2 * MIB)
    link, = route(main, "dr", dr)
    main.ashlar("volume", "resize", "v", "--size", "200MiB")
    spread(main, dr, 200)
    for c in (main, dr):
        c.ashlar("pool", "set", "pool1", "--rebuild-grace", "3600")
        c.control("kill", "sds2")
        c.wait_down("sds2")
    slow_down(main, dr)
    cycles = group(main)["cycles"]
    number = main.ashlar("replication", "verify", "g")["id"]
    for c in (main, dr):
        for name in (c.leader(), "sdr1"):
            wait_progress(main)
            c.control("kill", name)
            c.control("start", name)
    link.cut()
    wait_until("the loss to be noticed", 30, lambda: "PEER_UNREACHABLE" in reasons(main), 0.1)
    link.restore()
    main.ashlar("volume", "resize", "v", "--size", "256MiB")
    assert group(main)["verification"], "the faults must hit a running pass"
    dr.ashlar("peer", "set", "main", "--bandwidth-limit", "1GiB")
    result = verify(main)
    # A slice that only the target has recorded leads to a full copy, which repairs the rest early.
    assert result["number"] == number and 0 < result["differing_bytes"] <= 200 * BLOCK
    assert group(main)["cycles"] > cycles + 1
    main.ashlar("replication", "set", "g", "--rpo", "1h")
    sync(main)
    wait_repaired(main, dr, "v")
    assert not verify(main)["differing_bytes"]


@pytest.mark.ci
def test_a_volume_that_is_being_added_is_not_reported_as_equal(make_cluster):
    main, dr = start(make_cluster)
    replicate(main, dr, 2 * MIB)
    main.ashlar("volume", "create", "big", "--size", 32 * MIB)
    write(main, "big", (0, os.urandom(32 * MIB)))
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", 256 * KIB)
    main.ashlar("replication", "set", "g", "--rpo", "3s")
    main.ashlar("replication", "add-volume", "g", "big")
    wait_group(main, seeding_volumes=["big"])
    assert '"big" is still being copied' in refused(main, "replication", "verify", "g", "--wait")
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "1GiB")
    sync(main)
    assert verify(main)["compared_bytes"] == 33 * MIB


@pytest.mark.ci
def test_cancel_pause_and_failover(make_cluster):
    main, dr = start(make_cluster, "--device-size", "1GiB")
    replicate(main, dr, 2 * MIB, "--verify-interval", "7d")
    main.ashlar("volume", "resize", "v", "--size", "160MiB")
    spread(main, dr, 160)
    slow_down(main, dr)
    main.ashlar("replication", "verify", "g")
    wait_progress(main)
    main.ashlar("replication", "pause", "g")
    assert "resume g" in refused(main, "replication", "verify", "g")
    main.ashlar("replication", "resume", "g")
    wait_progress(main)
    main.ashlar("replication", "verify", "g", "--cancel")
    assert group(main)["verification"] is None and "REPLICATION_VERIFY_CANCELLED" in events(main)
    wait_group(main, damage=None)
    assert "REPLICATION_DIFFERS" in reasons(main)

    main.ashlar("replication", "verify", "g")
    wait_until("a difference", 60, lambda: group(main)["verification"]["differing_bytes"], 0.05)
    assert "verify g --cancel" in refused(main, "replication", "failover", "g")
    main.ashlar("replication", "verify", "g", "--cancel")
    main.ashlar("replication", "failover", "g")
    wait_group(dr, role="source", verify_interval_seconds=7 * DAY)
    dr.ashlar("peer", "set", "main", "--bandwidth-limit", "1GiB")
    dr.ashlar("replication", "set", "g", "--rpo", "1h")
    sync(dr)
    verify(dr)
    wait_repaired(dr, main, "v")
    assert not verify(dr)["differing_bytes"]
    for c in (dr, main):
        c.ashlar("replication", "delete", "g", "--yes")
        delete_everything(c)


@pytest.mark.ci
def test_promotion_of_a_point_that_differs(make_cluster):
    main, dr = start(make_cluster)
    blocks = replicate(main, dr, 4 * MIB)
    right = contents(main, "v")
    damage(dr, forge, blocks[0])
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", 64 * KIB)
    write(main, "v", (2 * MIB, os.urandom(2 * MIB)))  # holds up the point that would repair
    assert verify(main)["differing_bytes"]
    dr.ashlar("replication", "promote", "g", "--force")
    assert any("nothing repairs that" in reason["message"] for reason in dr.status()["reason_details"])
    wait_group(main, state="conflict")
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "1GiB")
    main.ashlar("replication", "failback", "g", "--force")
    sync(dr)
    assert "REPLICATION_COPY_UNREPAIRED" in events(dr) and "REPLICATION_REPAIRED" not in events(dr)
    assert contents(main, group(main)["diverged_snapshots"][0])[:MIB] == right[:MIB] != contents(main, "v")[:MIB]


@pytest.mark.full
def test_a_pending_rotation_and_unavailable_pgs(make_cluster):
    sites = main, dr = start(make_cluster, "--secure")
    blocks = replicate(main, dr, 32 * MIB)
    damage(dr, forge, blocks[5])
    for c in sites:
        c.ashlar("pool", "set", "pool1", "--rebuild-grace", "3600")
        c.control("kill", "sds1")
        c.wait_down("sds1")
        c.ashlar("security", "rotate", "--no-wait")
    assert ranges(verify(main)) == [("v", 5, 1)]
    wait_repaired(main, dr, "v")

    for c, cause in ((main, 'pool "pool1" has unavailable PGs'), (dr, 'peer "dr" has unavailable PGs')):
        c.control("kill", "sds2")
        c.wait_down("sds2")
        main.ashlar("replication", "verify", "g")
        wait_group(main, seconds=10, verify_error=cause)
        assert cause in refused(main, "replication", "verify", "g", "--wait", "--timeout", 2)
        assert "REPLICATION_VERIFY_STALLED" in reasons(main)
        c.control("start", "sds2")
        assert not verify(main)["differing_bytes"]
    assert all(c.ashlar("security", "status")["pending"] for c in sites)


def fill(c):
    c.ashlar("volume", "create", "hog", "--size", "1GiB")
    with attached(c, "hog") as disk, pytest.raises(nbd.Error, match="No space"):
        for at in range(0, 1024 * MIB, MIB):
            disk.pwrite(b"h" * BLOCK, at)
    pool = c.fresh("pool", "show", "pool1")
    assert pool["used_bytes"] > 0.95 * pool["usable_bytes"]


@pytest.mark.ci
def test_full_pools(make_cluster):
    sites = main, dr = start(make_cluster)
    blocks = replicate(main, dr, 4 * MIB)
    main.ashlar("volume", "create", "w", "--size", MIB)
    main.ashlar("replication", "add-volume", "g", "w")
    sync(main)
    write(main, "w", (0, b"w" * BLOCK))  # or the next point would need no space
    for c in sites:
        fill(c)
    assert verify(main)["compared_bytes"] == 2 * MIB

    # The source cannot take the point that is due. That must not hold up the pass.
    main.ashlar("replication", "sync", "g")
    wait_group(main, state="stalled", error="cannot take a snapshot")
    damage(dr, forge, blocks[5])
    assert ranges(verify(main, seconds=30)) == [("v", 5, 1)]
    main.ashlar("volume", "delete", "hog")
    wait_group(main, state="stalled", error="pool is full")
    assert "pool is full" in refused(main, "replication", "verify", "g", "--wait", "--timeout", 2)
    assert "REPLICATION_DIFFERS" in reasons(main) & reasons(dr)
    dr.ashlar("volume", "delete", "hog")
    wait_repaired(main, dr, "v")
    assert not verify(main)["differing_bytes"]


@pytest.mark.full
def test_schedule_outage_and_restore(make_cluster, tmp_path):
    main, dr = start(make_cluster)
    blocks = replicate(main, dr, 4 * MIB, "--verify-interval", 0)
    assert group(main)["verify_interval_seconds"] is None
    assert "2 s to 366 days" in refused(main, "replication", "set", "g", "--verify-interval", "1s")
    assert "on the source" in refused(dr, "replication", "set", "g", "--verify-interval", "1d")
    main.ashlar("mdm", "backup", tmp_path / "backup")
    damage(dr, forge, blocks[0])
    main.ashlar("replication", "set", "g", "--verify-interval", "2s")
    wait_until("two scheduled passes", 60, lambda: (group(main)["verified"] or {}).get("number", 0) >= 2, 0.1)
    assert "REPLICATION_DIFFERS" in events(main) and not group(main)["verified"]["requested"]
    wait_repaired(main, dr, "v")

    main.ashlar("replication", "set", "g", "--verify-interval", "1d")
    number = verify(main)["number"]
    dr.control("kill", "sdr1")
    main.ashlar("replication", "verify", "g")
    assert 'the verification of replication group "g" starts again' in restore(main, tmp_path / "backup")["warnings"]
    assert group(main)["verified"]["number"] == number and group(main)["verify_interval_seconds"] == DAY
    dr.control("start", "sdr1")
    wait_connected(main)
    wait_until("the requested pass", 60, lambda: group(main)["verified"]["number"] == number + 1, 0.1)
    restart_with_clock(main, *main.data()["nodes"], offset_s=2 * DAY)
    wait_until("a leader", 20, main.leader)
    wait_until("the pass that the outage has made due", 60, lambda: group(main)["verified"]["number"] == number + 2)
