# SPDX-License-Identifier: MIT
"""Replication meets an MDM restore, an outage, a one-way link, a full source and a source that is lost for good."""
import os
import re

import nbd
import pytest

from lib.clock import DAY, restart_with_clock
from lib.replication import SMALL, events, group, pair, reasons, restore, route, sync, wait_connected, wait_group, write
from lib.snapshots import MIB, assert_contents, attached, contents, refused, wait_space
from lib.wait import wait_until


def start(make_cluster, *options):
    return make_cluster(*SMALL, "--sdr", "1", *options)


def replicating(main, dr, size=MIB):
    pair(main, dr)
    main.ashlar("volume", "create", "db", "--size", size)
    write(main, "db", (0, b"1" * size))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "db", "--rpo", "1h", "--keep", 3)
    sync(main)
    return main, dr


@pytest.fixture(name="sites")
def fixture_sites(make_cluster):
    return replicating(start(make_cluster), start(make_cluster))


def reason(c, code):
    return wait_until(code, 30, lambda: next((r["message"] for r in c.status()["reason_details"]
                                              if r["code"] == code), None), 0.2)


def follow(c, advice):
    c.ashlar(*re.search(r"run `ashlar ([^`]+)`", advice)[1].split())


def test_restore_of_a_backup_from_before_the_failover(sites, tmp_path):
    main, dr = sites
    dr.ashlar("mdm", "backup", tmp_path / "backup")
    main.ashlar("replication", "failover", "g")
    dr.ashlar("volume", "create", "log", "--size", "1MiB")
    dr.ashlar("volume", "label", "log", "--set", "app=erp")
    dr.ashlar("replication", "add-volume", "g", "log")
    for _ in range(3):
        write(dr, "db", (0, os.urandom(4096)))
        sync(dr)
    dr.control("kill", "sdr1")
    dr.control("start", "sdr1")
    sync(dr)
    points = group(main)["points"]

    plan = restore(dr, tmp_path / "backup")
    assert {"kind": "replication-group", "name": "g", "change": "promoted"} in plan["changes"]
    assert any("peer list" in warning for warning in plan["warnings"])
    wait_connected(dr)
    wait_group(dr, role="source", state="replicating", volumes=["db", "log"])
    assert group(main)["points"] == points and "REPLICATION_RESTORED" in events(dr)
    write(dr, "db", (4096, os.urandom(4096)))
    dr.ashlar("volume", "rename", "db", "erp")
    sync(dr)
    assert_contents(main, {"erp": contents(dr, "erp")})
    assert group(main)["point"] == points[-1]["number"] + 1 and group(dr)["last_cycle_bytes"] < MIB // 8
    assert group(main)["pairs"] == group(dr)["pairs"] == [{"volume": n, "peer_volume": n} for n in ("erp", "log")]
    assert main.ashlar("volume", "show", "log")["labels"] == {"app": "erp"}


@pytest.mark.full
@pytest.mark.parametrize("days", [3, 40])
def test_points_age_during_an_outage(sites, days):
    """After 40 days, cluster time stands where the outage began until the clock is accepted."""
    main, dr = sites
    points = group(dr)["points"]
    main.control("stop", "all")
    restart_with_clock(dr, *dr.data()["nodes"], offset_s=days * DAY)
    wait_until("a leader", 20, dr.leader)
    wait_until("the outage to count", 30, lambda: group(dr)["lag_seconds"] >= days * DAY - 60, 0.2)
    if days > 30:
        dr.ashlar("clock", "accept", "--force")
    wait_until("cluster time to resume", 30, lambda: "CLOCK_MOVED" in events(dr), 0.2)
    shown = group(dr)
    assert shown["points"] == points and shown["rpo_violated"]
    assert days * DAY - 60 <= shown["lag_seconds"] < (days + 1) * DAY


@pytest.mark.full
def test_one_way_link_is_reported_and_keeps_the_source_writable(sites):
    main, dr = sites
    link, = route(dr, "main", main)
    link.cut()
    assert "ashlar peer list" in reason(main, "PEER_ONE_WAY")
    assert "does not connect to this cluster" in refused(main, "replication", "failover", "g")
    write(main, "db", (0, b"2" * 4096))
    sync(main)

    # The link fails while the last changes are being sent.
    link.restore()
    wait_until("the link", 20, lambda: "PEER_ONE_WAY" not in reasons(main), 0.2)
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "128KiB")
    write(main, "db", (0, os.urandom(MIB)))
    main.ashlar("replication", "failover", "g", "--no-wait")
    link.cut()
    follow(main, wait_group(main, role="source", error="the failover waits")["error"])
    write(main, "db", (0, b"3" * 4096))
    link.restore()
    main.ashlar("replication", "failover", "g")
    assert_contents(dr, {"db": contents(main, "db")})


@pytest.mark.full
def test_source_that_a_point_fills_during_an_outage(make_cluster):
    main = start(make_cluster, "--device-size", "256MiB")
    size = main.ashlar("pool", "show", "pool1")["usable_bytes"] * 56 // 100 // MIB * MIB
    main, dr = replicating(main, start(make_cluster), size)
    dr.control("stop", "sdr1")
    with attached(main, "db") as disk, pytest.raises(nbd.Error, match="No space"):
        for offset in range(0, size, MIB):
            disk.pwrite(b"2" * MIB, offset)
    advice = reason(main, "REPLICATION_HOLDS_SPACE")
    assert re.search(r'group "g" hold up to [\d.]+ MiB', advice) and "recovery points" in reason(main, "POOL_FULL")
    assert "pause g --discard" in refused(main, "snapshot", "delete", group(main)["points"][0]["snapshots"][0])
    follow(main, advice)
    wait_space(main, "pool", "pool1", used=size // MIB)
    wait_until("room", 30, lambda: "POOL_FULL" not in reasons(main), 0.2)
    write(main, "db", (0, b"3" * size))
    dr.control("start", "sdr1")
    main.ashlar("replication", "resume", "g")
    sync(main)
    assert_contents(dr, {"db": b"3" * size, group(dr)["points"][0]["snapshots"][0]: b"1" * size})


@pytest.mark.full
def test_source_that_is_lost_for_good(make_cluster, sites):
    main, dr = sites
    main.ashlar("volume", "create", "log", "--size", "1MiB")
    main.ashlar("replication", "add-volume", "g", "log")
    write(main, "db", (0, b"2" * MIB))
    sync(main)
    points = group(dr)["points"]
    main.control("kill", "all")
    dr.ashlar("replication", "promote", "g", "--force", "--point", points[0]["number"])
    assert group(dr)["unprotected_volumes"] == ["log"]
    follow(dr, reason(dr, "REPLICATION_VOLUME_UNPROTECTED"))
    assert "REPLICATION_VOLUME_UNPROTECTED" not in reasons(dr)

    dr.ashlar("replication", "delete", "g", "--keep-points")
    dr.ashlar("peer", "remove", "main")
    wait_until("a new key", 20, lambda: dr.run("peer", "token").returncode == 0)
    new = start(make_cluster)
    pair(new, dr)
    dr.ashlar("replication", "create", "g", "--peer", "main", "--volume", "db", "--rpo", "1h")
    sync(dr)
    assert_contents(new, {"db": b"1" * MIB})
    assert_contents(dr, {points[0]["snapshots"][0]: b"1" * MIB, points[-1]["snapshots"][0]: b"2" * MIB})
