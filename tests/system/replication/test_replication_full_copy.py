# SPDX-License-Identifier: MIT
"""A full copy replaces every block, also at a target that has no room for the volume twice."""
import os

import pytest

from lib.replication import BLOCK, SMALL, damage, events, group, pair, route, sync, verify, wait_group, write
from lib.rot import forge, rot
from lib.snapshots import MIB, assert_contents, contents, refused
from lib.wait import wait_until

pytestmark = pytest.mark.ci


def used(c):
    return c.ashlar("pool", "show", "pool1")["used_bytes"]


def test_target_that_is_more_than_half_full(make_cluster):
    main = make_cluster(*SMALL, "--sdr", "1", "--device-size", "1GiB")
    dr = make_cluster(*SMALL, "--sdr", "1", "--device-size", "256MiB")
    size = dr.ashlar("pool", "show", "pool1")["usable_bytes"] * 6 // 10 // MIB * MIB
    blocks = [os.urandom(BLOCK) for _ in range(size // MIB)]  # one starts each chunk
    pair(main, dr)
    main.ashlar("volume", "create", "v", "--size", size)
    write(main, "v", *[(i * MIB, block) for i, block in enumerate(blocks)],
          (MIB + BLOCK, os.urandom(40 * BLOCK)), (size - BLOCK, os.urandom(BLOCK)))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "v", "--rpo", "1h", "--keep", 2)
    sync(main)

    damage(dr, forge, blocks[2])
    damage(dr, rot, blocks[3], blocks[4], blocks[5])
    main.ashlar("volume", "resize", "v", "--size", size + 4 * MIB)
    write(main, "v", (0, MIB), (MIB + 3 * BLOCK, 5 * BLOCK), (MIB + 20 * BLOCK, bytes(BLOCK)), (4 * MIB, BLOCK),
          (5 * MIB, bytes(BLOCK) + os.urandom(BLOCK)), (7 * MIB - 2 * BLOCK, os.urandom(5 * BLOCK)),
          (size - BLOCK, BLOCK), (size + MIB, os.urandom(BLOCK)))
    main.ashlar("replication", "sync", "g", "--full", "--wait", "--timeout", 100, timeout=120)
    assert_contents(dr, {"v": contents(main, "v")})
    assert group(main)["last_cycle_bytes"] > (len(blocks) - 4) * BLOCK and used(dr) <= size + 16 * MIB
    result = verify(main)
    assert result["differing_bytes"] == 0 == result["unreadable_bytes"]

    # The source has given up its base, and the link fails during the copy.
    link, = route(main, "dr", dr, bytes_per_s=MIB // 8)
    main.ashlar("replication", "pause", "g", "--discard")
    write(main, "v", (8 * MIB, MIB), (size - MIB, 5 * MIB), (size - 2 * MIB, os.urandom(BLOCK)))
    main.ashlar("replication", "resume", "g")
    wait_until("a part of the copy", 60, lambda: link.bytes > 60 * BLOCK, 0.05)
    link.cut()
    link.bytes_per_s = 0
    link.restore()
    sync(main)
    assert_contents(dr, {"v": contents(main, "v")})
    assert used(dr) <= size + 16 * MIB


def test_a_full_copy_is_withdrawn_on_request_and_at_unreadable_blocks(make_cluster):
    main, dr = (make_cluster(*SMALL, "--sdr", "1", "--device-size", "256MiB") for _ in range(2))
    data = os.urandom(8 * MIB)
    pair(main, dr)
    main.ashlar("volume", "create", "v", "--size", len(data))
    write(main, "v", (0, data))
    main.ashlar("replication", "create", "g", "--peer", "dr", "--volume", "v", "--rpo", "1h")
    sync(main)
    assert "no full copy" in refused(main, "replication", "sync", "g", "--cancel")

    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "64KiB")
    main.ashlar("replication", "sync", "g", "--full")
    wait_until("a part of the copy", 30, lambda: (group(main)["transfer"] or {}).get("link_bytes", 0) > 8 * BLOCK, 0.1)
    assert group(main)["full_copy_requested"]
    write(main, "v", (0, bytes(BLOCK)))
    main.ashlar("replication", "sync", "g", "--cancel", "--wait", "--timeout", 60, timeout=80)
    assert group(main)["last_cycle_bytes"] < 2 * BLOCK and not group(main)["full_copy_requested"]
    assert_contents(dr, {"v": bytes(BLOCK) + data[BLOCK:]})

    main.ashlar("peer", "set", "dr", "--bandwidth-limit", "0")
    damage(main, rot, data[4 * MIB:][:BLOCK])
    damage(dr, forge, data[6 * MIB:][:BLOCK])
    write(main, "v", (0, data[:BLOCK]))
    assert "was withdrawn" in refused(main, "replication", "sync", "g", "--full", "--wait")
    result = wait_until("the verification", 60, lambda: group(main)["verified"], 0.1)
    assert result["unreadable_bytes"] == BLOCK == result["differing_bytes"]
    wait_group(main, state="replicating", damage=None)
    assert events(main).count("REPLICATION_FULL_COPY_WITHDRAWN") == 2
    assert_contents(dr, {"v": data})
