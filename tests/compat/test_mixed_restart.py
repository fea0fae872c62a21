# SPDX-License-Identifier: MIT
"""A cluster restarts as a whole while it is mixed with 0.5.0, and under a client of 0.5.0 after the upgrade."""
import os

import pytest
from mixed import NEW, wait_until

pytestmark = pytest.mark.full
BYTES = 16 << 20


def restart_and_overwrite(c, disk, data):
    c.control("kill", "all")
    for name in c.nodes:
        c.launch(name, c.build[name])
    assert disk.pread(BYTES, 0) == data
    data = os.urandom(BYTES)
    disk.pwrite(data, 0)
    disk.flush()
    return data


def test_mixed_and_upgraded_clusters_restart(cluster_of):
    c, data = cluster_of("0.5.0"), bytes(BYTES)
    c.up(mdms=1, sdss=3)
    c.volume("v")
    disk = c.connect("v")
    for name in ("sds1", "mdm1", "sds2", "sds3"):
        c.restart(name, NEW)
        data = restart_and_overwrite(c, disk, data)
        assert c.ashlar("pool", "show", "pool1", build=NEW)["comparing_pgs"] == 0
        c.wait_in_sync()
    c.upgrade()
    data = restart_and_overwrite(c, disk, data)
    wait_until("every replica to count", 30, lambda: (
        (p := c.ashlar("pool", "show", "pool1", build=NEW))["comparing_pgs"] == p["degraded_pgs"]))
    c.control("kill", "sds1")
    assert disk.pread(BYTES, 0) == data
