# SPDX-License-Identifier: MIT
"""The capacity ledger where features meet: lost servers, layout changes, migrations and sites on well-filled pools."""
import pytest

from lib.migration import add_pool
from lib.replication import write
from lib.snapshots import MIB
from lib.wait import wait_until

pytestmark = pytest.mark.ci

SMALL = ("--mdm", "1", "--device-size", "256MiB")


def test_a_migration_waits_for_a_dead_source_only_for_the_source_s_grace_period(make_cluster):
    c = make_cluster(*SMALL, "--sds", "4", "--pgs", "16")
    c.ashlar("volume", "create", "v", "--size", "16MiB")
    write(c, "v", (0, b"v" * (16 * MIB)))
    add_pool(c, "--pgs", "16", device_mib=256)
    c.ashlar("device", "remove", "sds4-d2", "--wait")
    c.ashlar("pool", "set", "pool2", "--rebuild-grace", "600")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "600")
    c.control("kill", "sds4")
    c.wait_down("sds4")
    c.ashlar("volume", "migrate", "v", "--pool", "pool2")
    c.ashlar("pool", "set", "pool1", "--rebuild-grace", "1")
    wait_until("the migration", 60, lambda: c.ashlar("volume", "show", "v")["pool"] == "pool2")
