# SPDX-License-Identifier: MIT
"""PG growth and migration on a secure cluster that is degraded, full, or has a wrong clock."""
import errno

import nbd
import pytest

from lib.clock import YEAR, restart_with_clock
from lib.load import Load
from lib.migration import add_pool, grow, migrate, migrations, start_and_pause, start_partly, wait_moved
from lib.replication import reasons, write
from lib.snapshots import MIB, assert_contents, attached, refused
from lib.wait import wait_until

pytestmark = pytest.mark.full

SECURE = ("--secure", "--sds", "3", "--pgs", "16", "--device-size", "256MiB")


def test_with_an_sds_down_a_pending_rotation_and_a_new_leader_with_a_wrong_clock(make_cluster):
    c = make_cluster(*SECURE)
    c.volume("v", "64MiB")
    add_pool(c, "--pgs", "32")
    load = Load(c, "v", 6, qd="4")
    leader = c.leader()
    restart_with_clock(c, *({"mdm1", "mdm2"} - {leader}), offset_s=YEAR)
    turnstile = start_partly(c, "v", "pool2")
    c.control("kill", "sds3")
    c.wait_down("sds3")
    c.ashlar("security", "rotate", "--no-wait")
    grow(c, "pool2", 64)
    c.ashlar("volume", "migrate", "v", "--pause")
    c.control("kill", leader)
    load.progress("I/O under the new leader")
    assert migrations(c)[0]["state"] == "paused"
    c.ashlar("volume", "migrate", "v", "--resume")
    turnstile.open()
    wait_until("the migration to say why it waits", 60, lambda: "MIGRATION_WAITING" in reasons(c))
    assert c.ashlar("security", "status")["pending"]

    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set", pool, "--rebuild-grace", "1")
    wait_moved(c, "v", "pool2", "pool1")
    c.control("start", "sds3", leader)
    c.wait_in_sync()
    with start_partly(c, "v", "pool1"):
        c.ashlar("volume", "migrate", "v", "--cancel")
        c.control("kill", c.leader())
    wait_until("the cancellation", 60, lambda: not migrations(c))
    wait_moved(c, "v", "pool2", "pool1")
    load.end()


def fill(c, pool):
    c.ashlar("volume", "create", "filler", "--size", "1GiB", "--pool", pool)
    written = set()

    def is_full(disk):
        """A migration's reservation has a margin, which it gives back as its PGs arrive."""
        before, refusals = len(written), 0
        for chunk in sorted(set(range(1024)) - written):
            try:
                disk.pwrite(b"f" * 4096, chunk * MIB)
                written.add(chunk)
            except nbd.Error as error:
                assert error.errnum == errno.ENOSPC
                if (refusals := refusals + 1) == 64:
                    break
        return len(written) == before and c.allocated("filler") == before * MIB and "POOL_FULL" in reasons(c)
    with attached(c, "filler") as disk:
        wait_until(f"{pool} to be full", 30, lambda: is_full(disk), pause=0.5)


def test_a_full_pool_grows_and_can_be_left(make_cluster):
    c = make_cluster(*SECURE, "--mdm", "1")
    data = b"v" * (48 * MIB)
    c.ashlar("volume", "create", "v", "--size", len(data))
    write(c, "v", (0, data))
    fill(c, "pool1")
    add_pool(c, "--pgs", "32", device_mib=256)
    grow(c, "pool1", 32)
    migrate(c, "v", "pool2")
    c.ashlar("volume", "delete", "filler", "--purge")
    wait_moved(c, "v", "pool2", "pool1")
    assert_contents(c, {"v": data})


@pytest.mark.parametrize("provisioning", [(), ("--thick",)])
def test_other_volumes_cannot_take_the_space_of_a_migration(make_cluster, provisioning):
    c = make_cluster(*SECURE, "--mdm", "1")
    data = b"v" * (96 * MIB)
    c.ashlar("volume", "create", "v", "--size", len(data), *provisioning)
    write(c, "v", (0, data[:48 * MIB] if provisioning else data))
    add_pool(c, "--pgs", "16", device_mib=256)
    start_and_pause(c, "v", "pool2", 5)
    fill(c, "pool2")
    c.ashlar("volume", "create", "late", "--size", "64MiB", "--pool", "pool1", "--thick")
    assert "needs 64" in refused(c, "volume", "migrate", "late", "--pool", "pool2")
    c.ashlar("volume", "delete", "late", "--purge")
    c.ashlar("volume", "migrate", "v", "--resume")
    wait_moved(c, "v", "pool2", "pool1")
    write(c, "v", (0, data))
    assert_contents(c, {"v": data})


def test_a_migration_lets_the_rebuild_of_its_source_finish(make_cluster):
    c = make_cluster("--mdm", "1", *SECURE)
    c.ashlar("volume", "create", "v", "--size", "64MiB")
    with attached(c, "v") as disk:
        for chunk in range(64):
            disk.pwrite(b"x" * MIB, chunk * MIB)
    c.volume("busy", "16MiB")
    add_pool(c, "--pgs", "16")
    turnstile = c.turnstile("rebuild")
    for pool in ("pool1", "pool2"):
        c.ashlar("pool", "set", pool, "--rebuild-grace", "1")
    load = Load(c, "busy", 8, qd="2")
    c.control("kill", "sds3")
    wait_until("the rebuild", 30, lambda: c.ashlar("event", "list", "--code", "COPIES_REPLACED")["events"])
    c.ashlar("volume", "migrate", "v", "--pool", "pool2")
    wait_until("the reason", 30, lambda: "is being rebuilt" in str(migrations(c)))
    assert migrations(c)[0]["state"] != "running"
    c.ashlar("pool", "set-rebuild-policy", "pool1", "--policy", "unlimited")
    turnstile.open()
    wait_until("the migration", 60, lambda: c.ashlar("volume", "show", "v")["pool"] == "pool2")
    load.end()
