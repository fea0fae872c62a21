# SPDX-License-Identifier: MIT
"""What replication shares: the daemon's transfer slots among peers, and the target's pool with other volumes."""
import os

import pytest

from lib.replication import BLOCK, SMALL, damage, events, group, pair, reasons, sync, wait_group, write
from lib.rot import rot
from lib.snapshots import MIB, assert_contents
from lib.wait import wait_until

pytestmark = pytest.mark.ci


def start(make_cluster, *options):
    return make_cluster(*SMALL, "--sdr", "1", "--device-size", "256MiB", *options)


def replicate(c, name, peer="dr", size=2 * MIB):
    c.ashlar("volume", "create", name, "--size", size)
    c.ashlar("replication", "create", name, "--peer", peer, "--volume", name, "--rpo", "1h")
    sync(c, name)


def groups(c, field):
    return [g["name"] for g in c.ashlar("replication", "list")["replication_groups"] if g[field]]


@pytest.mark.full
def test_a_slow_peer_does_not_hold_up_the_others(make_cluster):
    main, dr, third = (start(make_cluster, "--sds", "2") for _ in range(3))
    pair(main, dr)
    pair(main, third, "third")
    pair(third, dr, "dr", "third")
    slow = [f"slow{i}" for i in range(7)]
    for name in slow:
        replicate(main, name)
        write(main, name, (0, os.urandom(2 * MIB)))
    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "64KiB")
    for name in slow:
        main.ashlar("replication", "sync", name)
    wait_until("six transfers", 30, lambda: len(groups(dr, "transfer")) == 6 and groups(main, "queued"), 0.1)

    waiting, = groups(main, "queued")
    main.ashlar("replication", "set", waiting, "--rpo", "2s")
    for look in (main.status, lambda: main.ashlar("event", "list")):
        wait_until("the cause of the lag", 30, lambda look=look: "waits for the transfers of other" in str(look()), 0.2)
    for source, peer, name in ((main, "third", "sent"), (third, "dr", "received")):
        replicate(source, name, peer)
        sync(source, name)
    assert len(set(groups(dr, "transfer")) & set(slow)) == 6


def test_a_fast_transfer_stops_at_95_percent(make_cluster):
    main, dr = start(make_cluster, "--device-size", "1GiB"), start(make_cluster)
    pair(main, dr)
    usable = dr.ashlar("pool", "show", "pool1")["usable_bytes"]
    replicate(main, "g", size=usable // MIB * MIB + 64 * MIB)
    write(main, "g", *[(at, b"x" * 4 * BLOCK) for at in range(0, usable + 32 * MIB, MIB)])  # an extent each
    main.ashlar("replication", "sync", "g")
    wait_group(main, seconds=60, state="stalled", error="pool is full")
    # The transfer ends at its first refusal, which the fullest device gives a little before the others.
    assert dr.fresh("pool", "show", "pool1")["used_bytes"] > 0.9 * usable
    assert dr.ashlar("pool", "show", "pool1")["used_bytes"] <= 0.95 * usable + 2 * MIB


def test_an_unreadable_block_is_reported_under_its_own_volume(make_cluster):
    main, dr = start(make_cluster), start(make_cluster)
    pair(main, dr)
    main.ashlar("volume", "create", "here", "--size", MIB)
    write(main, "here", (BLOCK, block := os.urandom(BLOCK)))
    damage(main, rot, block)
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "here=there", "--rpo", "1h")
    wait_group(main, state="stalled", error=f'at offset {BLOCK} of volume "here"')
    wait_until("an event, although no RPO applies yet", 30, lambda: "REPLICATION_STALLED" in events(main), 0.2)
    write(main, "here", (BLOCK, block))
    main.ashlar("replication", "sync", "g", "--restart", "--wait")
    assert_contents(dr, {"there": bytes(BLOCK) + block + bytes(MIB - 2 * BLOCK)})
    assert group(main)["error"] is None and events(main).count("REPLICATION_STALLED") == 1

    dr.ashlar("replication", "delete", "g", "--yes")
    wait_until("an event before the RPO has passed", 30, lambda: events(main).count("REPLICATION_STALLED") == 2, 0.2)
    assert "REPLICATION_STALLED" in reasons(main)
