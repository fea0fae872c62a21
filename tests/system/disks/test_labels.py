# SPDX-License-Identifier: MIT
"""What identifies a disk is damaged: its labels, or the SDS's list of paths."""
import pathlib
import random
from collections.abc import Callable

import pytest

from lib.cluster import DevCluster
from lib.disk_image import MIB
from lib.snapshots import attached, contents
from lib.wait import wait_until

pytestmark = pytest.mark.ci
MakeCluster = Callable[..., DevCluster]
DATA = random.Random(1).randbytes(8 * MIB)


def start(make_cluster: MakeCluster, *options: object) -> DevCluster:
    """The grace period is an hour, so only a rebuild that starts at once ends in time."""
    c = make_cluster("--mdm", 1, "--device-size", "256MiB", "--pgs", 16, *options)
    c.drop_device_patterns()
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", 3600)
    c.ashlar("volume", "create", "v", "--pool", "pool1", "--size", len(DATA))
    with attached(c, "v") as volume:
        volume.pwrite(DATA, 0)
        volume.flush()
    return c


def stop(c: DevCluster, *servers: str) -> None:
    for sds in servers:
        c.control("stop", sds)
        c.wait_down(sds)


def states(c: DevCluster) -> dict[str, str]:
    return {device["name"]: device["state"] for device in c.ashlar("device", "list")["devices"]}


def wait_all_up(c: DevCluster) -> None:
    wait_until("every device to be up", 30, lambda: set(states(c).values()) == {"up"}, pause=0.2)


def test_the_map_replaces_a_damaged_list_of_paths(make_cluster: MakeCluster) -> None:
    c = start(make_cluster, "--sds", 2, "--devices", 2, "--reactors", 2)
    stop(c, "sds2", "sds1")
    paths = pathlib.Path(c.dir, "sds1", "state", "devices")
    listed = set(paths.read_text().split())
    paths.write_bytes(bytes(paths.stat().st_size))
    c.control("start", "sds1", "sds2")
    wait_all_up(c)
    assert contents(c, "v") == DATA
    wait_until("the paths to be listed again", 10, lambda: listed <= set(paths.read_text().split()))
