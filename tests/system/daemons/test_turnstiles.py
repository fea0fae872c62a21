# SPDX-License-Identifier: MIT
"""The turnstiles with which other tests stop background jobs."""
import pytest

from lib import migration, sealing
from lib.sealing import MIB, noise
from lib.snapshots import assert_contents, wait_merged
from lib.wait import wait_until

SMALL = ("--mdm", 1, "--sds", 3, "--pgs", 16, "--device-size", "256MiB")


def test_exactly_the_admitted_steps_start(make_cluster):
    c = sealing.start(make_cluster, *SMALL, sds=3, replicas=2, code=("--erasure-code", "2+1"))
    data = sealing.create(c, "v", noise(8))
    with c.turnstile("seal") as turnstile:
        c.ashlar("volume", "seal", "v")
        turnstile.admit(3)
        sealing.wait_shown(c, "three seals", lambda s: s["sealed_chunks"] == 3)
        c.control("kill", "sds")
        c.control("start", "sds")
        turnstile.wait_reached()
        pool = c.fresh("pool", "show", "pool1")
        assert (pool["sealed_chunks"], pool["hot_bytes"]) == (3, 5 * MIB)
        assert turnstile.passed() == 3
    sealing.seal(c, "v")
    assert_contents(c, {"v": data})


@pytest.mark.ci
def test_each_job_waits_at_its_own_turnstile(make_cluster):
    c = make_cluster(*SMALL, "--reactors", 2, "--devices", 2)
    migration.add_pool(c, "--pgs", 16)
    data = sealing.create(c, "v", noise(16))
    elsewhere = c.turnstile("merge", "scrub", "rebuild", pool="pool2")

    with c.turnstile("scrub") as turnstile:
        c.ashlar("scrub", "start", "pool1")
        turnstile.wait_reached()
    c.ashlar("snapshot", "create", "s", "--volume", "v")
    sealing.write(c, "v", data[:MIB // 2])
    with c.turnstile("merge") as turnstile:
        c.ashlar("snapshot", "delete", "s", "--purge")
        turnstile.wait_reached()
        assert c.ashlar("snapshot", "merges")["merges"]
    wait_merged(c)
    with c.turnstile("rebuild") as turnstile:
        c.control("kill", "sds1")
        sealing.write(c, "v", data)
        c.control("start", "sds1")
        turnstile.wait_reached()
        assert c.status()["degraded_pgs"]
    c.wait_in_sync()
    with c.turnstile("rebalance") as turnstile:
        c.ashlar("device", "remove", "sds1-d1")
        turnstile.wait_reached()
        assert c.ashlar("device", "show", "sds1-d1")["copies"]
    c.wait_balanced()
    elsewhere.open()
    with c.turnstile("migration") as turnstile:
        c.ashlar("volume", "migrate", "v", "--pool", "pool2")
        turnstile.wait_reached()
        assert migration.migrations(c)[0]["percent"] < 100
    wait_until("the migration", 60, lambda: not migration.migrations(c))
    assert_contents(c, {"v": data})
