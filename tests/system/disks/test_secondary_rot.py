# SPDX-License-Identifier: MIT
"""A bad block that only a read at a secondary finds."""
from collections.abc import Callable

import nbd
import pytest

from lib.cluster import DevCluster
from lib.rot import places, rot
from lib.wait import wait_until

BLOCK = b"is read at the client's own site" * 128


@pytest.mark.full
def test_a_secondary_is_repaired_in_place(make_cluster: Callable[..., DevCluster]) -> None:
    c = make_cluster("--sites", "--pgs", "16", "--device-size", "256MiB")
    c.ashlar("scrub", "pause", "--pool", "pool1")
    c.ashlar("pool", "set", "pool1", "--read-from", "nearest", "--preferred-site", "east")
    c.ashlar("sdc", "set-site", "sdc1", "--site", "west")
    c.volume("v", "1MiB")
    nodes = c.data()["nodes"]

    def west() -> list[dict]:
        return [device for device in c.ashlar("device", "list")["devices"] if nodes[device["sds"]]["site"] == "west"]
    wait_until("all primaries to be at east", 60, lambda: not any(device["primaries"] for device in west()))
    disk = nbd.NBD()
    disk.connect_uri(c.nbd("v").uri)
    disk.pwrite(BLOCK, 0, nbd.CMD_FLAG_FUA)
    path, = (device["path"] for device in west() if places(device["path"], BLOCK))
    rot(path, places(path, BLOCK))

    def is_repaired() -> bool:
        assert disk.pread(len(BLOCK), 0) == BLOCK
        return bool(places(path, BLOCK))
    wait_until("the repair", 10, is_repaired, pause=0.5)
    assert not c.messages("COPIES_DROPPED")
    assert c.status()["health"] == "ok"
