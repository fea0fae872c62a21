# SPDX-License-Identifier: MIT
"""The progress that a scrub reports."""
import pytest

from lib.snapshots import MIB, attached
from lib.wait import wait_until


@pytest.mark.full
def test_a_round_counts_although_a_device_has_no_primaries(make_cluster):
    c = make_cluster("--mdm", "1", "--sds", "3", "--devices", "1", "--pgs", "16", "--device-size", "256MiB")
    c.ashlar("volume", "create", "v", "--size", "32MiB")
    with attached(c, "v") as disk:
        disk.pwrite(b"a" * 32 * MIB, 0)
    assert c.run("sds", "enter-maintenance", "sds1", "--protected", "--wait").returncode == 0
    assert c.ashlar("scrub", "show", "pool1")["rounds"] == 0
    c.ashlar("scrub", "start", "pool1")
    wait_until("the round to count", 30, lambda: c.ashlar("scrub", "show", "pool1")["rounds"] == 1)
